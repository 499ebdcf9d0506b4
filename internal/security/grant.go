package security

import (
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/internal/security/sasl"
)

// Grant is what a connection was admitted with.
type Grant struct {
	Mechanism string // empty without SASL
	Identity  sasl.Identity
	Chain     []*x509.Certificate // the client's, if it has sent one
	Trusted   certs.Trust         // the listener's authorities when the connection was accepted
}

// CheckGrant says why a connection must not stay open under this profile. A changed password or an
// expired certificate is no such reason.
func (p *Profile) CheckGrant(g *Grant) error {
	if p == nil { // the listener has been removed, which closes its connections
		return nil
	}
	if len(g.Chain) > 0 && p.Store != nil {
		if err := p.Store.CheckStillTrusted(g.Chain, g.Trusted); err != nil {
			return err
		}
	}
	if g.Mechanism == "" {
		return nil
	}
	i := slices.IndexFunc(p.Mechanisms, func(m Mechanism) bool { return m.Name == g.Mechanism })
	switch {
	case i < 0:
		return fmt.Errorf("the listener no longer has the mechanism %s", g.Mechanism)
	case !p.Mechanisms[i].allows(g.Identity.User):
		return fmt.Errorf("user %.100q was removed from the listener's JAAS entry", g.Identity.User)
	case g.Identity.Recheck != nil:
		return g.Identity.Recheck()
	}
	return nil
}

// Trust returns the authorities that the listener accepts now; the zero value without TLS.
func (p *Profile) Trust() certs.Trust {
	if p == nil || p.Store == nil {
		return certs.Trust{}
	}
	return p.Store.Trust()
}

// ReloadStores loads the key and trust stores whose files were replaced, and returns the authorities
// of each listener. It reads files, so it can block.
func (e *Endpoints) ReloadStores() map[string]certs.Trust {
	trusted := map[string]certs.Trust{}
	for name, endpoint := range e.All() {
		if p := endpoint.Profile(); p.Store != nil {
			p.Store.Refresh()
			trusted[name] = p.Store.Trust()
		}
	}
	return trusted
}
