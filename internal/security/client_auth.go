package security

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

const clientAuthKey = "ssl.client.auth"

// CheckClientAuth fails if a node's settings ask for client certificates, but a listener would not
// ask for them, or has no trust store to verify them with. It calls stored for the node's dynamic
// settings only if the file names no trust store.
func CheckClientAuth(n *config.Node, stored func() config.Layers) error {
	var problems []error
	for _, l := range n.Listeners {
		if err := checkTrustStore(n, l.Name); err != nil && !storesTrust(stored(), l.Name) {
			problems = append(problems, fmt.Errorf("listener %s: %w", l.Name, err))
		}
	}
	return errors.Join(append(problems, checkUnusedClientAuth(n))...)
}

// clientAuthOf returns the ssl.client.auth of a listener in lower case. As in Kafka, a SASL_SSL
// listener takes it only with its prefix.
func clientAuthOf(n *config.Node, listener string) string {
	value, _ := n.Lookup(config.ListenerKey(listener, clientAuthKey))
	switch n.SecurityProtocol(listener) {
	case config.SSL:
		return config.Lower(n.ListenerView(listener).String(clientAuthKey))
	case config.SASLSSL:
		return config.Lower(config.Trim(value))
	}
	return ""
}

// dependsOnCertificates reports whether a certificate admits a client of the listener, or names it.
func dependsOnCertificates(n *config.Node, listener string) bool {
	clientAuth := clientAuthOf(n, listener)
	return clientAuth == "required" || (clientAuth == "requested" && n.SecurityProtocol(listener) == config.SSL)
}

// checkTrustStore fails if a listener that the node serves needs a trust store, and has none.
func checkTrustStore(n *config.Node, listener string) error {
	if !serves(n, listener) || !dependsOnCertificates(n, listener) {
		return nil
	}
	return certs.RequireTrustStore(n.ListenerView(listener))
}

func serves(n *config.Node, listener string) bool {
	return slices.ContainsFunc(n.Listeners, func(l config.Listener) bool { return l.Name == listener })
}

// storesTrust reports whether the dynamic settings give a listener of the file its trust store.
func storesTrust(l config.Layers, listener string) bool {
	return l.Broker[config.ListenerKey(listener, "ssl.truststore.location")] != "" ||
		l.Broker[config.ListenerKey(listener, "ssl.truststore.certificates")] != ""
}

// checkUnusedClientAuth fails if ssl.client.auth=required is given where no listener takes it, while
// a TLS listener for which it can have been meant admits clients without a certificate.
func checkUnusedClientAuth(n *config.Node) error {
	open := slices.IndexFunc(n.Listeners, func(l config.Listener) bool {
		_, hasOwn := n.Given(config.ListenerKey(l.Name, clientAuthKey))
		return strings.HasSuffix(l.Protocol, config.SSL) && !hasOwn && clientAuthOf(n, l.Name) != "required"
	})
	if open < 0 {
		return nil
	}
	unused := map[string]string{} // the reasons, by key
	if !slices.ContainsFunc(n.Listeners, func(l config.Listener) bool { return l.Protocol == config.SSL }) {
		unused[clientAuthKey] = "a SASL_SSL listener takes it only with the listener's prefix"
	}
	for _, i := range n.Ignored() {
		// The console's setting is unused only while the console lacks TLS, and is meant for no listener.
		if strings.HasSuffix(i.Key, "."+clientAuthKey) && i.Key != config.ListenerKey("CONSOLE", clientAuthKey) {
			unused[i.Key] = i.Reason
		}
	}
	name := n.Listeners[open].Name
	for _, e := range n.Originals() {
		if reason := unused[e.Key]; reason != "" && strings.EqualFold(config.Trim(e.Value), "required") {
			return fmt.Errorf("%s: %s is required, but has no effect: %s. Listener %s would admit clients without a certificate; "+
				"set %s to required or none", e.Where(), e.Key, reason, name, config.ListenerKey(name, clientAuthKey))
		}
	}
	return nil
}
