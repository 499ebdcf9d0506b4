package requests

import (
	"net"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// Behind a shared proxy, a clone has the original's directories, endpoints and source address. If the
// original loses its heartbeat connection, only its endpoint tells the clone from a restart.
func TestABrokerThatStillServesIsNotReplaced(t *testing.T) {
	n := start(t, "broker.session.timeout.ms=600000")
	endpoint, err := net.ResolveTCPAddr("tcp", n.Bootstrap) // broker 1 serves in place of the original
	if err != nil {
		t.Fatal(err)
	}
	req := protocol.NewBrokerRegistrationRequest()
	req.BrokerId, req.ClusterId, req.IncarnationId, req.LogDirs = 2, servertest.ClusterID, uuid.UUID{1}, []uuid.UUID{{7, 1}}
	req.Listeners = []protocol.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: endpoint.IP.String(), Port: endpoint.AddrPort().Port()}}
	for _, f := range metadata.Features {
		req.Features = append(req.Features, protocol.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	original, heartbeat := dial(t, n.Controller), protocol.NewBrokerHeartbeatRequest()
	heartbeat.BrokerId, heartbeat.BrokerEpoch = 2, ask[*protocol.BrokerRegistrationResponse](original, 4, req).BrokerEpoch
	heartbeat.CurrentMetadataOffset = heartbeat.BrokerEpoch
	is(t, "the original is fenced", ask[*protocol.BrokerHeartbeatResponse](original, 1, heartbeat).IsFenced, false)
	if err := original.Close(); err != nil {
		t.Fatal(err)
	}
	req.IncarnationId = uuid.UUID{2}
	for range 20 { // the first requests may arrive before the controller sees the close
		code := ask[*protocol.BrokerRegistrationResponse](dial(t, n.Controller), 4, req).ErrorCode
		is(t, "the clone's registration", code, kerr.Code(kerr.DuplicateBrokerRegistration))
	}
}
