package admin

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

// This file compares the addresses that a tool goes to with those in its settings. It compares text and contacts nobody:
// before a login, an alias or a tunnel looks exactly like another cluster. So a difference is only worth a warning.

// OwnAddresses returns the list of addresses in client settings, or "".
func OwnAddresses(props map[string]string) string {
	return strings.Trim(props["bootstrap.servers"]+","+props["bootstrap.controllers"], ",")
}

// LoginElsewhere is part of the warning of WarnIfElsewhere.
const LoginElsewhere = "their login goes to"

// WarnIfElsewhere says so if the login or the client certificate of some settings goes to addresses that they lack.
func WarnIfElsewhere(w io.Writer, props map[string]string, addresses []string) {
	named := OwnAddresses(props)
	own, _ := ParseBootstrap(named) // a list that does not parse has none of the addresses
	if others := without(addresses, own); named != "" && len(others) > 0 && hasLogin(props) {
		fmt.Fprintf(w, "Warning: the client's settings are for %s, but "+LoginElsewhere+" %s.\n",
			command.Printable(named), command.Printable(strings.Join(others, ",")))
	}
}

// hasLogin reports whether client settings use SASL or a client certificate.
func hasLogin(props map[string]string) bool {
	v := config.ClientView(props)
	protocol := strings.ToUpper(v.String("security.protocol"))
	return strings.HasPrefix(protocol, "SASL_") || (protocol == config.SSL && HasCertificate(props))
}

// HasCertificate reports whether client settings name a client certificate.
func HasCertificate(props map[string]string) bool {
	v := config.ClientView(props)
	return v.String("ssl.keystore.location") != "" || v.String("ssl.keystore.key") != ""
}

// IsAmong reports whether all addresses of one list are in another.
func IsAmong(list, other string) bool {
	addresses, err := ParseBootstrap(list)
	others, _ := ParseBootstrap(other)
	return err == nil && len(without(addresses, others)) == 0
}

// without returns the addresses that are not among the others.
func without(addresses, others []string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return usualSpelling(other) == usualSpelling(address) })
	})
}

// usualSpelling returns an address in lower case, with localhost for 127.0.0.1 and ::1. It resolves no name, because
// clusters behind one proxy share an IP address and a port, and differ only in the host name of the TLS handshake.
func usualSpelling(address string) string {
	host, port, _ := net.SplitHostPort(address) // an invalid address stays as it is
	if host == "127.0.0.1" || host == "::1" {
		return "localhost:" + port
	}
	return strings.ToLower(address)
}
