package security

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// As in Kafka, SASL_SSL needs ssl.client.auth with its prefix. The node says so, and still needs the login.
func TestUnprefixedClientAuthIsReported(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := start(t, "SASL_SSL", p.settings(p.issue("node", time.Hour)), passwordSettings, "ssl.client.auth=required")
	n.WaitFor(t, "key="+clients+"ssl.client.auth")
	n.accepts(t, "alice", kgo.DialTLSConfig(p.config()), kgo.SASL(alice.AsSha256Mechanism()))
	n.refuses(t, "came before", kgo.DialTLSConfig(p.config(p.issue("alice", time.Hour))))
}

// Without a trust store the system's CAs count, which do not include the one that signed the node's key.
func TestMissingTrustStoreAdmitsNoPrivateAuthority(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := start(t, "SSL", "ssl.keystore.type=PEM", "ssl.keystore.location="+p.issue("node", time.Hour), "ssl.client.auth=required")
	config := p.config(p.issue("alice", time.Hour))
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &config.Certificates[0], nil }
	n.refuses(t, "unknown authority", kgo.DialTLSConfig(config))
}

func TestExpiredOwnCertificateIsReported(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	n := start(t, "SSL", p.settings(p.issue("node", -time.Hour)))
	n.WaitFor(t, "WARN The certificate has expired")
}

func TestHandlerOfAnotherMechanismWeakensNoLogin(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings, "sasl.server.callback.handler.class="+kafkaClass+"oauthbearer.OAuthBearerValidatorCallbackHandler")
	n.accepts(t, "alice", kgo.SASL(alice.AsSha256Mechanism()))
	if r := dialRaw(t, n.addr).login("nobody"); r.ErrorCode == 0 {
		t.Error("an unknown user logged in")
	}
}

func TestServingListenerKeepsItsAddress(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	moved := fmt.Sprint("localhost:", servertest.FreePorts(t, 1)[0])
	listeners := "listeners=" + strings.Join([]string{"PLAINTEXT://" + n.Bootstrap, "CONTROLLER://" + n.Controller, "CLIENTS://" + moved}, ",")
	tool(t, n.alterArgs(t, listeners)...)
	n.WaitFor(t, "A listener keeps its address while it is open")
	n.accepts(t, "alice", kgo.SASL(alice.AsSha256Mechanism()))
}
