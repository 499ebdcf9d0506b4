package console

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
)

const hostsKey = "ottla.console.hosts"

// endpoint is where and how a console listens.
type endpoint struct {
	scheme, host, port string
	tls                *tls.Config // nil for http
}

// CheckSettings returns the error with which a node's console would not open. It binds no port.
func CheckSettings(cfg *config.Node, log *slog.Logger) error {
	if listener := cfg.String(ListenerKey); listener != "" {
		if _, err := newEndpoint(cfg, listener, log); err != nil {
			return fmt.Errorf("%s: %w", ListenerKey, err)
		}
	}
	return nil
}

func newEndpoint(cfg *config.Node, listener string, log *slog.Logger) (e endpoint, err error) {
	scheme, addr, found := strings.Cut(listener, "://")
	if !found {
		scheme, addr = "http", listener
	}
	if e.host, e.port, err = net.SplitHostPort(strings.TrimSuffix(addr, "/")); err == nil {
		_, err = net.LookupPort("tcp", e.port)
	}
	if e.scheme = strings.ToLower(scheme); err != nil || e.scheme != "http" && e.scheme != "https" {
		return e, errors.New("it must be host:port or https://host:port")
	}
	for _, name := range cfg.List(hostsKey) {
		if strings.ContainsAny(name, "/* ") {
			return e, fmt.Errorf("%s has %q, but takes host names without a scheme, path or wildcard", hostsKey, name)
		}
	}
	if e.scheme == "https" {
		e.tls, err = serverTLS(cfg, log)
	}
	return e, err
}

// serverTLS uses the node's ssl.* settings, which listener.name.console.ssl.* override.
func serverTLS(cfg *config.Node, log *slog.Logger) (*tls.Config, error) {
	const name = "CONSOLE"
	store, err := certs.Open(cfg.ListenerView(name), log)
	if err != nil {
		return nil, err
	}
	if !store.HasKey() {
		return nil, errors.New("TLS needs a certificate: set ssl.keystore.location or listener.name.console.ssl.keystore.location")
	}
	clientAuth, _ := cfg.Lookup(config.ListenerKey(name, "ssl.client.auth"))
	clientAuth = config.Trim(clientAuth)
	if err := store.CheckServer(clientAuth); err != nil {
		return nil, err
	}
	if err := certs.RequireTrustStore(cfg.ListenerView(name)); err != nil && clientAuth != "" && !strings.EqualFold(clientAuth, "none") {
		return nil, err
	}
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return store.Server(clientAuth), nil
	}}, nil
}
