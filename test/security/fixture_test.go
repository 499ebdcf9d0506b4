package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

func TestMain(m *testing.M) { servertest.Main(m) }

const (
	patience    = time.Minute
	kafkaClass  = "org.apache.kafka.common.security."
	plainModule = "sasl.jaas.config=" + kafkaClass + "plain.PlainLoginModule required"
	scramModule = "sasl.jaas.config=" + kafkaClass + "scram.ScramLoginModule required"
	oauthModule = "sasl.jaas.config=" + kafkaClass + "oauthbearer.OAuthBearerLoginModule required"
	// secret is part of every password, so that a test can search the logs for it.
	secret     = "s3cr3t"
	aliceLogin = ` username="alice" password="` + secret + `"`
	clients    = "listener.name.clients."
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t testing.TB, what string, try func() error) {
	t.Helper()
	poll.UntilSuccess(t, patience, what, try)
}

// file writes lines to a new file and returns its path.
func file(t testing.TB, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return path
}

// pki is a certificate authority with its trust store.
type pki struct {
	t         testing.TB
	authority *certs.Authority
	trust     string
}

func newPKI(t testing.TB) *pki {
	t.Helper()
	a, err := certs.NewAuthority(time.Now().Add(100 * time.Hour))
	check(t, err)
	return &pki{t, a, file(t, string(a.PEM))}
}

// issue returns the path of a key store for this machine.
func (p *pki) issue(name string, lifetime time.Duration) string {
	p.t.Helper()
	store, err := p.authority.Issue(name, time.Now().Add(lifetime), "127.0.0.1", "localhost")
	check(p.t, err)
	return file(p.t, string(store))
}

// settings are the ssl.* settings of a node or a client with a key store.
func (p *pki) settings(keyStore string) string {
	return "ssl.keystore.type=PEM\nssl.truststore.type=PEM\nssl.truststore.location=" + p.trust + "\nssl.keystore.location=" + keyStore
}

// config configures a Go client, without any of the code under test.
func (p *pki) config(keyStores ...string) *tls.Config {
	p.t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AppendCertsFromPEM(p.authority.PEM)
	for _, path := range keyStores {
		pair, err := tls.LoadX509KeyPair(path, path)
		check(p.t, err)
		c.Certificates = append(c.Certificates, pair)
	}
	return c
}

// node has a plaintext listener at Bootstrap, and the listener CLIENTS at addr.
type node struct {
	*servertest.Cluster
	*servertest.Server
	addr string
}

func configure(t testing.TB, protocol string, settings ...string) *node {
	t.Helper()
	n := &node{Cluster: servertest.New(t, "delegation.token.secret.key=key"+secret, "connection.failed.authentication.delay.ms=1")}
	n.addr = fmt.Sprint("localhost:", servertest.FreePorts(t, 1)[0])
	listeners := "listeners=PLAINTEXT://" + n.Bootstrap + ",CONTROLLER://" + n.Controller + ",CLIENTS://" + n.addr
	n.Set(t, listeners, "advertised."+listeners, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:"+protocol)
	n.Set(t, settings...)
	n.FormatWith(scramUser...)
	n.Format(t)
	return n
}

var scramUser = []string{
	"--add-scram", "SCRAM-SHA-256=[name=alice,password=" + secret + "]", "--add-scram", "SCRAM-SHA-512=[name=alice,password=" + secret + "]",
}

func start(t testing.TB, protocol string, settings ...string) *node {
	t.Helper()
	n := configure(t, protocol, settings...)
	n.Server = n.Start(t)
	t.Cleanup(func() {
		described := tool(t, "configs", "--bootstrap-server", n.Bootstrap, "--describe", "--all", "--broker", "1")
		if strings.Contains(n.Log()+described, secret) {
			t.Error("the log or DescribeConfigs shows a secret")
		}
	})
	return n
}

// tool runs one of Ottla's tools, which must succeed.
func tool(t testing.TB, args ...string) string {
	t.Helper()
	out, err := servertest.Ottla(t, args...)
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

// toolFails runs one of Ottla's tools, which must fail with a text and show no secret.
func toolFails(t testing.TB, text string, args ...string) {
	t.Helper()
	if out, err := servertest.Ottla(t, args...); err == nil || !strings.Contains(out, text) || strings.Contains(out, secret) {
		t.Errorf("%v: want a failure with %q, got %v\n%s", args, text, err, out)
	}
}

// listTopics are the arguments of a tool that connects with some client properties.
func (n *node) listTopics(t testing.TB, properties ...string) []string {
	t.Helper()
	return []string{"topics", "--list", "--bootstrap-server", n.addr, "--command-config", file(t, properties...)}
}

func connect(t testing.TB, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr), kgo.MetadataMinAge(50*time.Millisecond), kgo.DisableClientMetrics())...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func bounded(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	t.Cleanup(cancel)
	return ctx
}

// token creates a delegation token, whose owner shows whom the node takes the client for.
func (n *node) token(t testing.TB, opts ...kgo.Opt) (kadm.DelegationToken, error) {
	t.Helper()
	c := connect(t, n.addr, append(opts, kgo.RequestRetries(0))...)
	return kadm.NewClient(c).CreateDelegationToken(bounded(t), kadm.CreateDelegationToken{})
}

func (n *node) accepts(t testing.TB, user string, opts ...kgo.Opt) {
	t.Helper()
	if token, err := n.token(t, opts...); err != nil || token.Owner.Name != user {
		t.Errorf("the client is %q (%v), want %q", token.Owner.Name, err, user)
	}
}

// refuses checks that a client gets no metadata, and that the log says why.
func (n *node) refuses(t testing.TB, logged string, opts ...kgo.Opt) {
	t.Helper()
	if _, err := kadm.NewClient(connect(t, n.addr, append(opts, kgo.RequestRetries(0))...)).BrokerMetadata(bounded(t)); err == nil {
		t.Fatalf("the node served a client that it should refuse with %q", logged)
	}
	n.WaitFor(t, logged)
}
