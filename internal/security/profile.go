package security

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/internal/security/oauth"
	"github.com/ottla-io/ottla/internal/security/principal"
	"github.com/ottla-io/ottla/internal/security/refresh"
	"github.com/ottla-io/ottla/internal/security/sasl"
)

const defaultPrincipalBuilder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"

// defaultRefreshFactor replaces Kafka's 0.8, so that a node's token outlasts an outage of the
// provider for half its lifetime, whenever the outage starts.
const defaultRefreshFactor = "0.33"

// Profile is the security configuration of one listener at one time. It is immutable.
type Profile struct {
	Store *certs.Store // nil without TLS
	// Mechanisms are those that clients may use; empty without SASL.
	Mechanisms []Mechanism
	// MaxLoginBytes bounds a request before authentication.
	MaxLoginBytes int
	// FailureDelay holds back the response to a failed authentication.
	FailureDelay time.Duration
	// Timeout bounds the TLS handshake, and the time until SASL is complete.
	Timeout time.Duration

	settings       map[string]string
	lease          *refresh.Lease
	clientAuth     string
	rules          principal.CertificateRules
	loginMechanism string
	login          sasl.Client // nil unless the node itself logs in with this listener's settings
	scramUser      string      // the user of login, if it needs a SCRAM credential
}

// Mechanism is an enabled SASL mechanism.
type Mechanism struct {
	Name        string
	Start       sasl.Server
	MaxLifetime time.Duration // connections.max.reauth.ms; not positive means no limit

	allows func(user string) bool
}

// CheckPrincipalBuilder refuses a custom principal builder, which also applies to plaintext listeners.
// A node without any security only reports it, because no access depends on the principal there.
func CheckPrincipalBuilder(n *config.Node) error {
	if len(securedNames(n)) == 0 && n.String("authorizer.class.name") == "" {
		return nil
	}
	for _, l := range n.Listeners {
		if err := n.ListenerView(l.Name).CheckClass("principal.builder.class", defaultPrincipalBuilder, config.StrimziPrincipalBuilder); err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
	}
	return nil
}

// CertificateUser returns the user name of a verified client certificate.
func (p *Profile) CertificateUser(c *x509.Certificate) (string, error) {
	return p.rules.Map(certs.DistinguishedName(c))
}

// builder makes the profile of one listener.
type builder struct {
	*Profile
	node      *config.Node
	listener  string
	view      config.View
	serves    bool // false for the controller listener of a node that is only a broker
	endpoints *Endpoints
	log       *slog.Logger
}

func (e *Endpoints) newProfile(n *config.Node, listener string, log *slog.Logger) (*Profile, error) {
	v := n.ListenerView(listener)
	b := builder{
		Profile: &Profile{
			lease: e.caches.NewLease(), settings: securitySettings(n, listener), MaxLoginBytes: int(v.Long("sasl.server.max.receive.size")),
			FailureDelay: v.Millis("connection.failed.authentication.delay.ms"), Timeout: v.Millis("socket.connection.setup.timeout.max.ms"),
		},
		node: n, listener: listener, view: v, endpoints: e, log: log,
		serves: serves(n, listener),
	}
	b.clientAuth = clientAuthOf(n, listener)
	// A listener of the file may get its trust store from dynamic settings that are not loaded yet.
	// It accepts no certificate until then.
	if err := checkTrustStore(n, listener); err != nil && !serves(e.static, listener) {
		return nil, err
	}
	switch n.SecurityProtocol(listener) {
	case config.SSL:
		return b.Profile, b.addTLS()
	case config.SASLPlaintext:
		return b.Profile, b.addSASL()
	case config.SASLSSL:
		if b.clientAuth == "" && b.serves && v.String(clientAuthKey) != "none" {
			log.Warn("ssl.client.auth applies to a SASL_SSL listener only with the listener's prefix", "key", config.ListenerKey(listener, clientAuthKey))
		}
		if b.clientAuth == "requested" && certs.RequireTrustStore(v) != nil {
			b.clientAuth = "none" // SASL names the client, and no certificate could be verified
		}
		return b.Profile, errors.Join(b.addTLS(), b.addSASL())
	}
	return nil, errors.New("listener.security.protocol.map does not have it")
}

func (b builder) addTLS() (err error) {
	if b.Store, err = certs.Open(b.view, b.log); err != nil {
		return err
	}
	b.Store.BetweenNodes = b.listener == b.node.InterBrokerListener || b.listener == b.node.ControllerListeners[0]
	if b.serves && !b.Store.HasKey() {
		return errors.New("TLS needs a certificate: set ssl.keystore.location, or ssl.keystore.key")
	}
	if b.serves {
		if err := b.Store.CheckServer(b.clientAuth); err != nil {
			return err
		}
	}
	if b.serves && b.Store.BetweenNodes {
		if err := b.Store.VerifyOwn(); err != nil {
			b.log.Warn("Nodes with this trust store will reject this node's certificate", "error", err)
		}
	}
	if b.rules, err = principal.ParseCertificateRules(b.view.String("ssl.principal.mapping.rules")); err != nil {
		return fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	return nil
}

func (b builder) addSASL() error {
	enabled := b.view.List("sasl.enabled.mechanisms")
	if b.serves {
		if err := b.addMechanisms(enabled); err != nil {
			return err
		}
	}
	key := "sasl.mechanism.controller.protocol"
	if b.listener == b.node.InterBrokerListener {
		key = "sasl.mechanism.inter.broker.protocol"
		if !slices.Contains(enabled, b.node.String(key)) {
			return fmt.Errorf("%s is %s, which sasl.enabled.mechanisms does not include", key, b.node.String(key))
		}
	} else if b.listener != b.node.ControllerListeners[0] {
		return nil
	}
	b.loginMechanism = b.node.String(key)
	o, err := b.options(b.loginMechanism)
	if err == nil {
		b.login, err = sasl.NewClient(o)
	}
	if err != nil {
		return fmt.Errorf("%s is %s: %w", key, b.loginMechanism, err)
	}
	b.scramUser = sasl.ScramUser(o)
	return nil
}

func (b builder) addMechanisms(names []string) error {
	if len(names) == 0 {
		return errors.New("sasl.enabled.mechanisms is empty")
	}
	for _, name := range names {
		o, err := b.options(name)
		m := Mechanism{Name: name, MaxLifetime: o.Settings.Millis("connections.max.reauth.ms")}
		if err == nil {
			m.Start, err = sasl.NewServer(o)
		}
		if err != nil {
			return fmt.Errorf("%s in sasl.enabled.mechanisms: %w", name, err)
		}
		m.allows = sasl.AllowedUsers(o)
		b.Mechanisms = append(b.Mechanisms, m)
	}
	return nil
}

// mechanismView returns the settings of a mechanism. A built-in class that is set without a
// mechanism's prefix applies only to the mechanism that it belongs to.
func (b builder) mechanismView(mechanism string) config.View {
	view := b.node.MechanismView(b.listener, mechanism)
	return func(key string) string {
		_, prefixed := b.node.Given(config.MechanismKey(b.listener, mechanism, key))
		if !prefixed && sasl.BelongsToOther(view.String(key), mechanism) {
			return ""
		}
		if key == oauth.RefreshFactor && !prefixed && b.settings[key] == "" && b.settings[config.ListenerKey(b.listener, key)] == "" {
			return defaultRefreshFactor
		}
		return view(key)
	}
}

// options collects the settings of a mechanism. A node's sasl.jaas.config needs both prefixes.
func (b builder) options(mechanism string) (o sasl.Options, err error) {
	o = sasl.Options{
		Mechanism: mechanism, Settings: b.mechanismView(mechanism),
		Credentials: b.endpoints.credentials, Starting: !b.endpoints.started, Log: b.log, Lease: b.lease,
	}
	if err := oauth.CheckDynamic(o.Settings, b.endpoints.static.MechanismView(b.listener, mechanism)); err != nil {
		return o, err
	}
	key := config.MechanismKey(b.listener, mechanism, "sasl.jaas.config")
	inline, _ := b.node.Lookup(key)
	static, _ := b.endpoints.static.Lookup(key)
	o.DynamicModules = inline != static
	o.Modules, err = sasl.LoginModules(key, config.Trim(inline), config.Lower(b.listener)+".KafkaServer", "KafkaServer")
	return o, err
}
