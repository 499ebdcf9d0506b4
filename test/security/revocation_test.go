package security

import (
	"encoding/base64"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// session is a client that has logged in, and cannot replace its connection unnoticed.
type session struct {
	t      *testing.T
	seed   *kgo.Broker
	opened atomic.Int32
}

func (s *session) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	s.opened.Add(1)
}

func (n *node) session(t *testing.T, opts ...kgo.Opt) *session {
	t.Helper()
	s := &session{t: t}
	s.seed = connect(t, n.addr, append(opts, kgo.WithHooks(s))...).SeedBrokers()[0]
	check(t, s.use())
	return s
}

// use fails unless the session's first connection serves a request.
func (s *session) use() error {
	_, err := s.seed.Request(bounded(s.t), &kmsg.MetadataRequest{})
	if err == nil && s.opened.Load() > 1 {
		return errors.New("the client had to connect again")
	}
	return err
}

func (s *session) expectEnd(what string) {
	s.t.Helper()
	eventually(s.t, what, func() error { return refused(s.use()) })
}

func TestDeletedCredentialClosesItsConnections(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	admin := kadm.NewClient(connect(t, n.addr, plainLogin("bob", secret)))
	tokenSession := func() (*session, []byte) {
		token, err := admin.CreateDelegationToken(bounded(t), kadm.CreateDelegationToken{})
		check(t, err)
		auth := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
		eventually(t, "the token is known", func() error { return n.admits(t, kgo.SASL(auth.AsSha256Mechanism())) })
		return n.session(t, kgo.SASL(auth.AsSha256Mechanism())), token.HMAC
	}
	expired, expiredHMAC := tokenSession()
	shortened, shortenedHMAC := tokenSession()
	renewed, renewedHMAC := tokenSession()
	deleted, changed := n.session(t, kgo.SASL(alice.AsSha256Mechanism())), n.session(t, kgo.SASL(alice.AsSha512Mechanism()))

	alter := []string{"configs", "--bootstrap-server", n.Bootstrap, "--alter", "--user", "alice"}
	tool(t, append(alter, "--add-config", "SCRAM-SHA-512=[password=new]")...)
	_, err := admin.RenewDelegationToken(bounded(t), renewedHMAC, 48*time.Hour)
	check(t, err)
	_, err = admin.ExpireDelegationToken(bounded(t), expiredHMAC, -time.Second)
	check(t, err)
	expired.expectEnd("the expired token's connection closes")
	_, err = admin.ExpireDelegationToken(bounded(t), shortenedHMAC, time.Hour)
	check(t, err)
	shortened.expectEnd("the session that would outlast its token closes")
	check(t, deleted.use())
	tool(t, append(alter, "--delete-config", "SCRAM-SHA-256")...)
	deleted.expectEnd("the deleted user's connection closes")
	n.WaitFor(t, "access revoked")
	check(t, changed.use())
	check(t, renewed.use())
}

// loginWithSCRAM also renews a session.
func (c rawClient) loginWithSCRAM(t *testing.T, user string) {
	t.Helper()
	c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-256"})
	exchange, message, err := scram.Auth{User: user, Pass: secret}.AsSha256Mechanism().Authenticate(t.Context(), "")
	for isDone := false; !isDone && err == nil; {
		resp, ok := c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}).(*kmsg.SASLAuthenticateResponse)
		if !ok {
			t.Fatalf("the node has closed the connection of %s", user)
		}
		isDone, message, err = exchange.Challenge(resp.SASLAuthBytes)
	}
	check(t, err)
}

// Each user has connections that have logged in once, twice, and that have closed. One request then deletes several users.
func TestExactlyTheConnectionsOfDeletedUsersClose(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings, "connections.max.reauth.ms=3600000")
	users := []string{"ann", "ben", "cy", "di", "ed"}
	open := map[string][]rawClient{}
	for _, user := range users {
		tool(t, "configs", "-b", n.Bootstrap, "--alter", "--user", user, "--add-config", "SCRAM-SHA-256=[password="+secret+"]")
		eventually(t, "the user is known", func() error { return n.admits(t, kgo.SASL(scram.Auth{User: user, Pass: secret}.AsSha256Mechanism())) })
		once := dialRaw(t, n.addr)
		twice := dialRaw(t, n.addr)
		closed := dialRaw(t, n.addr)
		for _, c := range []rawClient{once, twice, closed, twice} {
			c.loginWithSCRAM(t, user)
		}
		check(t, closed.Conn.(*net.TCPConn).CloseWrite())
		_, err := io.Copy(io.Discard, closed)
		check(t, err)
		open[user] = []rawClient{once, twice}
	}
	admin := connect(t, n.addr, plainLogin("bob", secret))
	for _, deleted := range [][]string{users[1:4], users[:1]} {
		_, err := deletion(deleted...).RequestWith(bounded(t), admin)
		check(t, err)
		for _, user := range deleted {
			for i, c := range open[user] {
				if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
					t.Fatalf("%s is deleted, but its connection with %d logins is open: %v", user, i+1, err)
				}
			}
			delete(open, user)
		}
		for user, conns := range open {
			for _, c := range conns {
				if c.ask(&kmsg.MetadataRequest{}) == nil {
					t.Fatalf("the deletion of %v has closed a connection of %s", deleted, user)
				}
			}
		}
	}
}

func TestLeakedPasswordEndsAllLoginsOfItsUser(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	tokenSession := func(login kgo.Opt) *session {
		token, err := n.token(t, login)
		check(t, err)
		auth := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
		eventually(t, "the token is known", func() error { return n.admits(t, kgo.SASL(auth.AsSha256Mechanism())) })
		return n.session(t, kgo.SASL(auth.AsSha256Mechanism()))
	}
	short, long := kgo.SASL(alice.AsSha256Mechanism()), kgo.SASL(alice.AsSha512Mechanism())
	thief := []*session{n.session(t, short), n.session(t, long), tokenSession(long)}
	other := tokenSession(plainLogin("bob", secret))

	_, rest, _ := strings.Cut(tool(t, "users", "add", "alice", "--leaked", "-b", n.Bootstrap), `password="`)
	for _, s := range thief {
		s.expectEnd("the thief's connection closes")
	}
	check(t, refused(n.admits(t, short)))
	check(t, refused(n.admits(t, long)))
	check(t, other.use())

	password, _, _ := strings.Cut(rest, `"`)
	owner := n.session(t, kgo.SASL(scram.Auth{User: "alice", Pass: password}.AsSha512Mechanism()))
	tool(t, "configs", "-b", n.Bootstrap, "--alter", "--user", "alice", "--add-config", "SCRAM-SHA-512=[password="+secret+"]")
	eventually(t, "the plain change is known", func() error { return n.admits(t, long) })
	check(t, owner.use())
}

// The removed user sends nothing more, as a consumer does that waits in a long Fetch.
func TestUserRemovedFromAnAddedListenerIsDisconnected(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	added, listeners := n.extra(t, "ADDED", "SASL_PLAINTEXT", "SASL_PLAINTEXT")
	const users = "listener.name.added.plain." + plainModule
	tool(t, n.alterArgs(t, listeners, "listener.name.added.sasl.enabled.mechanisms=PLAIN", users+` user_alice="`+secret+`" user_bob="`+secret+`";`)...)
	eventually(t, "the listener opens", func() error { return added.admits(t, plainLogin("bob", secret)) })
	removed, stays := dialRaw(t, added.addr), added.session(t, plainLogin("bob", secret))
	if r := removed.login("alice"); r.ErrorCode != 0 {
		t.Fatalf("the login fails: %+v", r)
	}
	tool(t, n.alterArgs(t, users+` user_bob="changed";`)...)
	if _, err := removed.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the removed user's connection: %v, want its end", err)
	}
	check(t, stays.use())
}

func TestRemovedAuthorityClosesItsConnections(t *testing.T) {
	t.Parallel()
	own := newPKI(t)
	first, second := newPKI(t), newPKI(t)
	n := start(t, "SSL", own.settings(own.issue("node", time.Hour)), "ssl.client.auth=required",
		clients+"ssl.truststore.location="+file(t, string(own.authority.PEM), string(first.authority.PEM), string(second.authority.PEM)))
	signedBy := func(p *pki) *session { return n.session(t, kgo.DialTLSConfig(own.config(p.issue("alice", time.Hour)))) }
	stays := signedBy(own)
	bySetting, byFile := signedBy(first), signedBy(second)

	fewer := file(t, string(own.authority.PEM), string(second.authority.PEM))
	tool(t, n.alterArgs(t, clients+"ssl.truststore.location="+fewer)...)
	bySetting.expectEnd("the connection closes after a change of the setting")
	check(t, byFile.use())
	check(t, os.Rename(file(t, string(own.authority.PEM)), fewer))
	byFile.expectEnd("the connection closes after a change of the file")
	check(t, stays.use())
}

func deletion(users ...string) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, user := range users {
		req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: user, Mechanism: int8(kadm.ScramSha256)})
	}
	return req
}

func TestClientThatRevokesItsOwnLoginGetsTheResponse(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	login := kgo.SASL(alice.AsSha256Mechanism())
	own, other := n.session(t, login), n.session(t, login)
	resp, err := deletion("alice").RequestWith(bounded(t), own.seed)
	check(t, err)
	check(t, kerr.ErrorForCode(resp.Results[0].ErrorCode))
	own.expectEnd("the connection closes after the response")
	other.expectEnd("the user's other connection closes")

	// A client that has logged in with a token may not expire it, so it keeps its connection.
	token, err := n.token(t, plainLogin("bob", secret))
	check(t, err)
	auth := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	eventually(t, "the token is known", func() error { return n.admits(t, kgo.SASL(auth.AsSha256Mechanism())) })
	holder := n.session(t, kgo.SASL(auth.AsSha256Mechanism()))
	expired, err := (&kmsg.ExpireDelegationTokenRequest{HMAC: token.HMAC, ExpiryPeriodMillis: -1}).RequestWith(bounded(t), holder.seed)
	check(t, err)
	if expired.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code {
		t.Errorf("expiring the own token: error %d, want DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", expired.ErrorCode)
	}
	check(t, holder.use())
}

func TestUserThatRemovesItselfFromAListenerGetsTheResponse(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	added, listeners := n.extra(t, "ADDED", "SASL_PLAINTEXT", "SASL_PLAINTEXT")
	const key, module = "listener.name.added.plain.sasl.jaas.config", kafkaClass + "plain.PlainLoginModule required"
	tool(t, n.alterArgs(t, listeners, "listener.name.added.sasl.enabled.mechanisms=PLAIN", key+"="+module+` user_bob="`+secret+`";`)...)
	eventually(t, "the listener opens", func() error { return added.admits(t, plainLogin("bob", secret)) })
	own := added.session(t, plainLogin("bob", secret))
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: new(module + ` user_carol="other";`)}},
	}}}
	resp, err := req.RequestWith(bounded(t), own.seed)
	check(t, err)
	check(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	own.expectEnd("the connection closes after the response")
}

// Kafka's tool asks for the tokens of no owner, so a user cannot find the token to revoke.
func TestDescribingTokensWithoutAnOwnerShowsThem(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	token, err := n.token(t, plainLogin("bob", secret))
	check(t, err)
	login := file(t, saslPlaintext, "sasl.mechanism=PLAIN", plainModule+` username="bob" password="`+secret+`";`)
	eventually(t, "the tool shows the token", func() error {
		if out := tool(t, "delegation-tokens", "--describe", "-b", n.addr, "--command-config", login); !strings.Contains(out, token.TokenID) {
			return errors.New(out)
		}
		return nil
	})
}
