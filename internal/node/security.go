package node

import (
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/security/sasl"
)

// openSecurity loads certificates and login configurations.
func (n *Node) openSecurity() (err error) {
	n.security, err = security.Open(n.cfg, credentials{n}, n.env.Logger())
	return err
}

// Security returns the secured listeners.
func (n *Node) Security() *security.Endpoints { return n.security }

// credentials looks up SCRAM users and delegation tokens in the node's current image.
type credentials struct{ n *Node }

func (c credentials) Scram(mechanism int8, user string) (sasl.ScramCredential, bool) {
	r := c.n.image().Scram.Get(mechanism, user)
	if r == nil {
		return sasl.ScramCredential{}, false
	}
	return sasl.ScramCredential{Salt: r.Salt, StoredKey: r.StoredKey, ServerKey: r.ServerKey, Iterations: int(r.Iterations)}, true
}

func (c credentials) DelegationToken(id string) (sasl.DelegationToken, bool) {
	r, secret := c.n.image().DelegationTokens.Get(id), c.n.cfg.String("delegation.token.secret.key")
	if r == nil || secret == "" {
		return sasl.DelegationToken{}, false
	}
	owner, isUser := strings.CutPrefix(r.Owner, "User:")
	return sasl.DelegationToken{Owner: owner, HMAC: controller.TokenHMAC(secret, id), Expires: time.UnixMilli(r.ExpirationTimestamp)}, isUser
}
