package security

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// A transactional application runs on a secured cluster with the least ACLs, also after a restart.
func TestSecuredApplication(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.TLS(), ottlatest.User("alice", secret),
		ottlatest.Topic("app-in", 1), ottlatest.Topic("app-secret", 1),
		ottlatest.Allow("alice", "Read", ottlatest.OnTopic("app-*")), ottlatest.Allow("alice", "Write", ottlatest.OnTopic("app-*")),
		ottlatest.Deny("*", "Write", ottlatest.OnTopic("app-secret")),
		ottlatest.Allow("alice", "Read", ottlatest.OnGroup("*")), ottlatest.Allow("alice", "Write", ottlatest.OnTransactionalID("tx")))
	c.Node(1).Stop()
	c.Node(1).Start()
	ctx, trust, login := bounded(t), kgo.DialTLSConfig(c.TLSConfig()), kgo.SASL(alice.AsSha256Mechanism())
	producer := connect(t, c.Addrs()[0], trust, login, kgo.TransactionalID("tx"))
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "app-in"}).FirstErr())
	check(t, producer.EndTransaction(ctx, kgo.TryCommit))
	consumer := connect(t, c.Addrs()[0], trust, login, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("app-in"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if fetches := consumer.PollFetches(ctx); fetches.NumRecords() != 1 {
		t.Fatalf("read %d records: %v", fetches.NumRecords(), fetches.Err())
	}
	check(t, consumer.CommitUncommittedOffsets(ctx))
	if err := consumer.ProduceSync(ctx, &kgo.Record{Topic: "app-secret"}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a denied produce: %v", err)
	}
	for question, want := range map[string]string{
		"User:alice Describe --topic app-in":                                            "may DESCRIBE TOPIC \"app-in\".\nThis ACL decides: ALLOW",
		"User:alice Write --topic app-secret":                                           `This ACL decides: DENY "User:*" to WRITE TOPIC:LITERAL:"app-secret"`,
		"User:bob Read --group g":                                                       "No ACL allows it",
		"User:admin Alter --cluster --config " + c.Node(1).Dir() + "/server.properties": "is in super.users",
	} {
		contains(t, question, tool(t, append(strings.Fields("explain access "+question), "--bootstrap-server", c.Addrs()[0], "--command-config", c.ClientFile())...), want)
	}
}

func contains(t *testing.T, what, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Errorf("%s: want %q in\n%.1500s", what, part, text)
	}
}

// A fetch session stops delivering when its ACL is removed, and a regular expression matches only
// the topics that the member may describe.
func TestSessionsObeyACLs(t *testing.T) {
	t.Parallel()
	c := servertest.New(t, matrixSettings()...)
	c.Format(t)
	s := c.Start(t)
	w, one := newWorld(t, c.Bootstrap, c.Controller), commonVariants[0]
	join := w.request(protocol.KeyConsumerGroupHeartbeat, 1, variant{}).(*protocol.ConsumerGroupHeartbeatRequest)
	join.RebalanceTimeoutMs, join.SubscribedTopicRegex = 60_000, new(".-topic")
	if a := w.send("broker", "GRead_TRead", join, 1).(*protocol.ConsumerGroupHeartbeatResponse).Assignment; a == nil || len(a.TopicPartitions) != 1 {
		t.Errorf("the assignment is %+v, want only a-topic", a)
	}

	fetch := w.request(protocol.KeyFetch, 12, one).(*protocol.FetchRequest)
	fetch.SessionEpoch = 0
	fetch.SessionId = w.send("broker", "TRead", fetch, 12).(*protocol.FetchResponse).SessionId
	idle := idleSession(w)
	w.must(&protocol.DeleteAclsRequest{Filters: []protocol.DeleteAclsRequestDeleteAclsFilter{{
		ResourceTypeFilter: acl.ResourceAny, PatternTypeFilter: acl.PatternAny, PrincipalFilter: new("User:TRead"),
		Operation: acl.OperationAny, PermissionType: acl.PermissionAny,
	}}}, 3)
	w.ensureTopic("later") // the broker has seen the removal too
	if r := w.send("broker", "TRead", idle, 12).(*protocol.FetchResponse).Responses; len(r) != 1 || r[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		t.Errorf("the idle session got %+v, want TOPIC_AUTHORIZATION_FAILED", r)
	}
	w.must(w.request(protocol.KeyProduce, 9, one), 9)
	fetch.SessionEpoch, fetch.Topics = 1, nil
	if p := w.send("broker", "TRead", fetch, 12).(*protocol.FetchResponse).Responses[0].Partitions[0]; p.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(p.Records) > 0 {
		t.Errorf("the session delivered %+v", p)
	}
	s.WaitFor(t, "INFO Denied operation (principal=User:TRead, operation=READ, resource=TOPIC:a-topic")
}

// idleSession reads a partition to its end, and returns the session's next request.
func idleSession(w *world) *protocol.FetchRequest {
	fetch := w.request(protocol.KeyFetch, 12, commonVariants[0]).(*protocol.FetchRequest)
	fetch.SessionEpoch = 0
	first := w.send("broker", "TRead", fetch, 12).(*protocol.FetchResponse)
	fetch.SessionId, fetch.SessionEpoch = first.SessionId, 1
	fetch.Topics[0].Partitions[0].FetchOffset = first.Responses[0].Partitions[0].HighWatermark
	w.send("broker", "TRead", fetch, 12)
	fetch.SessionEpoch, fetch.Topics = 2, nil
	return fetch
}

// A controller without a quorum does not know the ACLs, so "no ACL found" must not let anyone in.
func TestOnlySuperUsersBeforeACLsLoad(t *testing.T) {
	t.Parallel()
	controllers, _ := servertest.Nodes(t, 3, 0, append(matrixSettings(), "allow.everyone.if.no.acl.found=true")...)
	served := func(user string) error {
		c := dialRaw(t, controllers[0].Bootstrap)
		if c.login(user); c.ask(&kmsg.DescribeConfigsRequest{}) == nil {
			return fmt.Errorf("%s is not served", user)
		}
		return nil
	}
	controllers[0].Format(t)
	controllers[0].Start(t)
	if check(t, served("admin")); served("nobody") == nil {
		t.Error("an ordinary user is served")
	}
	controllers[1].Format(t)
	controllers[1].Start(t)
	eventually(t, "with a quorum", func() error { return served("nobody") })
}

func TestSecureDevelopmentCluster(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), servertest.Binary(t), "cluster", "--secure", "--port", "0", "--data", t.TempDir())
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	var client, servers string
	for lines := bufio.NewScanner(out); servers == "" && lines.Scan(); {
		if _, path, ok := strings.Cut(lines.Text(), "--command-config "); ok {
			client = path
		}
		_, servers, _ = strings.Cut(lines.Text(), "Clients connect to ")
	}
	if servers == "" {
		t.Fatal("the cluster did not start")
	}
	tool(t, "acls", "--list", "--bootstrap-server", servers, "--command-config", client)
	tool(t, "topics", "--create", "--topic", "t", "--bootstrap-server", servers, "--command-config", client)
}
