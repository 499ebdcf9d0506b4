package security

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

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
