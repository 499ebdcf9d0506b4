package security

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/internal/security/oauth"
	"github.com/ottla-io/ottla/internal/security/refresh"
	"github.com/ottla-io/ottla/internal/security/sasl"
)

// Client is the TLS and SASL of a client's properties file, for connections to another cluster.
type Client struct {
	store     *certs.Store // nil without TLS
	mechanism string
	login     sasl.Client // nil without SASL
	caches    *refresh.Group
}

// OpenClient loads what security.protocol and the ssl.* and sasl.* properties name. It blocks on files.
// A node passes its static settings, which bound the URLs and files that the properties may name; a tool
// passes nil.
func OpenClient(properties map[string]string, node *config.Node, log *slog.Logger) (c *Client, err error) {
	v := config.ClientView(properties)
	c = &Client{caches: refresh.NewGroup(log)}
	protocol := cmp.Or(strings.ToUpper(v.String("security.protocol")), config.Plaintext)
	switch protocol {
	case config.Plaintext, config.SASLPlaintext:
	case config.SSL, config.SASLSSL:
		if c.store, err = certs.Open(v, log); err != nil {
			return nil, withPathHint(err, v, node)
		}
	default:
		return nil, fmt.Errorf("security.protocol must be %s, %s, %s or %s", config.Plaintext, config.SSL, config.SASLPlaintext, config.SASLSSL)
	}
	if protocol == config.SASLPlaintext || protocol == config.SASLSSL {
		if err := c.addSASL(v, node, log); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// withPathHint explains why a node does not find a store that the client's own host has.
func withPathHint(err error, v config.View, node *config.Node) error {
	if node == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, key := range []string{"ssl.keystore.location", "ssl.truststore.location"} {
		if path := v.String(key); path != "" && !filepath.IsAbs(path) {
			return fmt.Errorf("%w; the brokers open this file, so copy it to each of them, and write its absolute path in %s", err, key)
		}
	}
	return fmt.Errorf("%w; the brokers open this file, so copy it to each of them", err)
}

func (c *Client) addSASL(v config.View, node *config.Node, log *slog.Logger) (err error) {
	if node != nil {
		static := func(key string) string {
			if v(key) == "" {
				return ""
			}
			return node.String(key)
		}
		if err := oauth.CheckDynamic(v, static); err != nil {
			return err
		}
		if v.String("sasl.jaas.config") == "" { // the node's JAAS file has its own secrets
			return errors.New("sasl.jaas.config is missing, and a broker reads no JAAS file for another cluster; " +
				"write the entry of that file's section KafkaClient as sasl.jaas.config=MODULE required OPTIONS;")
		}
	}
	c.mechanism = cmp.Or(v.String("sasl.mechanism"), "GSSAPI")
	o := sasl.Options{Mechanism: c.mechanism, Settings: v, Log: log, Lease: c.caches.NewLease(), CheckAWSHost: sasl.AnyHost}
	if node != nil {
		o.CheckAWSHost = awsHostCheck(node, v, c.store != nil)
	}
	if o.Modules, err = sasl.LoginModules("sasl.jaas.config", v.String("sasl.jaas.config"), "KafkaClient"); err != nil {
		return err
	}
	if c.login, err = sasl.NewClient(o); err != nil {
		return fmt.Errorf("sasl.mechanism %s: %w", c.mechanism, err)
	}
	return nil
}

// Close stops the renewal of tokens and tickets.
func (c *Client) Close() { c.caches.Keep() }

// ClientTLS returns the configuration for a connection to a host; nil without TLS.
func (c *Client) ClientTLS(host string) *tls.Config {
	if c.store == nil {
		return nil
	}
	return c.store.Client(host)
}

// WouldRefuse reports whether the client uses TLS, and trusts none of a node's listeners with TLS, of which there are some.
// It leaves out the controller listeners.
func (c *Client) WouldRefuse(listeners *Endpoints, node *config.Node) bool {
	if c.store == nil {
		return false
	}
	hasTLS := false
	for name, endpoint := range listeners.All() {
		p := endpoint.Profile()
		if p == nil || p.Store == nil || node.IsControllerListener(name) {
			continue
		}
		if c.store.Verify(p.Store) == nil {
			return false
		}
		hasTLS = true
	}
	return hasTLS
}

// Login starts an authentication with a host; step is nil without SASL.
func (c *Client) Login(host string) (mechanism string, step sasl.ClientStep) {
	if c.login == nil {
		return "", nil
	}
	return c.mechanism, c.login(host)
}
