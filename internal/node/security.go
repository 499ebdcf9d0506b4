package node

import (
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	tokens "github.com/ottla-io/ottla/internal/controller/credentials"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/security/sasl"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/server/authz"
)

// openSecurity creates the authorizer, and loads certificates and login configurations.
func (n *Node) openSecurity() (err error) {
	if n.authorizer, err = authz.New(n.env, n.cfg); err != nil {
		return err
	}
	if n.authorizer != nil {
		n.authorizer.Conditions = n.conditions
	}
	for _, name := range n.earlyListeners() {
		if _, ok := findListener(n.cfg.Listeners, name); !ok && !n.cfg.IsControllerListener(name) {
			return fmt.Errorf("early.start.listeners has %s, which is neither in listeners nor in controller.listener.names", name)
		}
	}
	n.security, err = security.Open(n.cfg, credentials{n}, n.env.Logger())
	return err
}

// earlyListeners returns the listeners that serve super users before the ACLs are loaded (KIP-801).
// Without them the node could not start: the ACLs come from the metadata log, and the quorum needs
// these listeners to replicate that log.
func (n *Node) earlyListeners() (names []string) {
	if _, given := n.cfg.Lookup("early.start.listeners"); !given {
		return n.cfg.ControllerListeners
	}
	for _, name := range n.cfg.List("early.start.listeners") {
		names = append(names, config.Upper(name))
	}
	return names
}

// serveEarlyListeners starts serving the controller listeners that need not wait for the ACLs.
// Broker listeners always wait until the broker is unfenced.
func (n *Node) serveEarlyListeners() {
	if n.authorizer == nil {
		n.server.ServeAll(server.OnController)
	}
	for _, name := range n.earlyListeners() {
		if n.cfg.IsControllerListener(name) {
			n.server.Serve(name)
		}
	}
}

// Authorizer returns the node's authorizer, or nil.
func (n *Node) Authorizer() *authz.Authorizer { return n.authorizer }

// Security returns the TLS and SASL settings of the node's listeners.
func (n *Node) Security() *security.Endpoints { return n.security }

// credentials looks up SCRAM users and delegation tokens in the node's current image.
type credentials struct{ n *Node }

func (c credentials) Scram(mechanism int8, user string) (sasl.ScramCredential, bool) {
	r := c.n.Image().Scram.Get(mechanism, user)
	if r == nil {
		return sasl.ScramCredential{}, false
	}
	return sasl.ScramCredential{
		Salt: r.Salt, StoredKey: r.StoredKey, ServerKey: r.ServerKey, Iterations: int(r.Iterations),
		RevocationMark: protocol.RevocationMark(r.UnknownTags),
	}, true
}

func (c credentials) DelegationToken(id string) (sasl.DelegationToken, bool) {
	r, secret := c.n.Image().DelegationTokens.Get(id), c.n.cfg.String("delegation.token.secret.key")
	if r == nil || secret == "" {
		return sasl.DelegationToken{}, false
	}
	owner, isUser := strings.CutPrefix(r.Owner, "User:")
	return sasl.DelegationToken{Owner: owner, HMAC: tokens.TokenHMAC(secret, id), Expires: time.UnixMilli(r.ExpirationTimestamp)}, isUser
}
