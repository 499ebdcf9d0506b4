package node

import (
	"maps"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// storeCheckInterval is how often a node looks whether a trust store's file was replaced. A handshake
// looks too, but a node with only long-lived connections has none.
const storeCheckInterval = 2 * time.Second

// revocationPublisher closes the connections whose SCRAM credential or delegation token is gone or revoked.
type revocationPublisher struct {
	n             *Node
	sawFirstImage bool
}

// Name implements image.Publisher.
func (*revocationPublisher) Name() string { return "revocations" }

// OnControllerChange implements image.Publisher.
func (*revocationPublisher) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate implements image.Publisher. The first delta has no removals, although a client may have logged
// in by an earlier image.
func (p *revocationPublisher) OnMetadataUpdate(d *image.Delta, _ *image.Image, _ image.Manifest) {
	if !p.sawFirstImage {
		p.n.server.CloseRevoked()
	} else if revoked := d.RevokedLogins(); len(revoked) > 0 {
		p.n.server.CloseRevokedLogins(revoked)
	}
	p.sawFirstImage = true
}

// watchTrustStores starts to look at the stores' files, unless it has done so or no listener has TLS.
func (n *Node) watchTrustStores() {
	for _, e := range n.security.All() {
		if e.Profile().Store != nil {
			n.trustWatch.Do(func() { n.scheduleStoreCheck(nil) })
		}
	}
}

// scheduleStoreCheck closes the connections of an authority once it has left a trust store's file.
// known are the authorities at the last check. The checks end with the node.
func (n *Node) scheduleStoreCheck(known map[string]certs.Trust) {
	n.env.AfterFunc(storeCheckInterval, func() {
		if n.isStopping() {
			return
		}
		n.env.Go("reload stores", func() {
			current := n.security.ReloadStores()
			if !maps.Equal(current, known) {
				n.server.CloseRevoked()
			}
			n.scheduleStoreCheck(current)
		})
	})
}
