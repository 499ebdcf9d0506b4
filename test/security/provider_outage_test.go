package security

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// fault handles a request to the provider before the provider does, and reports whether it is done.
type fault func(http.ResponseWriter, *http.Request) (done bool)

func (p *provider) fail(f fault) { p.fault.Store(&f) }

func (p *provider) recover() { p.fault.Store(nil) }

func (p *provider) respondWith(status int) {
	p.fail(func(w http.ResponseWriter, _ *http.Request) bool { w.WriteHeader(status); return true })
}

// hang holds the requests for paths with a prefix until release.
func (p *provider) hang(prefix string) (held *atomic.Int32, release func()) {
	held, released := new(atomic.Int32), make(chan struct{})
	p.fail(func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasPrefix(r.URL.Path, prefix) {
			held.Add(1)
			select {
			case <-released:
			case <-p.t.Context().Done():
			}
		}
		return false
	})
	return held, func() { close(released) }
}

func awaitCount(t testing.TB, what string, count *atomic.Int32, want int32) {
	t.Helper()
	eventually(t, what, func() error {
		if got := count.Load(); got < want {
			return fmt.Errorf("%d of %d", got, want)
		}
		return nil
	})
}

// refusesToken acknowledges the node's error, which franz-go does not, and checks the logged reason.
func (n *node) refusesToken(t *testing.T, c rawClient, token, logged string) {
	t.Helper()
	c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "OAUTHBEARER"})
	resp := c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,\x01auth=Bearer " + token + "\x01\x01")})
	if reply := string(resp.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes); !strings.Contains(reply, "invalid_token") {
		t.Fatalf("the node replied %q to a token that it should refuse with %q", reply, logged)
	}
	c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte{1}})
	n.WaitFor(t, logged)
}

// neverTimesOut makes a login that waits for a hung provider fail the test.
const neverTimesOut = "sasl.login.read.timeout.ms=3600000"

// nodeSettings make nodes log in to each other with OAuth.
func (p *provider) nodeSettings() []string {
	settings := []string{"sasl.oauthbearer.token.endpoint.url=" + p.url + "/token"}
	for _, listener := range []string{"listener.name.plaintext.", "listener.name.controller."} {
		settings = append(settings, strings.ReplaceAll(p.serverSettings(), clients, listener),
			listener+"oauthbearer."+oauthModule+` clientId=alice clientSecret="`+secret+`";`,
			listener+"oauthbearer.sasl.login.callback.handler.class="+kafkaClass+"oauthbearer.OAuthBearerLoginCallbackHandler")
	}
	return settings
}

// threeNodes configures a cluster whose listeners all require OAuth.
func (p *provider) threeNodes(settings ...string) []*servertest.Cluster {
	return servertest.Combined(p.t, 3, append(append(p.nodeSettings(), settings...),
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"sasl.enabled.mechanisms=OAUTHBEARER", "sasl.mechanism.inter.broker.protocol=OAUTHBEARER", "sasl.mechanism.controller.protocol=OAUTHBEARER")...)
}

func TestReplicationOutlastsTokenEndpoint(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	p, m := startProvider(t), newMetrics(t)
	nodes := p.threeNodes(neverTimesOut, "connections.max.reauth.ms=1000", "controller.quorum.election.timeout.ms=200", "sasl.login.retry.backoff.max.ms=200",
		"sasl.login.refresh.min.period.seconds=0", "sasl.login.refresh.buffer.seconds=3599") // renew each second
	all := []metrics{m, newMetrics(t), newMetrics(t)}
	for i, n := range nodes {
		n.Set(t, all[i].setting())
	}
	servers := launchAll(t, nodes, file(t, "security.protocol=SASL_PLAINTEXT", p.clientSettings(secret)), 3, (*servertest.Cluster).Launch)
	load := startLoad(t, nodes[0].Bootstrap, bearer(p.sign()))
	const up = `ottla_credential_refresh_up{dependency="token_endpoint"}`
	// Only nodes use the controller listener, and only the quorum leader's has steady traffic.
	nodeLogins := func() (sum float64) {
		for _, m := range all {
			sum += m.value(`kafka_server_socket_server_metrics_successful_authentication_total{listener="CONTROLLER"}`)
		}
		return sum
	}

	held, release := p.hang("/token")
	awaitCount(t, "each node renews its token", held, 3)
	target := nodeLogins() + 3
	eventually(t, "nodes log in with their current tokens", func() error {
		load.advance(5)
		if n := nodeLogins(); n >= target {
			return nil
		}
		return fmt.Errorf("fewer than %v logins", target)
	})
	p.respondWith(http.StatusUnauthorized)
	release()
	m.await(up, 0)
	servers[0].WaitFor(t, "Credential refresh failed")
	load.advance(5)
	p.recover()
	m.await(up, 1)
	servers[0].WaitFor(t, "Credential refresh works again")
	load.verify()
}

// A node whose secret is refused does not repeat the request for each connection attempt.
func TestRefusedSecretIsNotHammered(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	var requests atomic.Int32
	p.fail(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/token" {
			requests.Add(1)
			w.WriteHeader(http.StatusUnauthorized)
		}
		return r.URL.Path == "/token"
	})
	var servers []*servertest.Server
	for _, n := range p.threeNodes("sasl.login.retry.backoff.max.ms=3600000", "controller.quorum.election.timeout.ms=200") {
		n.Format(t)
		servers = append(servers, n.Launch(t))
	}
	for _, s := range servers {
		eventually(t, "two connections fail", func() error {
			if n := strings.Count(s.Log(), "Authentication with another node failed"); n < 2 {
				return fmt.Errorf("%d have", n)
			}
			return nil
		})
	}
	if n := requests.Load(); n != 3 {
		t.Errorf("three nodes sent %d token requests", n)
	}
}

func TestToolRetriesTokenRequest(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	n := start(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms=OAUTHBEARER", p.serverSettings())
	for _, status := range []int{http.StatusRequestTimeout, http.StatusOK, http.StatusTooManyRequests, http.StatusServiceUnavailable} {
		p.fail(func(w http.ResponseWriter, _ *http.Request) bool {
			p.recover()
			w.WriteHeader(status)
			return true
		})
		tool(t, n.listTopics(t, "security.protocol=SASL_PLAINTEXT", p.clientSettings(secret))...)
	}
}

func TestLoginsOutlastKeySetURL(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	p, ca, m := startProvider(t), newPKI(t), newMetrics(t)
	n := start(t, "SASL_SSL", ca.settings(ca.issue("node", time.Hour)), "sasl.enabled.mechanisms=OAUTHBEARER", p.serverSettings(), m.setting(),
		"sasl.oauthbearer.jwks.endpoint.url="+p.url+"/jwks?key="+secret, // start checks that the log hides it
		neverTimesOut, "sasl.oauthbearer.jwks.endpoint.refresh.ms=100", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms=200")
	const up, expiry = `ottla_credential_refresh_up{dependency="jwks"}`, `ottla_certificate_expiry_timestamp_seconds{listener="CLIENTS",store="keystore"}`
	secure, withdrawn := kgo.DialTLSConfig(ca.config()), p.sign()

	// The key is withdrawn while nobody logs in. The request in progress is the last that succeeds.
	held, release := p.hang("/jwks")
	awaitCount(t, "the node reloads the keys", held, 1)
	n.accepts(t, "alice", secure, bearer(withdrawn))
	p.rotate()
	p.respondWith(http.StatusServiceUnavailable)
	release()
	m.await(up, 0)
	n.WaitFor(t, "Credential refresh failed")
	conn := tls.Client(dialRaw(t, n.addr), &tls.Config{RootCAs: ca.config().RootCAs, ServerName: "localhost"})
	n.refusesToken(t, rawClient{conn}, withdrawn, "no key of the JSON Web Key Set")

	before := m.value(expiry)
	tool(t, "configs", "--bootstrap-server", n.Bootstrap, "--broker", "1", "--alter", "--add-config", clients+"ssl.keystore.location="+ca.issue("node", 2*time.Hour))
	eventually(t, "the key store changes", func() error {
		if m.value(expiry) == before {
			return fmt.Errorf("it still expires at %v", before)
		}
		return nil
	})
	n.accepts(t, "alice", secure, bearer(p.sign()))

	p.recover()
	m.await(up, 1)
	p.rotate()
	n.accepts(t, "alice", secure, bearer(p.sign()))
}

func TestKeySetEntries(t *testing.T) {
	t.Parallel()
	strong, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	weak, err := rsa.GenerateKey(rand.Reader, 1024)
	check(t, err)
	cases := []struct {
		key              *rsa.PrivateKey
		members, refusal string
	}{
		{strong, `"x5t":"` + base64.URLEncoding.EncodeToString(make([]byte, 20)) + `"`, ""},
		{strong, `"use":"sig","key_ops":["verify"],"x5c":["AAAA"]`, ""},
		{weak, `"use":"sig"`, "it has 1024 bits"},
		{strong, `"use":"enc"`, "key 3 of the JSON Web Key Set cannot verify"},
		{strong, `"key_ops":["encrypt"]`, "key 4 of the JSON Web Key Set cannot verify"},
		{strong, `"alg":"RSA-OAEP"`, "no key of the JSON Web Key Set"},
	}
	var keys []string
	for i, c := range cases {
		modulus, _ := json.Marshal(c.key.N.Bytes()) // standard base64 with padding
		keys = append(keys, fmt.Sprintf(`{"kid":"%d","kty":"RSA","e":"AQAB","n":%s,%s}`, i, modulus, c.members))
	}
	n := start(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms=OAUTHBEARER", startProvider(t).serverSettings(),
		"sasl.oauthbearer.jwks.endpoint.url=file:"+file(t, `{"keys":[`+strings.Join(keys, ",")+`]}`))
	for i, c := range cases {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: c.key, KeyID: fmt.Sprint(i)}}, nil)
		check(t, err)
		token, err := jwt.Signed(signer).Claims(jwt.Claims{
			Subject: "alice", Issuer: "issuer", Audience: jwt.Audience{"kafka"}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour)),
			IssuedAt: jwt.NewNumericDate(time.Now().Add(10 * time.Minute)), // the provider's clock is ahead
		}).Serialize()
		if check(t, err); c.refusal == "" {
			n.accepts(t, "alice", bearer(token))
		} else {
			n.refusesToken(t, dialRaw(t, n.addr), token, c.refusal)
		}
	}
}
