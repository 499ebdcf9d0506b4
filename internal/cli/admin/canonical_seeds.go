package admin

import (
	"context"
	"net"
	"slices"

	"github.com/ottla-io/ottla/internal/security/kerberos"
)

const canonicalLookup = "resolve_canonical_bootstrap_servers_only"

// resolveSeeds applies client.dns.lookup. An alias for several brokers becomes the brokers' own names,
// which their certificates and Kerberos principals have.
func (s *Settings) resolveSeeds(seeds []string) (resolved []string) {
	if !s.Is("client.dns.lookup", canonicalLookup) {
		return seeds
	}
	for _, seed := range seeds {
		host, port, _ := net.SplitHostPort(seed) // ParseBootstrap has checked it
		addresses := kerberos.Addresses(context.Background(), host)
		if len(addresses) == 0 {
			resolved = append(resolved, seed) // the connection reports the error
		}
		for _, address := range addresses {
			if name := net.JoinHostPort(kerberos.NameOf(context.Background(), address), port); !slices.Contains(resolved, name) {
				resolved = append(resolved, name)
			}
		}
	}
	return resolved
}
