package security

import (
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	assertionPrefix = "sasl.oauthbearer.assertion."
	jwtBearerGrant  = "sasl.oauthbearer.jwt.retriever.class=" + kafkaClass + "oauthbearer.JwtBearerJwtRetriever"
	saslPlaintext   = "security.protocol=SASL_PLAINTEXT"
	templateText    = `{"header": {"kid": "k1", "alg": "none"}, "payload": {"sub": "template", "exp": 1, "tenant": [7]}}`
)

// tokenEndpoint verifies assertions, issues tokens for alice, and describes the last request.
type tokenEndpoint struct {
	url  string
	keys []jose.JSONWebKey
	last atomic.Pointer[string]
}

func startTokenEndpoint(t *testing.T, p *provider, keyStores ...string) *tokenEndpoint {
	t.Helper()
	e := &tokenEndpoint{keys: []jose.JSONWebKey{p.key.Load().Public()}}
	for _, path := range keyStores {
		pair, err := tls.LoadX509KeyPair(path, path)
		check(t, err)
		e.keys = append(e.keys, jose.JSONWebKey{Key: pair.Leaf.PublicKey})
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		for _, field := range []string{"assertion", "client_assertion"} {
			if !r.Form.Has(field) {
				continue
			}
			if r.Form.Set(field, e.describe(r.Form.Get(field))); r.Form.Get(field) == "" {
				http.Error(w, `{"error":"invalid_client","error_description":"`+secret+`"}`, http.StatusBadRequest)
				return
			}
		}
		user, _, _ := r.BasicAuth()
		e.last.Store(new(fmt.Sprintf("user=%s %v", user, r.Form)))
		fmt.Fprintf(w, `{"id_token":%q}`, p.sign())
	}))
	t.Cleanup(server.Close)
	e.url = server.URL
	return e
}

// describe prints an assertion with its times relative to iat and the length of jti. It returns
// nothing if no key verifies the signature.
func (e *tokenEndpoint) describe(assertion string) string {
	signed, err := jose.ParseSignedCompact(assertion, []jose.SignatureAlgorithm{jose.RS256, jose.ES256})
	if err != nil {
		return ""
	}
	for _, key := range e.keys {
		var header, claims map[string]json.RawMessage
		var v struct {
			Iat, Exp, Nbf int64
			Jti           string
		}
		payload, err := signed.Verify(key)
		head, _ := base64.RawURLEncoding.DecodeString(strings.Split(assertion, ".")[0])
		if err != nil || json.Unmarshal(head, &header) != nil || json.Unmarshal(payload, &claims) != nil || json.Unmarshal(payload, &v) != nil {
			continue
		}
		for name, n := range map[string]int64{"iat": (v.Iat - time.Now().Unix()) / 3600, "exp": v.Exp - v.Iat, "nbf": v.Nbf - v.Iat, "jti": int64(len(v.Jti))} {
			if claims[name] != nil {
				claims[name] = fmt.Append(nil, n)
			}
		}
		return fmt.Sprintf("%s %s", header, claims)
	}
	return ""
}

// take returns the description of the last request, once.
func (e *tokenEndpoint) take() string {
	if last := e.last.Swap(nil); last != nil {
		return *last
	}
	return ""
}

func (e *tokenEndpoint) clientSettings() string {
	return "sasl.mechanism=OAUTHBEARER\n" + oauthModule + ";\nsasl.oauthbearer.token.endpoint.url=" + e.url +
		"\nsasl.login.callback.handler.class=" + kafkaClass + "oauthbearer.OAuthBearerLoginCallbackHandler"
}

// asserting returns sasl.oauthbearer.assertion.* settings.
func asserting(settings ...string) string {
	return "\n" + assertionPrefix + strings.Join(settings, "\n"+assertionPrefix) + "\n"
}

func TestAssertions(t *testing.T) {
	t.Parallel()
	p, key := startProvider(t), newPKI(t).issue("client", time.Hour)
	e, n := startTokenEndpoint(t, p, key), start(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms=OAUTHBEARER", p.serverSettings())
	signing := asserting("algorithm=es256", "private.key.file="+key, "claim.iss=app", "claim.sub=setting")
	const password = "sasl.oauthbearer.client.credentials.client.id=id\nsasl.oauthbearer.client.credentials.client.secret=" + secret
	for settings, want := range map[string]string{
		signing + password: `user= map[client_assertion:[map[alg:"ES256" typ:"JWT"] map[exp:300 iat:0 iss:"app" nbf:-60 sub:"setting"]] ` +
			`client_assertion_type:[urn:ietf:params:oauth:client-assertion-type:jwt-bearer] client_id:[id] grant_type:[client_credentials]]`,
		jwtBearerGrant + signing + asserting("template.file="+file(t, "\ufeff"+templateText), "claim.jti.include=true", "claim.exp.seconds=9"): `user= map[assertion:[` +
			`map[alg:"ES256" kid:"k1" typ:"JWT"] map[exp:9 iat:0 iss:"app" jti:36 nbf:-60 sub:"template" tenant:[7]]] ` +
			`grant_type:[urn:ietf:params:oauth:grant-type:jwt-bearer]]`,
		signing + asserting("file="+file(t, p.sign())):           `iss:"issuer" sub:"alice"]] client_assertion_type`,
		password + "\nsasl.oauthbearer.scope=a%20b&audience=api": "user=id map[audience:[api] grant_type:[client_credentials] scope:[a b]]",
	} {
		tool(t, n.listTopics(t, saslPlaintext, e.clientSettings(), settings)...)
		contains(t, settings, e.take(), want)
	}
	for setting, want := range map[string]string{
		"private.key.file=" + newPKI(t).issue("stranger", time.Hour): "status 400 (invalid_client)",
		"private.key.file=":                   "needs " + assertionPrefix + "private.key.file",
		"private.key.file=" + file(t, secret): "no PEM block",
		"algorithm=RS256":                     "cannot sign",
		"claim.exp.seconds=5m":                "claim.exp.seconds",
		"template.file=" + file(t, secret):    "is not JSON",
		"file=" + file(t, secret):             "does not hold a JWT",
	} {
		toolFails(t, want, n.listTopics(t, saslPlaintext, e.clientSettings(), signing, asserting(setting))...)
	}
}

func TestAssertionFileMustBeAllowed(t *testing.T) {
	p := startProvider(t)
	t.Setenv("KAFKA_OPTS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.files="+os.DevNull)
	toolFails(t, "allowed.files", configure(t, "SASL_PLAINTEXT").listTopics(t, saslPlaintext, p.clientSettings(""), asserting("file="+file(t, p.sign())))...)
}
