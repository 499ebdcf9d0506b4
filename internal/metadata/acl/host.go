package acl

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// IsRange reports whether an ACL's host is meant as a CIDR range.
func IsRange(host string) bool { return strings.Contains(host, "/") }

// ParseRange reads a CIDR range as Kafka does. Unlike netip.ParsePrefix it takes leading zeros,
// which are decimal, and brackets and zones, and it refuses IPv4-mapped addresses.
func ParseRange(host string) (network netip.Prefix, ok bool) {
	address, length, _ := strings.Cut(host, "/")
	ip, ok := parseAddress(address)
	bits, err := strconv.Atoi(length)
	if !ok || err != nil || ip.Is4In6() || ip.Is4() && !isDecimal(length, 2) {
		return netip.Prefix{}, false
	}
	network = netip.PrefixFrom(ip, bits)
	return network, network.IsValid()
}

func isDecimal(s string, maxDigits int) bool {
	return s != "" && len(s) <= maxDigits && strings.Trim(s, "0123456789") == ""
}

// parseAddress reads an address whose groups may have leading zeros.
func parseAddress(text string) (netip.Addr, bool) {
	if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" {
		return ip, true
	}
	isV6 := strings.Contains(text, ":")
	if isV6 && strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	if address, zone, scoped := strings.Cut(text, "%"); isV6 && scoped && isDecimal(zone, 9) {
		text = address
	}
	groups := strings.Split(text, ":")
	for i, group := range groups {
		octets := strings.Split(group, ".")
		for j, octet := range octets {
			if !isV6 && !isDecimal(octet, 3) {
				return netip.Addr{}, false
			}
			for len(octets[j]) > 1 && octets[j][0] == '0' {
				octets[j] = octets[j][1:]
			}
		}
		groups[i] = strings.Join(octets, ".")
	}
	ip, err := netip.ParseAddr(strings.Join(groups, ":"))
	return ip, err == nil && ip.Zone() == ""
}

// javaText prints an address as InetAddress.getHostAddress does: IPv6 has all eight groups.
func javaText(ip netip.Addr) string {
	if ip.Is4() {
		return ip.String()
	}
	b, groups := ip.As16(), make([]string, 8)
	for i := range groups {
		groups[i] = fmt.Sprintf("%x", uint16(b[2*i])<<8|uint16(b[2*i+1]))
	}
	return strings.Join(groups, ":")
}

// networks returns the client addresses that a binding's host stands for, other than the wildcard.
//
// Kafka compares a single address as text, so an ALLOW counts only in Java's spelling. A DENY
// counts in any spelling, and for each element of a list: whoever stored it meant to refuse them.
func (b *Binding) networks() (networks []netip.Prefix) {
	hosts := []string{b.Host}
	if b.Permission != Allow {
		hosts = strings.FieldsFunc(b.Host, func(r rune) bool { return r == ',' || r == ';' || r <= ' ' })
	}
	for _, host := range hosts {
		address, _, _ := strings.Cut(host, "%")
		if network, ok := ParseRange(host); ok {
			networks = append(networks, network)
		} else if ip, ok := parseAddress(address); ok && !IsRange(host) && (b.Permission != Allow || javaText(ip.Unmap()) == address) {
			networks = append(networks, netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()))
		}
	}
	return networks
}

// MatchesNoHost reports whether no client can have the binding's host, as with a host name.
func (b *Binding) MatchesNoHost() bool { return b.Host != wildcard && len(b.networks()) == 0 }

// matchesHost compares a client's address, with or without a port, with the binding's host.
func (b *Binding) matchesHost(address string) bool {
	if b.Host == wildcard {
		return true
	}
	peer, err := netip.ParseAddrPort(address)
	client := peer.Addr()
	if err != nil {
		client, _ = netip.ParseAddr(address)
	}
	client = client.Unmap().WithZone("")
	if ip, err := netip.ParseAddr(b.Host); err == nil && ip.Is4() { // the usual case, without allocations
		return ip == client
	}
	for _, network := range b.networks() {
		if network.Contains(client) {
			return true
		}
	}
	return false
}
