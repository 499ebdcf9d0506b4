package server

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/security"
	mechanisms "github.com/ottla-io/ottla/internal/security/sasl"
)

// The listener has the name that testServer opens.
const saslSettings = `
process.roles=broker
node.id=1
log.dirs=/data
controller.quorum.bootstrap.servers=127.0.0.1:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:9092,INTERNAL://127.0.0.1:9094
inter.broker.listener.name=INTERNAL
listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256
connection.failed.authentication.delay.ms=0
listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="right";
listener.name.plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
`

// onlyAlice has a SCRAM credential for alice that matches no password, and no delegation tokens.
type onlyAlice struct{}

func (onlyAlice) Scram(_ int8, user string) (mechanisms.ScramCredential, bool) {
	return mechanisms.ScramCredential{Salt: []byte("salt"), StoredKey: []byte("key"), Iterations: 4096}, user == "alice"
}

func (onlyAlice) DelegationToken(string) (mechanisms.DelegationToken, bool) {
	return mechanisms.DelegationToken{}, false
}

func TestFailedLoginIsLoggedWithTheClaimedUser(t *testing.T) {
	cfg, err := config.Load("server.properties", []byte(saslSettings))
	if err != nil {
		t.Fatal(err)
	}
	endpoints, err := security.Open(cfg, onlyAlice{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(endpoints.Close)
	_, addr, _, log := testServer(t, Options{Security: endpoints})

	// "secret" stands for what must not be logged, and NONCE for the nonce of the server's last reply.
	proof := "c=biws,r=NONCE,p=secret" + strings.Repeat("A", 37) + "="
	for _, c := range []struct {
		name, mechanism string
		messages        []string
		wantUser        string // as the text handler writes it; empty for no attribute
	}{
		{"wrong password", "PLAIN", []string{"\x00alice\x00secret"}, "alice"},
		{"long name", "PLAIN", []string{"\x00" + strings.Repeat("é", 5000) + "\x00secret"}, strings.Repeat("é", 100)},
		{"line break", "PLAIN", []string{"\x00a\nb\x00secret"}, `"a\nb"`},
		{"missing field", "PLAIN", []string{"alice\x00secret"}, ""},
		{"unknown SCRAM user", "SCRAM-SHA-256", []string{"n,,n=bob,r=nonce"}, "bob"},
		{"wrong proof", "SCRAM-SHA-256", []string{"n,,n=alice,r=nonce", proof}, "alice"},
		{"delegation token", "SCRAM-SHA-256", []string{"n,,n=secret,r=nonce,tokenauth=true"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := dial(t, addr)
			p.send(reqFrame(&protocol.SaslHandshakeRequest{Mechanism: c.mechanism}, 1, 1, "x"))
			p.read()
			nonce := ""
			for _, message := range c.messages {
				message = strings.Replace(message, "NONCE", nonce, 1)
				p.send(reqFrame(&protocol.SaslAuthenticateRequest{AuthBytes: []byte(message)}, 1, 2, "x"))
				resp := protocol.NewSaslAuthenticateResponse()
				if err := resp.Decode(wire.NewDecoder(p.read()[4:]), 1); err != nil {
					t.Fatal(err)
				}
				nonce, _, _ = strings.Cut(strings.TrimPrefix(string(resp.AuthBytes), "r="), ",")
			}
			line := log.take() // the server logs before it responds
			want := " listener=PLAINTEXT error="
			if c.wantUser != "" {
				want = " listener=PLAINTEXT user=" + c.wantUser + " error="
			}
			if !strings.Contains(line, want) || strings.Contains(line, "secret") || strings.Count(line, "\n") != 1 {
				t.Errorf("want one line with %q and no secret, got:\n%s", want, line)
			}
		})
	}
}
