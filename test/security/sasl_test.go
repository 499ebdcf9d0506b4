package security

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

const passwordSettings = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512\n" +
	clients + "plain." + plainModule + ` user_alice="` + secret + `" user_bob="` + secret + "\";\n" +
	clients + "scram-sha-256." + scramModule + ";\n" + clients + "scram-sha-512." + scramModule + ";"

var alice = scram.Auth{User: "alice", Pass: secret}

func TestPasswords(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	bare := kversion.Stable()
	bare.SetMaxKeyVersion(kmsg.SASLHandshake.Int16(), 0)
	for _, versions := range []kgo.Opt{kgo.MaxVersions(kversion.Stable()), kgo.MaxVersions(bare)} {
		n.accepts(t, "bob", versions, kgo.SASL(plain.Auth{User: "bob", Pass: secret}.AsMechanism()))
		n.accepts(t, "alice", versions, kgo.SASL(alice.AsSha256Mechanism()))
		n.accepts(t, "alice", versions, kgo.SASL(alice.AsSha512Mechanism()))
	}
	n.refuses(t, "before SASL was complete")
	n.refuses(t, "unknown user or wrong password", kgo.SASL(plain.Auth{User: "bob", Pass: secret + "?"}.AsMechanism()))
	n.refuses(t, "authorization id", kgo.SASL(plain.Auth{Zid: "alice", User: "bob", Pass: secret}.AsMechanism()))
	n.refuses(t, "wrong password", kgo.SASL(scram.Auth{User: "alice", Pass: secret + "?"}.AsSha256Mechanism()))
	n.refuses(t, "has no credential", kgo.SASL(scram.Auth{User: "bob", Pass: secret}.AsSha512Mechanism()))

	client := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n" + scramModule
	tool(t, n.listTopics(t, client+aliceLogin+";")...)
	wrong := file(t, client+" username=alice password=no;")
	for _, command := range []string{"topics --list", "console-producer --topic t", "console-consumer --topic t", "console-share-consumer --topic t", "broker-api-versions"} {
		toolFails(t, "invalid credentials for SCRAM-SHA-512", append(strings.Fields(command), "--bootstrap-server", n.addr, "--command-config", wrong)...)
	}
}

func TestDelegationTokens(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	token, err := n.token(t, kgo.SASL(alice.AsSha256Mechanism()))
	check(t, err)
	holder := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	eventually(t, "the holder logs in, and gets no further token", func() error {
		if _, err := n.token(t, kgo.SASL(holder.AsSha512Mechanism())); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
			return fmt.Errorf("got %w", err)
		}
		return nil
	})
	holder.Pass = secret
	n.refuses(t, "wrong password", kgo.SASL(holder.AsSha512Mechanism()))
	holder.User = "alice"
	n.refuses(t, "token is unknown", kgo.SASL(holder.AsSha512Mechanism()))
}

// rawClient sends requests in version 1, in any order.
type rawClient struct{ net.Conn }

func dialRaw(t *testing.T, addr string) rawClient {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	check(t, err)
	t.Cleanup(func() { c.Close() })
	check(t, c.SetDeadline(time.Now().Add(patience)))
	return rawClient{c}
}

// ask returns nil if the node closes the connection.
func (c rawClient) ask(req kmsg.Request) kmsg.Response {
	req.SetVersion(1)
	_, _ = c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	var size uint32
	if binary.Read(c, binary.BigEndian, &size) != nil {
		return nil
	}
	body, resp := make([]byte, size), req.ResponseKind()
	if _, err := io.ReadFull(c, body); err != nil || resp.ReadFrom(body[4:]) != nil {
		return nil
	}
	return resp
}

func (c rawClient) login(user string) *kmsg.SASLAuthenticateResponse {
	c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
	return c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + secret)}).(*kmsg.SASLAuthenticateResponse)
}

func TestRequestsInPlaceOfSaslAuthenticate(t *testing.T) {
	t.Parallel()
	n, handshake := start(t, "SASL_PLAINTEXT", passwordSettings), &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}
	for _, req := range []kmsg.Request{&kmsg.ApiVersionsRequest{}, handshake} {
		c := dialRaw(t, n.addr)
		c.ask(handshake)
		resp := c.ask(req)
		if resp == nil || int16(binary.BigEndian.Uint16(resp.AppendTo(nil))) != kerr.IllegalSaslState.Code { // both start with the error
			t.Errorf("API key %d: %+v, want ILLEGAL_SASL_STATE", req.Key(), resp)
		}
		if c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00alice\x00" + secret)}) != nil {
			t.Errorf("API key %d: the login goes on", req.Key())
		}
	}
}

func TestSessionStates(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings, clients+"plain.connections.max.reauth.ms=100")
	for logged, prepare := range map[string]func(rawClient){
		"API key 3 came before":   func(c rawClient) { c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"}) },
		"API key 36 came before":  func(c rawClient) { c.ask(&kmsg.SASLAuthenticateRequest{}) },
		"asked for the mechanism": func(c rawClient) { c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "GSSAPI"}) },
		"unknown user":            func(c rawClient) { c.login("nobody") },
		"at most 524288 allowed":  func(c rawClient) { _, _ = c.Write([]byte{0, 9, 0, 0}) },
		"open a new connection":   func(c rawClient) { c.login("alice"); c.login("bob") },
		"session expired": func(c rawClient) {
			for range 2 { // an expired session can be renewed, but not used
				if r := c.login("alice"); r.ErrorCode != 0 || r.SessionLifetimeMillis != 100 {
					t.Errorf("login: %+v", r)
				}
				time.Sleep(101 * time.Millisecond)
			}
		},
	} {
		c := dialRaw(t, n.addr)
		if prepare(c); c.ask(&kmsg.MetadataRequest{}) != nil {
			t.Fatalf("%s: the node served a request", logged)
		}
		n.WaitFor(t, logged)
	}
}

// launchAll starts nodes together, and creates a topic that needs two brokers to acknowledge.
func launchAll(t testing.TB, nodes []*servertest.Cluster, client string, replicas int, launch func(*servertest.Cluster, testing.TB) *servertest.Server) (servers []*servertest.Server) {
	t.Helper()
	for _, n := range nodes {
		n.FormatWith(scramUser...)
		n.Format(t)
		servers = append(servers, launch(n, t))
	}
	for _, s := range servers {
		s.WaitFor(t, servertest.Started)
	}
	tool(t, "topics", "--bootstrap-server", nodes[len(nodes)-1].Bootstrap, "--command-config", client, "--create", "--topic", loadTopic,
		"--replication-factor", fmt.Sprint(replicas), "--config", "min.insync.replicas=2")
	return servers
}

// Raft, heartbeats, forwarding and replication run over mutual TLS and SASL from a JAAS file, and
// renew their sessions.
func TestBetweenNodes(t *testing.T) {
	t.Parallel()
	p := newPKI(t)
	keys := p.issue("node", time.Hour)
	jaas := file(t, "// controllers", "controller.KafkaServer {", kafkaClass+"plain.PlainLoginModule required"+aliceLogin, `user_alice="`+secret+`"; };`,
		"KafkaServer { /* brokers */", kafkaClass+"scram.ScramLoginModule required"+aliceLogin+"; };")
	controllers, brokers := servertest.Nodes(t, 2, 2, p.settings(keys), "inter.broker.listener.name=PLAINTEXT",
		"listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL", "listener.name.controller.ssl.client.auth=required",
		"sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512",
		"listener.name.controller.sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
		"listener.name.controller.connections.max.reauth.ms=1000", "controller.quorum.election.timeout.ms=200")
	nodes := append(controllers, brokers...)
	for _, n := range nodes {
		n.Under = []string{"env", "KAFKA_OPTS=-Xss1m -Djava.security.auth.login.config=" + jaas}
	}
	client := file(t, "security.protocol=SASL_SSL", p.settings(keys), "sasl.mechanism=SCRAM-SHA-512", scramModule+aliceLogin+";")
	servers := launchAll(t, nodes, client, 2, (*servertest.Cluster).Launch)
	for _, c := range controllers {
		tool(t, "configs", "--bootstrap-controller", c.Bootstrap, "--alter", "--broker-logger", fmt.Sprint(c.ID), "--add-config", "kafka.request.logger=DEBUG",
			"--command-config", file(t, "security.protocol=SASL_SSL", p.settings(keys), "sasl.mechanism=PLAIN", plainModule+aliceLogin+";"))
	}
	load := startLoad(t, brokers[0].Bootstrap, kgo.DialTLSConfig(p.config()), kgo.SASL(alice.AsSha512Mechanism()))
	eventually(t, "a node re-authenticates on an open connection", func() error {
		for line := range strings.Lines(servers[0].Log() + servers[1].Log()) {
			if strings.Contains(line, "api=SaslAuthenticate") && strings.Contains(line, "principal=User:alice") && !strings.Contains(line, "clientId=ottla,") {
				return nil
			}
		}
		return errors.New("not yet")
	})
	load.verify()
}
