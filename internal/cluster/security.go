package cluster

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/memnet"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/security/certs"
)

// Security says how all listeners of a cluster are secured.
type Security struct {
	TLS   bool
	SASL  bool              // PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512
	ACLs  bool              // needs SASL
	Users map[string]string // passwords by name, besides that of SuperUser
}

const (
	// SuperUser is who the nodes and the client file log in as. The password is random unless Users has one.
	SuperUser = "admin"
	// AuthorityFile is the certificate that clients trust, in the cluster's directory.
	AuthorityFile = "ca.pem"

	clientFile    = "client.properties"
	kafkaSecurity = "org.apache.kafka.common.security."
)

func (s Security) protocol() string {
	switch {
	case s.TLS && s.SASL:
		return config.SASLSSL
	case s.TLS:
		return config.SSL
	case s.SASL:
		return config.SASLPlaintext
	}
	return config.Plaintext
}

// secure writes the certificates and the client file, and adds the nodes' settings to the plan.
func (p *plan) secure(fsys env.FS) error {
	s := p.o.Security
	if s.protocol() == config.Plaintext {
		return nil
	}
	if err := fsys.MkdirAll(p.o.Dir, 0o755|env.Public); err != nil {
		return err
	}
	p.set("security.inter.broker.protocol", s.protocol())
	if s.ACLs {
		p.set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
		p.set("super.users", "User:"+SuperUser)
	}
	trust, tlsErr := p.addTLS(fsys)
	login, saslErr := p.addSASL()
	if err := errors.Join(tlsErr, saslErr); err != nil {
		return err
	}
	return env.WriteFileAtomic(fsys, filepath.Join(p.o.Dir, clientFile), []byte("security.protocol="+s.protocol()+"\n"+trust+login), 0o600)
}

func (p *plan) set(key, value string) { p.security = append(p.security, Setting{key, value}) }

// addTLS returns the client's properties.
func (p *plan) addTLS(fsys env.FS) (string, error) {
	if !p.o.Security.TLS {
		return "", nil
	}
	notAfter := time.Now().AddDate(10, 0, 0)
	authority, err := certs.NewAuthority(notAfter)
	if err != nil {
		return "", err
	}
	hosts := []string{"localhost", "127.0.0.1"}
	if p.o.Memory != nil {
		hosts = append(hosts, memnet.Host)
	}
	if p.o.Remote.Host != "" {
		hosts = append(hosts, p.o.Remote.Host)
	}
	keys, err := authority.Issue("localhost", notAfter, hosts...)
	if err != nil {
		return "", err
	}
	trustStore, keyStore := filepath.Join(p.o.Dir, AuthorityFile), filepath.Join(p.o.Dir, "node.pem")
	p.set("ssl.keystore.type", "PEM")
	p.set("ssl.keystore.location", config.EscapeProperty(keyStore))
	p.set("ssl.truststore.type", "PEM")
	p.set("ssl.truststore.location", config.EscapeProperty(trustStore))
	return "ssl.truststore.type=PEM\nssl.truststore.location=" + config.EscapeProperty(trustStore) + "\n",
		errors.Join(env.WriteFileAtomic(fsys, trustStore, authority.PEM, 0o644|env.Public), env.WriteFileAtomic(fsys, keyStore, keys, 0o600))
}

// plainText is what can stand in a properties file, in JAAS and in --add-scram without escapes.
var plainText = regexp.MustCompile(`^[^[:^graph:]",\\]+$`)

// addSASL returns the client's properties.
func (p *plan) addSASL() (string, error) {
	if !p.o.Security.SASL {
		return "", nil
	}
	users := map[string]string{SuperUser: rand.Text()}
	maps.Copy(users, p.o.Security.Users)
	login := fmt.Sprintf("required username=%q password=%q", SuperUser, users[SuperUser])
	plain := kafkaSecurity + "plain.PlainLoginModule " + login
	scrams := []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if !plainText.MatchString(name) || !plainText.MatchString(users[name]) {
			return "", fmt.Errorf("user %q: names and passwords are ASCII without blanks, commas, quotes and backslashes", name)
		}
		plain += fmt.Sprintf(" %q=%q", "user_"+name, users[name])
		for _, mechanism := range scrams {
			p.scram = append(p.scram, fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, name, users[name]))
		}
	}
	p.set("sasl.enabled.mechanisms", "PLAIN,"+strings.Join(scrams, ","))
	p.set("sasl.mechanism.inter.broker.protocol", "PLAIN")
	p.set("sasl.mechanism.controller.protocol", "PLAIN")
	listeners := []string{p.o.Security.protocol(), "CONTROLLER"}
	if p.o.Remote.Host != "" {
		listeners = append(listeners, remoteListener)
	}
	for _, listener := range listeners {
		p.set(config.MechanismKey(listener, "PLAIN", "sasl.jaas.config"), plain+";")
		for _, mechanism := range scrams {
			p.set(config.MechanismKey(listener, mechanism, "sasl.jaas.config"), kafkaSecurity+"scram.ScramLoginModule required;")
		}
	}
	return "sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=" + kafkaSecurity + "scram.ScramLoginModule " + login + ";\n", nil
}

// The lines of a node's properties that secure has written.
var (
	storedProtocol = regexp.MustCompile(`(?m)^listeners=(\w+)://`)
	storedUser     = regexp.MustCompile(` "user_([^"]+)"="([^"]+)"`)
)

// storedSecurity reads the first broker's properties.
func storedSecurity(properties []byte) (s Security) {
	if match := storedProtocol.FindSubmatch(properties); match != nil {
		s.TLS = bytes.HasSuffix(match[1], []byte(config.SSL))
		s.SASL = bytes.HasPrefix(match[1], []byte("SASL"))
	}
	s.ACLs = bytes.Contains(properties, []byte("\nauthorizer.class.name="))
	s.Users = map[string]string{}
	for _, match := range storedUser.FindAllSubmatch(properties, -1) {
		s.Users[string(match[1])] = string(match[2])
	}
	return s
}

// CheckSecurity refuses a cluster from an earlier run that lacks a part of Options.Security.
func (c *Cluster) CheckSecurity() error {
	lacks := func(part string) error {
		return fmt.Errorf("%s holds a cluster without %s: name another directory", c.o.Dir, part)
	}
	want := c.o.Security
	if want.TLS && !c.security.TLS {
		return lacks("TLS")
	}
	if want.ACLs && (!c.security.ACLs || !c.security.SASL) {
		return lacks("ACLs")
	}
	for _, name := range slices.Sorted(maps.Keys(want.Users)) {
		if c.security.Users[name] != want.Users[name] {
			return lacks("that password for the user " + name)
		}
	}
	return nil
}

// ACL returns a binding for a user on all hosts. A name that ends in * is a prefix.
func ACL(permission int8, user string, operation, resourceType int8, name string) acl.Binding {
	b := acl.Binding{
		ResourceType: resourceType, ResourceName: name, PatternType: acl.Literal,
		Principal: "User:" + user, Host: "*", Operation: operation, Permission: permission,
	}
	if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
		b.ResourceName, b.PatternType = prefix, acl.Prefixed
	}
	return b
}

// ClientFile returns the path of the properties with which SuperUser connects; empty without Security.
func (c *Cluster) ClientFile() string {
	if c.security.protocol() == config.Plaintext {
		return ""
	}
	return filepath.Join(c.o.Dir, clientFile)
}

// Dialer connects to a running node as the other nodes do.
func (n *Node) Dialer() rpc.Dialer {
	l := n.currentLife()
	if l == nil {
		return rpc.Dialer{}
	}
	return rpc.Dialer{Security: l.node.Security().All()[cmp.Or(n.cfg.InterBrokerListener, n.cfg.ControllerListeners[0])]}
}
