//go:build interop

package security

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

const makeAssertionKeys = `
openssl req -x509 -newkey rsa:2048 -nodes -keyout rsa -subj /CN=a -out cert; cat cert rsa > rsa.pem
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ec -subj /CN=a -out cert; cat cert ec > ec.pem
openssl pkcs8 -topk8 -in rsa -passout pass:$P -v1 PBE-SHA1-3DES -out encrypted
grep -v KEY- rsa > bare
`

// With the same properties, Ottla's tools and the Java client send the same token request.
func TestTokenRequestsOfKafka(t *testing.T) {
	p, dir := startProvider(t), shell(t, makeAssertionKeys)
	e, template, signed := startTokenEndpoint(t, p, dir+"rsa.pem", dir+"ec.pem"), file(t, templateText), file(t, p.sign())
	options := "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + e.url + "," + p.url + "/jwks -Dorg.apache.kafka.sasl.oauthbearer.allowed.files=" +
		strings.Join([]string{dir + "rsa", dir + "ec", dir + "encrypted", dir + "bare", template, signed}, ",")
	t.Setenv("JAVA_TOOL_OPTIONS", options)
	t.Setenv("KAFKA_OPTS", options)
	jvm, n := servertest.StartJVM(t), start(t, "SASL_PLAINTEXT", "sasl.enabled.mechanisms=OAUTHBEARER", p.serverSettings())
	const password = oauthModule + ` clientId="a b" clientSecret=x scope="a%20b&audience=api";`
	key := asserting("claim.iss=app") + assertionPrefix + "private.key.file=" + dir
	encrypted := key + "encrypted" + asserting("private.key.passphrase="+secret)
	logins := []string{password, password + "\nsasl.oauthbearer.header.urlencode=true"}
	for _, login := range []string{
		password + key + "rsa", key + "bare\nsasl.oauthbearer.scope=a b&c", encrypted, asserting("file=" + signed),
		key + "ec" + asserting("algorithm=ES256", "template.file="+template, "claim.sub=s", "claim.aud=a,b", "claim.jti.include=true", "claim.nbf.seconds=5"),
	} {
		logins = append(logins, login, login+"\n"+jwtBearerGrant)
	}
	for _, login := range logins {
		contains(t, login, n.javaUser(t, jvm, saslPlaintext, e.clientSettings(), login), "User:alice ")
		want := e.take()
		tool(t, n.listTopics(t, saslPlaintext, e.clientSettings(), login)...)
		if got := e.take(); got != want {
			t.Errorf("%s\nOttla: %s\nKafka: %s", login, got, want)
		}
	}
	toolFails(t, "passphrase does not decrypt", n.listTopics(t, saslPlaintext, e.clientSettings(), strings.ReplaceAll(encrypted, secret, secret+"?"))...)
}

func TestAssertionBetweenNodes(t *testing.T) {
	p, key := startProvider(t), newPKI(t).issue("node", time.Hour)
	settings := []string{"sasl.oauthbearer.token.endpoint.url=" + startTokenEndpoint(t, p, key).url, asserting("algorithm=ES256", "claim.iss=node")}
	for _, listener := range []string{"listener.name.plaintext.", "listener.name.controller."} {
		prefix := listener + "oauthbearer."
		settings = append(settings, strings.ReplaceAll(p.serverSettings(), clients, listener), prefix+assertionPrefix+"private.key.file="+key,
			prefix+"sasl.login.callback.handler.class="+kafkaClass+"oauthbearer.OAuthBearerLoginCallbackHandler")
	}
	runOver(t, "OAUTHBEARER", "alice", p.clientSettings(secret), settings...)
}
