package sasl

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/jaas"
)

// unguessable has a credential for every name, whose password nobody knows.
type unguessable struct{}

func (unguessable) Scram(int8, string) (ScramCredential, bool) {
	return ScramCredential{Salt: []byte("salt"), StoredKey: []byte(rand.Text()), Iterations: minIterations}, true
}

func (unguessable) DelegationToken(id string) (DelegationToken, bool) {
	return DelegationToken{Owner: "alice", HMAC: []byte("key"), Expires: time.Now().Add(-time.Second)}, id == "expired"
}

func TestExpiredDelegationToken(t *testing.T) {
	start, err := scramServer(Options{Credentials: unguessable{}}, nil)
	if err == nil {
		_, _, err = start()([]byte("n,,n=expired,r=nonce,tokenauth=true"))
	}
	if err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("got %v", err)
	}
}

func TestOnlyARepeatedNonceIsBlamedOnTheLibrary(t *testing.T) {
	start, err := scramServer(Options{Credentials: unguessable{}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for prefix, want := range map[string]bool{"mine": true, "other": false, "": false} {
		step := start()
		first, _, _ := step([]byte("n,,n=alice,r=mine"))
		_, id, err := step([]byte("c=biws,r=" + prefix + nonceOf(string(first)) + ",p=AAAA"))
		if id != nil || err == nil || errors.Is(err, ErrRepeatedNonce) != want {
			t.Errorf("with %q before the nonce: %v", prefix, err)
		}
	}
}

// Without a credential, no sequence of messages authenticates or panics.
func FuzzServers(f *testing.F) {
	keys := filepath.Join(f.TempDir(), "jwks")
	if err := os.WriteFile(keys, []byte(`{"keys":[{"kty":"oct","k":"AAAA"}]}`), 0o600); err != nil {
		f.Fatal(err)
	}
	o := Options{
		Credentials: unguessable{}, Log: slog.New(slog.DiscardHandler),
		Modules: []jaas.Module{{Class: plainMechanism.module, Options: map[string]string{"user_alice": rand.Text()}}},
		Settings: config.ClientView(map[string]string{
			"sasl.oauthbearer.jwks.endpoint.url": "file:" + keys, "sasl.oauthbearer.expected.audience": "a", "sasl.oauthbearer.expected.issuer": "i",
		}),
	}
	servers := []Server{func() ServerStep { return new(gssapiExchange).step }}
	for _, o.Mechanism = range []string{"PLAIN", "SCRAM-SHA-256", "OAUTHBEARER"} {
		server, err := NewServer(o)
		if err != nil {
			f.Fatal(err)
		}
		servers = append(servers, server)
	}
	f.Add("\x00nobody\x00", "")
	f.Add("n,,n=alice,r=nonce", "c=biws,r=nonce,p=")
	f.Add("n,,\x01auth=Bearer eyJhbGciOiJFUzI1NiJ9.e30.AAAA\x01\x01", "\x01")
	f.Add("\x60\x0f\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00\x6e\x00", "")
	f.Fuzz(func(t *testing.T, first, second string) {
		for i, start := range servers {
			step := start()
			_, id, err := step([]byte(first))
			if id == nil && err == nil {
				_, id, _ = step([]byte(second))
			}
			if id != nil {
				t.Errorf("server %d authenticated %+v", i, id)
			}
		}
	})
}
