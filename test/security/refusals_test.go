package security

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// Each override makes the settings of a running node promise what would not hold. The node's next
// start and ottla migrate check must refuse it with the same words.
func TestSafetySettingThatCannotHoldStopsTheStart(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := start(t, "SASL_SSL", passwordSettings, p.settings(p.issue("node", time.Hour)))
	const (
		noTrust    = "no trust store says whose to accept"
		unprotects = "Listener CLIENTS would admit clients without a certificate"
		mutual     = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SSL"
		untrusting = "ssl.truststore.location="
	)
	for _, c := range []struct {
		refusal   string
		overrides []string
	}{
		{"nothing would verify tokens", []string{clients + "sasl.enabled.mechanisms=OAUTHBEARER", clients + "oauthbearer." + oauthModule + ";"}},
		{noTrust, []string{untrusting, mutual, "ssl.client.auth=required"}},
		{noTrust, []string{untrusting, mutual, clients + "ssl.client.auth=requested"}},
		{noTrust, []string{untrusting, clients + "ssl.client.auth=required"}},
		{unprotects, []string{"ssl.client.auth=required"}},
		{unprotects, []string{mutual, "listener.name.CLIENTS.ssl.client.auth=required"}},
		{unprotects, []string{mutual, "listener.name.client.ssl.client.auth=required"}},
		{"the node has no authorizer", []string{"allow.everyone.if.no.acl.found=false"}},
		{"administrators in super.users", []string{"allow.everyone.if.no.acl.found=false"}},
		{"Remove the line, start the node", []string{"ottla.topic.protected.regex=orders"}},
		{"Remove the line, start the node", []string{"ottla.topic.policy.min.replication.factor=3"}},
		{"accept what the policy rejects", []string{"create.topic.policy.class.name=com.example.Policy"}},
		{"accept what the policy rejects", []string{"alter.config.policy.class.name=com.example.Policy"}},
	} {
		settings := []string{n.Properties}
		for _, o := range c.overrides {
			settings = append(settings, "--override", o)
		}
		toolFails(t, c.refusal, append([]string{"server"}, settings...)...)
		toolFails(t, c.refusal, append([]string{"migrate", "check", "--bootstrap-server", n.Bootstrap}, settings...)...)
	}
	toolFails(t, noTrust, "migrate", "check", "--bootstrap-server", n.Bootstrap, n.Properties, "--override", untrusting,
		"--override", "ottla.console.listener=https://127.0.0.1:0", "--override", "listener.name.console.ssl.client.auth=required")
}

// The general ssl.client.auth is for the SSL listener, and the SASL_SSL listener beside it needs only its login.
func TestClientAuthOfAnSSLListenerLeavesSASLAlone(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := configure(t, "SASL_SSL", p.settings(p.issue("node", time.Hour)), passwordSettings, "ssl.client.auth=required")
	_, listeners := n.extra(t, "MUTUAL", "SSL", "SASL_SSL")
	n.Set(t, listeners)
	n.Server = n.Start(t)
	n.accepts(t, "alice", kgo.DialTLSConfig(p.config()), kgo.SASL(alice.AsSha256Mechanism()))
	n.refuses(t, "came before", kgo.DialTLSConfig(p.config(p.issue("alice", time.Hour))))
}

// SSL_CERT_FILE makes the test's authority one of the system's, as a public one is.
func TestOnlyANamedTrustStoreAdmitsClients(t *testing.T) {
	t.Parallel()
	public, own := newPKI(t), newPKI(t)
	n := configure(t, "SSL", "ssl.keystore.type=PEM", "ssl.keystore.location="+own.issue("node", time.Hour),
		"ssl.truststore.type=PEM", "ssl.client.auth=required")
	stranger := kgo.DialTLSConfig(own.config(public.issue("alice", time.Hour)))
	member := kgo.DialTLSConfig(own.config(own.issue("alice", time.Hour)))
	n.Under = []string{"env", "SSL_CERT_FILE=" + public.trust, "KAFKA_OPTS=-Djavax.net.ssl.trustStoreType=PEM -Djavax.net.ssl.trustStore=" + own.trust}
	n.Server = n.Start(t)
	check(t, n.admits(t, member))

	const key = clients + "ssl.truststore.location"
	tool(t, n.alterArgs(t, key+"="+own.trust)...)
	n.Under = n.Under[:2]
	n.restart(t)
	check(t, n.admits(t, member))
	if out, err := servertest.Ottla(t, "migrate", "check", n.Properties, "--bootstrap-server", n.Bootstrap); err != nil {
		t.Errorf("the check refuses a stored trust store: %v\n%s", err, out)
	}

	remove := []string{"configs", "--broker", "1", "--alter", "--delete-config", key}
	toolFails(t, "no trust store says whose to accept", append(remove, "--bootstrap-server", n.Bootstrap)...)
	tool(t, append(remove, "--bootstrap-controller", n.Controller)...) // which does not validate
	eventually(t, "the trust store is gone", func() error { return refused(n.admits(t, member)) })
	n.refuses(t, "no trust store says whose to accept", stranger)
}

// refused turns a success into an error, and the reverse.
func refused(err error) error {
	if err == nil {
		return errors.New("the node still admits the client")
	}
	return nil
}
