package security

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// provider is an identity provider with a key set and a token endpoint.
type provider struct {
	t        testing.TB
	fault    atomic.Pointer[fault]
	lifetime time.Duration // of tokens
	url      string
	key      atomic.Pointer[jose.JSONWebKey]
}

func startProvider(t testing.TB) *provider {
	t.Helper()
	p, mux := &provider{t: t, lifetime: time.Hour}, http.NewServeMux()
	p.rotate()
	mux.HandleFunc("GET /jwks", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{p.key.Load().Public()}})
	})
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, r *http.Request) {
		id, password, _ := r.BasicAuth()
		if password != secret || r.FormValue("grant_type") != "client_credentials" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":%q}`, p.sign(func(c *jwt.Claims) { c.Subject = id }))
	})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := p.fault.Load(); f == nil || !(*f)(w, r) {
			mux.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *provider) rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(p.t, err)
	p.key.Store(&jose.JSONWebKey{Key: key, KeyID: rand.Text()})
}

func (p *provider) sign(edits ...func(*jwt.Claims)) string {
	claims := jwt.Claims{
		Subject: "alice", Issuer: "issuer", Audience: jwt.Audience{"kafka"},
		IssuedAt: jwt.NewNumericDate(time.Now()), Expiry: jwt.NewNumericDate(time.Now().Add(p.lifetime)),
	}
	for _, edit := range edits {
		edit(&claims)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: p.key.Load()}, nil)
	check(p.t, err)
	token, err := jwt.Signed(signer).Claims(claims).Serialize()
	check(p.t, err)
	return token
}

func (p *provider) serverSettings() string {
	return clients + "oauthbearer." + oauthModule + ";\n" +
		clients + "oauthbearer.sasl.server.callback.handler.class=" + kafkaClass + "oauthbearer.OAuthBearerValidatorCallbackHandler\n" +
		"sasl.oauthbearer.expected.audience=other,kafka\nsasl.oauthbearer.expected.issuer=issuer\n" +
		"sasl.oauthbearer.jwks.endpoint.url=" + p.url + "/jwks"
}

func (p *provider) clientSettings(password string) string {
	return "sasl.mechanism=OAUTHBEARER\n" + oauthModule + ";\nsasl.oauthbearer.token.endpoint.url=" + p.url + "/token\n" +
		"sasl.login.callback.handler.class=" + kafkaClass + "oauthbearer.OAuthBearerLoginCallbackHandler\n" +
		"sasl.oauthbearer.client.credentials.client.id=alice\nsasl.oauthbearer.client.credentials.client.secret=" + password
}

func bearer(token string) kgo.Opt {
	return kgo.SASL(oauth.Auth{Token: token, Extensions: map[string]string{"trace": "1"}}.AsMechanism())
}

func TestOAuth(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	n := start(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms=OAUTHBEARER", p.serverSettings())
	first := p.sign()
	n.accepts(t, "alice", bearer(first))
	const protocol = "security.protocol=SASL_PLAINTEXT"
	tool(t, n.listTopics(t, protocol, p.clientSettings(secret))...)
	toolFails(t, "status 401", n.listTopics(t, protocol, p.clientSettings(secret+"?"))...)

	p.rotate()
	n.accepts(t, "alice", bearer(p.sign()))
	for logged, token := range map[string]string{
		"verifies the token's":    first,
		"no public-key signature": base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(first, ".")[1] + ".",
		"token is expired":        p.sign(func(c *jwt.Claims) { c.Expiry = jwt.NewNumericDate(time.Now().Add(-time.Minute)) }),
		"lack exp":                p.sign(func(c *jwt.Claims) { c.Expiry = nil }),
		"invalid issuer":          p.sign(func(c *jwt.Claims) { c.Issuer = "other" }),
		"invalid audience":        p.sign(func(c *jwt.Claims) { c.Audience = nil }),
		"lacks the claim sub":     p.sign(func(c *jwt.Claims) { c.Subject = "" }),
	} {
		toolFails(t, "invalid_token", n.listTopics(t, protocol, p.clientSettings(""), "sasl.oauthbearer.token.endpoint.url=file://"+file(t, token))...)
		n.WaitFor(t, logged)
	}
}

func TestUnsecuredOAuth(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms=OAUTHBEARER", clients+"oauthbearer."+oauthModule+" unsecuredLoginStringClaim_sub=node;")
	n.WaitFor(t, "WARN OAUTHBEARER accepts unsigned tokens")
	tool(t, n.listTopics(t, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=OAUTHBEARER", oauthModule+" unsecuredLoginStringClaim_sub=alice;")...)
}
