package kerberos

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// lookupTimeout is well below the time after which a tool takes a node for unreachable.
const lookupTimeout = 2 * time.Second

// serviceHost returns the host of a service's principal, as Java finds it. An address becomes its name.
// A short name such as kafka1 becomes kafka1.example.test if that is the name of its address. Any
// other alias stays, so that DNS cannot choose the service.
func (c *Config) serviceHost(ctx context.Context, host string) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if address, err := netip.ParseAddr(host); err == nil {
		host = NameOf(ctx, address)
	}
	host = strings.TrimSuffix(host, ".")
	if c.keepsHostNames {
		return host
	}
	if addresses := Addresses(ctx, host); len(addresses) > 0 {
		if full := NameOf(ctx, addresses[0]); strings.HasPrefix(full, host+".") {
			return full
		}
	}
	return host
}

// Addresses resolves a host, with IPv4 first. It returns none if the lookup fails.
func Addresses(ctx context.Context, host string) []netip.Addr {
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // a connection to the host reports the error
	for i, address := range addresses {
		addresses[i] = address.Unmap()
	}
	slices.SortStableFunc(addresses, func(a, b netip.Addr) int { return cmp.Compare(a.BitLen(), b.BitLen()) })
	return addresses
}

// NameOf returns the name of an address if that name resolves back to it, and otherwise the address.
func NameOf(ctx context.Context, address netip.Addr) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	names, _ := net.DefaultResolver.LookupAddr(ctx, address.String()) // many addresses have none
	if len(names) == 0 || !slices.Contains(Addresses(ctx, names[0]), address.Unmap()) {
		return address.String()
	}
	return strings.ToLower(strings.TrimSuffix(names[0], "."))
}

// realmsOf returns the realms that may have the services of a host: the one that [domain_realm] names,
// or else the user's own and the default realm. An entry covers subdomains even without its first dot.
func (c *Config) realmsOf(host, home string) []string {
	for domain := host; domain != ""; _, domain, _ = strings.Cut(domain, ".") {
		realm := c.DomainRealm[domain]
		if domain != host {
			realm = cmp.Or(c.DomainRealm["."+domain], realm)
		}
		if realm != "" {
			return []string{realm}
		}
	}
	return slices.Compact([]string{home, cmp.Or(c.LibDefaults.DefaultRealm, home)})
}

// trustPath returns the realms after from on the way to a target, which comes last. Without an entry in
// [capaths], the way follows the names: from A.CORP up to CORP, and down to B.CORP.
func (c *Config) trustPath(from, target string) []string {
	if _, isListed := c.capaths[trust{from, target}]; !isListed {
		return hierarchyPath(from, target)
	}
	path := []string{target}
	for head := ""; head != path[0]; { // the first realm of an entry may have an entry of its own
		head = path[0]
		for _, realm := range slices.Backward(c.capaths[trust{from, head}]) {
			if realm != "." && realm != from && !slices.Contains(path, realm) {
				path = slices.Insert(path, 0, realm)
			}
		}
	}
	return path
}

func hierarchyPath(from, target string) []string {
	up, down := ancestry(from), ancestry(target)
	if i := slices.IndexFunc(up, func(realm string) bool { return slices.Contains(down, realm) }); i >= 0 {
		up, down = up[:i+1], down[:slices.Index(down, up[i])]
	}
	slices.Reverse(down)
	return slices.Concat(up[1:], down)
}

// ancestry returns A.CORP and CORP for A.CORP.
func ancestry(realm string) []string {
	realms := []string{realm}
	for _, parent, _ := strings.Cut(realm, "."); parent != ""; _, parent, _ = strings.Cut(parent, ".") {
		realms = append(realms, parent)
	}
	return realms
}
