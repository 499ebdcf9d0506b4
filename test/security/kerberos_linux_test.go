//go:build interop

package security

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/spnego"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/internal/security/kerberos"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

const kerberosClient = "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka"

// kerberized returns a node whose users are named NAME.REALM.
func kerberized(t *testing.T, login string) *node {
	n := configure(t, "SASL_PLAINTEXT", clients+"gssapi."+login, "sasl.enabled.mechanisms=GSSAPI", "sasl.kerberos.service.name=kafka",
		"sasl.kerberos.principal.to.local.rules=RULE:[1:$1.$0]")
	n.addr = strings.Replace(n.addr, "localhost", serviceHost, 1)
	listeners := "listeners=PLAINTEXT://" + n.Bootstrap + ",CONTROLLER://" + n.Controller + ",CLIENTS://" + n.addr
	n.Set(t, listeners, "advertised."+listeners)
	return n
}

// Java and Ottla's tools log in to Kafka and to Ottla in the set-ups that companies have.
func TestKerberosSetUps(t *testing.T) {
	if !isolated(t) {
		return
	}
	r := startRealms(t)
	jvm := servertest.StartJVM(t)
	servers := map[string]map[string]*node{}
	for realm, keytab := range map[string]string{"MAIN": "service", "MODERN": "modern-service"} {
		login := r.login(keytab, "kafka/"+serviceHost+"@"+realm)
		ottla, kafka := kerberized(t, login), kerberized(t, login)
		ottla.Server = ottla.Start(t)
		jvm.StartKafka(t, kafka.Cluster)
		servers[realm] = map[string]*node{"Ottla": ottla, "Kafka": kafka}
	}
	alice := r.login("alice", "alice@MAIN")
	for _, c := range []struct{ name, realm, host, conf, login, user string }{
		{"merged keytab", "MAIN", serviceHost, "", r.login("rotated", "rotated@MAIN"), "rotated.MAIN"},
		{"short name", "MAIN", "kafka1", "", alice, "alice.MAIN"},
		{"address", "MAIN", serviceAddress, "", alice, "alice.MAIN"},
		{"alias", "MAIN", "bootstrap.example.test", "", alice + "\nclient.dns.lookup=resolve_canonical_bootstrap_servers_only", "alice.MAIN"},
		{"huge UDP limit", "MAIN", serviceHost, "udp_preference_limit = 1000000", alice, "alice.MAIN"},
		{"RC4 permitted first", "MAIN", serviceHost, "permitted_enctypes = rc4-hmac aes256-cts aes128-cts", alice, "alice.MAIN"},
		{"RC4 requested first", "MAIN", serviceHost, "default_tgs_enctypes = rc4-hmac aes256-cts aes128-cts", alice, "alice.MAIN"},
		{"capital unit", "MAIN", serviceHost, "ticket_lifetime = 24H", alice, "alice.MAIN"},
		{"decimal options", "MAIN", serviceHost, "kdc_default_options = 16", alice, "alice.MAIN"},
		{"ticket with addresses", "MAIN", serviceHost, "noaddresses = false\nextra_addresses = 127.0.0.1", alice, "alice.MAIN"},
		{"only SHA-2", "MODERN", serviceHost, "[domain_realm]\nexample.test = MODERN", r.login("mo", "mo@MODERN"), "mo.MODERN"},
		{"only AES-128", "MAIN", serviceHost, "", r.login("small", "small@MAIN"), "small.MAIN"},
		{"canonicalize", "MAIN", serviceHost, "canonicalize = true", alice, "alice.MAIN"},
		{"one trust to the default realm", "MAIN", serviceHost, "", r.login("nick", "nick@NEAR"), "nick.NEAR"},
		{"two trusts", "MAIN", serviceHost, "[domain_realm]\n.example.test = MAIN", r.login("fay", "fay@FAR"), "fay.FAR"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r.configure(t, kdcAddress, c.conf)
			for name, server := range servers[c.realm] {
				n := &node{addr: strings.Replace(server.addr, serviceHost, c.host, 1)}
				contains(t, "Java to "+name, n.javaUser(t, jvm, kerberosClient, c.login), "User:"+c.user+" ")
				contains(t, "the tool to "+name, n.toolsUser(t, kerberosClient, c.login), "User:"+c.user+" ")
			}
		})
	}
	ottla := servers["MAIN"]["Ottla"]
	t.Run("the KDC changes the name", func(t *testing.T) {
		keytab, err := os.ReadFile(r.dir + "alice.keytab")
		check(t, err)
		check(t, os.WriteFile(r.dir+"capitals.keytab", []byte(strings.ReplaceAll(string(keytab), "alice", "ALICE")), 0o600))
		login, kdc := r.login("capitals", "ALICE@MAIN"), startCanonicalKDC(t)
		r.configure(t, kdc, "udp_preference_limit = 1", "canonicalize = true")
		contains(t, "with canonicalize", ottla.toolsUser(t, kerberosClient, login), "User:alice.MAIN ")
		r.configure(t, kdc, "udp_preference_limit = 1")
		contains(t, "without it", ottla.toolsUser(t, kerberosClient, login), "does not match")
	})
	r.configure(t, kdcAddress)
	t.Run("refusals", func(t *testing.T) {
		contains(t, "an old key", ottla.toolsUser(t, kerberosClient, r.login("old", "rotated@MAIN")), "does not take the newest key")
		contains(t, "another's keytab", ottla.toolsUser(t, kerberosClient, r.login("fay", "alice@MAIN")), "has no key of alice@MAIN")
		contains(t, "RC4", ottla.toolsUser(t, kerberosClient, alice, "sasl.kerberos.service.name=weak"), "Ottla needs AES")
		alias := &node{addr: strings.Replace(ottla.addr, "kafka1", "bootstrap", 1)}
		contains(t, "an alias", alias.toolsUser(t, kerberosClient, alice), "kafka/bootstrap.example.test@MAIN")
	})
	t.Run("a full name needs no DNS", func(t *testing.T) {
		defer func(resolver *net.Resolver) { net.DefaultResolver = resolver }(net.DefaultResolver)
		net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			t.Error("DNS was asked")
			return nil, errors.ErrUnsupported
		}}
		serviceTicket(t, r, "unlisted.example.test")
	})
	for name, server := range servers["MAIN"] {
		t.Run("one microsecond on "+name, func(t *testing.T) {
			first, second := twinRequests(t, r)
			check(t, presentTicket(t, server.addr, first))
			check(t, presentTicket(t, server.addr, second))
			if err := presentTicket(t, server.addr, first); !errors.Is(err, io.EOF) {
				t.Errorf("a replay: got %v, want a closed connection", err)
			}
		})
	}
}

func (n *node) toolsUser(t *testing.T, properties ...string) string {
	out, _ := servertest.Ottla(t, "delegation-tokens", "--create", "--max-life-time-period", "-1",
		"--bootstrap-server", n.addr, "--command-config", file(t, append(properties, "default.api.timeout.ms=10000", "request.timeout.ms=10000")...))
	return out
}

// serviceTicket returns a ticket of alice.
func serviceTicket(t *testing.T, r *realms, host string) kerberos.Ticket {
	conf, err := kerberos.LoadConfig()
	check(t, err)
	tgt, err := conf.ReadCache(r.dir+"cache", "alice")
	check(t, err)
	ticket, err := conf.ServiceTicket(t.Context(), tgt, "kafka", host)
	check(t, err)
	return ticket
}

// twinRequests returns the first messages of two clients of alice whose authenticators have the same time.
func twinRequests(t *testing.T, r *realms) (first, second []byte) {
	ticket := serviceTicket(t, r, serviceHost)
	token, err := spnego.NewKRB5TokenAPREQ(&client.Client{Credentials: ticket.Owner}, ticket.Ticket, ticket.Key, []int{gssapi.ContextFlagInteg}, nil)
	check(t, err)
	first, err = token.Marshal()
	check(t, err)
	check(t, token.APReq.DecryptAuthenticator(ticket.Key))
	twin := token.APReq.Authenticator
	twin.SeqNumber++
	token.APReq, err = messages.NewAPReq(ticket.Ticket, ticket.Key, twin)
	check(t, err)
	second, err = token.Marshal()
	check(t, err)
	return first, second
}

// presentTicket sends the first message of a Kerberos login on a new connection.
func presentTicket(t *testing.T, addr string, message []byte) error {
	conn, err := net.Dial("tcp", addr)
	check(t, err)
	defer conn.Close()
	check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	var body []byte
	for _, req := range []kmsg.Request{
		&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message},
	} {
		_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0))
		check(t, err)
		var size uint32
		if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
			return err
		}
		body = make([]byte, size)
		_, err = io.ReadFull(conn, body)
		check(t, err)
	}
	resp := kmsg.SASLAuthenticateResponse{Version: 1}
	check(t, resp.ReadFrom(body[4:]))
	if resp.ErrorCode != 0 {
		return errors.New(*resp.ErrorMessage)
	}
	return nil
}

// The nodes know each other by a short name and by an address. They log in again all the time, while
// the service's key changes.
func TestKeytabRotationUnderLoad(t *testing.T) {
	if !isolated(t) {
		return
	}
	const ticketLifetime = 6 * time.Second
	r := startRealms(t)
	r.configure(t, kdcAddress, fmt.Sprint("ticket_lifetime = ", ticketLifetime))
	login := r.login("service", "kafka/"+serviceHost+"@MAIN")
	controllers, brokers := servertest.NodesAt(t, []string{"kafka1:9093"}, []string{"kafka1:9101", serviceAddress + ":9102", serviceHost + ":9103"},
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"sasl.kerberos.service.name=kafka", "listener.name.plaintext.gssapi."+login, "listener.name.controller.gssapi."+login,
		"listener.name.plaintext.sasl.enabled.mechanisms=GSSAPI,SCRAM-SHA-256", "listener.name.plaintext.scram-sha-256."+scramModule+";",
		"connections.max.reauth.ms=3000")
	properties := file(t, kerberosClient, r.login("alice", "alice@MAIN"))
	servers := launchAll(t, append(controllers, brokers...), properties, 3, (*servertest.Cluster).Launch)
	asAlice := kgo.SASL(scram.Auth{User: "alice", Pass: secret}.AsSha256Mechanism())
	l := startLoad(t, brokers[0].Bootstrap, asAlice, kgo.RecordDeliveryTimeout(ticketLifetime), throughStops)
	outlastTickets := func() {
		for start := time.Now(); time.Since(start) < ticketLifetime+time.Second; {
			l.advance(10)
		}
	}
	shell(t, "cd "+r.dir+`
		kadmin.local -r MAIN ktadd -k next.keytab kafka/`+serviceHost+`
		printf 'rkt service.keytab\nrkt next.keytab\nwkt merged.keytab\n' | ktutil
		mv merged.keytab service.keytab`)
	outlastTickets()
	servers[3].Stop(t)
	brokers[2].Start(t)
	check(t, os.Rename(r.dir+"next.keytab", r.dir+"service.keytab"))
	outlastTickets()
	l.verify()
	eventually(t, "all replicas are in sync", func() error {
		if out := tool(t, "topics", "--bootstrap-server", brokers[0].Bootstrap, "--command-config", properties, "--describe", "--under-replicated-partitions"); out != "" {
			return errors.New(out)
		}
		return nil
	})
}
