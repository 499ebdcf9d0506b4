package security

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

const fileProvider = "config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider"

// alterArgs are the arguments of a change of the node's dynamic settings.
func (n *node) alterArgs(t *testing.T, settings ...string) []string {
	t.Helper()
	return []string{"configs", "--bootstrap-server", n.Bootstrap, "--broker", "1", "--alter", "--add-config-file", file(t, settings...)}
}

// store writes dynamic settings through the controller, which does not validate them.
func (n *node) store(t *testing.T, settings ...string) {
	t.Helper()
	tool(t, "configs", "--bootstrap-controller", n.Controller, "--broker", "1", "--alter", "--add-config-file", file(t, settings...))
}

func (n *node) restart(t *testing.T) {
	t.Helper()
	n.Stop(t)
	n.Server = n.Start(t)
}

func (n *node) migrateCheck(t *testing.T, want string) {
	t.Helper()
	if out, _ := servertest.Ottla(t, "migrate", "check", n.Properties, "--bootstrap-server", n.Bootstrap); !strings.Contains(out, want) || strings.Contains(out, secret) {
		t.Errorf("migrate check lacks %q, or shows a secret:\n%s", want, out)
	}
}

// extra returns the node as the clients of a further listener see it, and the settings that add it.
func (n *node) extra(t *testing.T, name, protocol, clientsProtocol string) (*node, string) {
	t.Helper()
	e := &node{n.Cluster, n.Server, fmt.Sprint("localhost:", servertest.FreePorts(t, 1)[0])}
	return e, fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s,CLIENTS://%s,%s://%s\n"+
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:%s,%[4]s:%[7]s",
		n.Bootstrap, n.Controller, n.addr, name, e.addr, clientsProtocol, protocol)
}

// admits returns an error unless a client gets a response.
func (n *node) admits(t *testing.T, opts ...kgo.Opt) error {
	t.Helper()
	return connect(t, n.addr, append(opts, kgo.RequestRetries(0))...).Ping(bounded(t))
}

func (n *node) expectClosed(t *testing.T) {
	t.Helper()
	if c, err := net.Dial("tcp", n.addr); err == nil {
		c.Close()
		t.Errorf("%s accepts connections", n.addr)
	}
}

func plainLogin(user, password string) kgo.Opt {
	return kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())
}

// A stored trust store has retired a CA. Whatever else is broken, the file's is never in force again.
func TestRetiredAuthorityStaysRetired(t *testing.T) {
	t.Parallel()
	old, current := newPKI(t), newPKI(t)
	n := configure(t, "SSL", old.settings(old.issue("node", time.Hour)), "ssl.client.auth=required")
	other, listeners := n.extra(t, "OTHER", "SSL", "SSL")
	n.Set(t, listeners)
	n.Server = n.Start(t)
	retired, valid := kgo.DialTLSConfig(old.config(old.issue("alice", time.Hour))), kgo.DialTLSConfig(old.config(current.issue("alice", time.Hour)))
	keys := old.issue("node", time.Hour)
	tool(t, n.alterArgs(t, clients+"ssl.truststore.location="+current.trust, "listener.name.other.ssl.keystore.location="+keys)...)
	eventually(t, "the new trust store", func() error { return n.admits(t, valid) })

	check(t, os.Rename(keys, keys+".away"))
	n.migrateCheck(t, "BLOCK   dynamic configuration: listener OTHER would refuse connections")
	n.store(t, "log.cleaner.dedupe.buffer.size=1", "max.connections.per.ip=0")
	n.restart(t)
	check(t, n.admits(t, valid))
	n.refuses(t, "unknown authority", retired)
	n.WaitFor(t, "it refuses connections while the node retries (listener=OTHER")
	other.expectClosed(t)
	check(t, os.Rename(keys+".away", keys))
	eventually(t, "the listener opens again", func() error { return other.admits(t, retired) })

	check(t, os.Remove(current.trust))
	n.restart(t)
	n.expectClosed(t)

	n.Stop(t)
	toolFails(t, "listener CLIENTS, which nodes use among themselves", "server", n.Properties, "--override", "inter.broker.listener.name=CLIENTS")
}

func TestDynamicSettingsUseTheFilesProviders(t *testing.T) {
	t.Parallel()
	secrets := file(t, "alice="+secret)
	placeholder := "${file:" + secrets + ":alice}"
	n := configure(t, "SASL_PLAINTEXT", passwordSettings, fileProvider)
	n.Server = n.Start(t)
	added, listeners := n.extra(t, "ADDED", "SASL_PLAINTEXT", "SASL_PLAINTEXT")
	users := func(password string) string {
		return "listener.name.added.sasl.enabled.mechanisms=PLAIN\nlistener.name.added.plain." + plainModule + ` user_alice="` + password + `";`
	}
	toolFails(t, "has no value for a placeholder", n.alterArgs(t, listeners, users("${file:"+secrets+":bob}"))...)
	toolFails(t, "declares no provider", n.alterArgs(t, listeners, users("${vault:a:b}"))...)
	oauth := "listener.name.added.sasl.enabled.mechanisms=OAUTHBEARER\nlistener.name.added.oauthbearer." + oauthModule + ";"
	toolFails(t, "allowed.urls", n.alterArgs(t, listeners, oauth, "listener.name.added.sasl.oauthbearer.jwks.endpoint.url=http://"+n.addr)...)
	toolFails(t, "allowed.files", n.alterArgs(t, listeners, oauth, "listener.name.added.sasl.oauthbearer.assertion.file="+secrets)...)
	tool(t, n.alterArgs(t, listeners, users(placeholder))...)
	eventually(t, "the resolved password", func() error { return added.admits(t, plainLogin("alice", secret)) })
	added.refuses(t, "unknown user or wrong password", plainLogin("alice", placeholder))

	check(t, os.WriteFile(secrets, nil, 0o600))
	n.migrateCheck(t, "BLOCK   dynamic configuration: cannot resolve listener.name.added.plain.sasl.jaas.config")
	n.restart(t)
	added.expectClosed(t)
	check(t, n.admits(t, plainLogin("alice", secret)))
	n.Stop(t)
	toolFails(t, "has no value for a placeholder", "server", n.Properties, "--override", clients+"plain."+plainModule+` user_alice="`+placeholder+`";`)
}

// Kafka stores these settings, and builds the listeners of its file without them.
func TestStoredSettingsThatKafkaDoesNotApply(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	keys := p.issue("node", time.Hour)
	stored := []string{"ssl.client.auth=none", "listener.name.mutual.ssl.client.auth=none", clients + "plain." + plainModule + ` user_alice="retired";`}
	// Ottla stores them only while they agree with the file.
	n := configure(t, "SASL_PLAINTEXT", passwordSettings, p.settings(keys), stored[2])
	n.Server = n.Start(t)
	tool(t, n.alterArgs(t, stored...)...)
	mutual, listeners := n.extra(t, "MUTUAL", "SSL", "SASL_PLAINTEXT")
	n.Set(t, listeners, passwordSettings, "ssl.client.auth=required")
	n.restart(t)
	mutual.Server = n.Server
	n.WaitFor(t, "WARN Setting has no effect (key="+clients+"plain.sasl.jaas.config")
	check(t, n.admits(t, plainLogin("alice", secret)))
	n.refuses(t, "unknown user or wrong password", plainLogin("alice", "retired"))
	check(t, mutual.admits(t, kgo.DialTLSConfig(p.config(keys))))
	mutual.refuses(t, "didn't provide a certificate", kgo.DialTLSConfig(p.config()))
	n.migrateCheck(t, "BLOCK   dynamic configuration: ssl.client.auth differs from the file")
	n.migrateCheck(t, "WARN    dynamic configuration: "+clients+"plain.sasl.jaas.config has no effect")

	withoutAlice := clients + "plain." + plainModule + ` user_bob="` + secret + `";`
	for _, change := range []string{withoutAlice, "ssl.client.auth=requested", "ssl.enabled.protocols=TLSv1.3", "sasl.enabled.mechanisms=SCRAM-SHA-512"} {
		toolFails(t, "would have no effect on listener", n.alterArgs(t, change)...)
	}
	toolFails(t, "only the broker knows", "configs", "--bootstrap-controller", n.Controller, "--broker", "1", "--alter", "--add-config-file", file(t, withoutAlice))
	tool(t, n.alterArgs(t, "max.connections=1000", "sasl.kerberos.min.time.before.relogin=58000")...)
	tool(t, "configs", "--bootstrap-server", n.Bootstrap, "--broker", "1", "--alter", "--delete-config", clients+"plain.sasl.jaas.config")
}

func TestListenerNameWithADot(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	keys := p.issue("node", time.Hour)
	n := configure(t, "SSL", p.settings(keys))
	dotted, listeners := n.extra(t, "CLIENTS.TLS", "SSL", "SSL")
	n.Set(t, listeners, clients+"tls.ssl.client.auth=required")
	n.Server = n.Start(t)
	dotted.Server = n.Server
	check(t, n.admits(t, kgo.DialTLSConfig(p.config())))
	check(t, dotted.admits(t, kgo.DialTLSConfig(p.config(keys))))
	dotted.refuses(t, "didn't provide a certificate", kgo.DialTLSConfig(p.config()))
}
