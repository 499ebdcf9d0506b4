package cli

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// withApplicationsListener configures three nodes that also have the listener APPS, with a login for the user shop. It
// returns that listener's addresses.
func withApplicationsListener(t *testing.T, settings ...string) (nodes []*servertest.Cluster, addresses []string) {
	nodes = servertest.Combined(t, 3, append(settings, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,APPS:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0",
		`listener.name.apps.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="new";`)...)
	for i, port := range servertest.FreePorts(t, len(nodes)) {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", port))
		advertise(t, nodes[i], addresses[i], addresses[i])
	}
	return nodes, addresses
}

func advertise(t *testing.T, n *servertest.Cluster, bound, advertised string) {
	others := "listeners=PLAINTEXT://" + n.Bootstrap + ",CONTROLLER://" + n.Controller + ",APPS://"
	n.Set(t, others+bound, "advertised."+others+advertised)
}

func launchAll(t *testing.T, nodes []*servertest.Cluster) (servers []*servertest.Server, at string) {
	for _, n := range nodes {
		servers = append(servers, launchNode(t, n, "-t one"+initialControllers(nodes)))
	}
	at = " -b " + nodes[0].Bootstrap
	awaitResult(t, "health --wait 1m"+at, 0, `3 of 3 brokers serving`)
	return servers, at
}

// applications runs clients until the test ends.
type applications struct {
	t       *testing.T
	seed    string
	running sync.WaitGroup
}

func runApplications(t *testing.T, seed string) *applications {
	a := &applications{t: t, seed: seed}
	t.Cleanup(a.running.Wait)
	return a
}

func (a *applications) client(id string, opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(a.seed), kgo.ClientID(id), kgo.RecordPartitioner(kgo.ManualPartitioner())}, opts...)...)
	needs(a.t, err)
	a.t.Cleanup(c.Close)
	return c
}

// repeat runs a step of an application a few times a second.
func (a *applications) repeat(step func(ctx context.Context)) {
	ctx := a.t.Context()
	a.running.Go(func() {
		for admin.Sleep(ctx, 300*time.Millisecond) == nil {
			step(ctx)
		}
	})
}

// write keeps writing to each of a topic's first partitions.
func (a *applications) write(c *kgo.Client, topic string, partitions int32, value []byte) {
	a.repeat(func(ctx context.Context) {
		for p := range partitions {
			c.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: p, Value: value})
		}
	})
}

// consume commits the records that it can process.
func (a *applications) consume(group, topic string, canProcess func(*kgo.Record) bool, opts ...kgo.Opt) {
	c := a.client(group, append(opts, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
	a.repeat(func(ctx context.Context) {
		for _, r := range c.PollFetches(ctx).Records() {
			if canProcess(r) {
				_ = c.CommitRecords(ctx, r) // a later record makes up for a failure
			}
		}
	})
}

func all(*kgo.Record) bool { return true }

// join makes a classic group of one member, and returns the member's id.
func join(ctx context.Context, c *kgo.Client, group string, maxPoll time.Duration, assignment []byte) (memberID string) {
	req := &kmsg.JoinGroupRequest{
		Group: group, SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: int32(maxPoll.Milliseconds()), ProtocolType: "test",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "test"}},
	}
	resp, err := req.RequestWith(ctx, c)
	if err == nil && resp.ErrorCode == kerr.MemberIDRequired.Code {
		req.MemberID = resp.MemberID
		resp, err = req.RequestWith(ctx, c)
	}
	if err != nil {
		return ""
	}
	_, _ = c.Request(ctx, &kmsg.SyncGroupRequest{
		Group: group, Generation: resp.Generation, MemberID: resp.MemberID, ProtocolType: resp.ProtocolType, Protocol: resp.Protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: resp.MemberID, MemberAssignment: assignment}},
	})
	return resp.MemberID
}

func leave(ctx context.Context, c *kgo.Client, group, memberID string) {
	_, _ = c.Request(ctx, &kmsg.LeaveGroupRequest{Group: group, MemberID: memberID, Members: []kmsg.LeaveGroupRequestMember{{MemberID: memberID}}})
}

func TestHealthNamesFailingApplications(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	nodes, secured := withApplicationsListener(t, "auto.create.topics.enable=false")
	_, at := launchAll(t, nodes)
	for _, topic := range []string{"orders --partitions 2", "payments", "small --config max.message.bytes=500", "quiet"} {
		requireResult(t, "topics --create --topic "+topic+at, 0, "Created")
	}
	a := runApplications(t, nodes[0].Bootstrap)

	// One group keeps up, one is slow, and one has read all but a transaction's marker.
	a.write(a.client("writer"), "orders", 2, []byte("v"))
	a.consume("fine", "orders", all)
	a.consume("slow", "orders", func(r *kgo.Record) bool { return admin.Sleep(t.Context(), 2*time.Second) == nil })
	once := a.client("once", kgo.TransactionalID("once"))
	needs(t, once.BeginTransaction())
	needs(t, once.ProduceSync(t.Context(), &kgo.Record{Topic: "quiet"}).FirstErr())
	needs(t, once.EndTransaction(t.Context(), kgo.TryCommit))
	var isPaused atomic.Bool
	a.consume("idle", "quiet", func(*kgo.Record) bool { return !isPaused.Load() }, kgo.RebalanceTimeout(10*time.Second))
	a.repeat(func(context.Context) { // a TCP health check
		if conn, err := net.Dial("tcp", secured[0]); err == nil {
			conn.Close()
		}
	})

	oldPassword := a.client("till", kgo.SeedBrokers(secured...), kgo.SASL(plain.Auth{User: "shop", Pass: "old-secret"}.AsMechanism()))
	a.repeat(func(ctx context.Context) { _ = oldPassword.Ping(ctx) })
	uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression())
	a.write(a.client("bulky", uncompressed), "small", 1, make([]byte, 1000))
	a.client("stray", uncompressed).ProduceSync(t.Context(), &kgo.Record{Topic: "small", Value: make([]byte, 1000)})
	a.repeat(func(ctx context.Context) { // it asks rarely, and over a new connection each time
		typo := a.client("typo")
		_, _ = typo.SeedBrokers()[0].Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("odrers")}}})
		_ = admin.Sleep(ctx, 9*time.Second)
	})
	sluggish, huge := a.client("sluggish"), a.client("huge")
	a.repeat(func(ctx context.Context) {
		id := join(ctx, sluggish, "sluggish", time.Second, nil)
		_ = admin.Sleep(ctx, 2*time.Second)
		leave(ctx, sluggish, "sluggish", id)
	})
	a.repeat(func(ctx context.Context) {
		leave(ctx, huge, "huge", join(ctx, huge, "huge", time.Minute, bytes.Repeat([]byte("x"), 1_500_000)))
	})
	a.consume("poisoned", "orders", func(r *kgo.Record) bool { return r.Offset < 5 })
	a.consume("uneven", "orders", func(r *kgo.Record) bool { return r.Partition == 0 || r.Offset < 5 })
	a.consume("replay", "orders", func(r *kgo.Record) bool { // partition 1 waits for its turn
		return r.Offset == 0 || (r.Partition == 0 && admin.Sleep(t.Context(), 2*time.Second) == nil)
	})
	needs(t, a.client("payer").ProduceSync(t.Context(), &kgo.Record{Topic: "payments"}).FirstErr())
	a.consume("blocked", "payments", all, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	open := a.client("open", kgo.TransactionalID("forgetful"), kgo.TransactionTimeout(10*time.Minute))
	needs(t, open.BeginTransaction())
	needs(t, open.ProduceSync(t.Context(), &kgo.Record{Topic: "payments"}).FirstErr())

	poll.Until(t, 3*time.Minute, "the groups that are behind", func() bool {
		_, out, _ := typed(t, "ottla health"+at)
		return strings.Contains(out, `Group "poisoned"`) && strings.Contains(out, `  "blocked"`) && strings.Contains(out, `  "slow"`)
	})
	// An old timestamp does not make an idle group late. That group has not committed this record when health looks.
	isPaused.Store(true)
	needs(t, a.client("late").ProduceSync(t.Context(), &kgo.Record{Topic: "quiet", Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
	const rest = `[^\n]*\n(  [^\n]*\n)*?  [^\n]*` // of a line, and some lines of the same finding
	out := awaitResult(t, "health"+at, 0, `^Healthy; 4 clients are being refused, and 2 groups are stuck, and 1 group is rebalancing again and again: controller`)
	for _, finding := range []string{
		`FAILING: Client "till" is being refused: its login fails` + rest + `times, first 1m` + rest + `as user "shop" from 127.0.0.1 to listener APPS` + rest + `wrong password`,
		`NOTE: Client "bulky" is being refused: MESSAGE_TOO_LARGE for topic "small"` + rest + `500.*NOTE: Client "stray" was refused earlier` + rest + `once`,
		`NOTE: Client "typo" is being refused: UNKNOWN_TOPIC_OR_PARTITION for topic "odrers"`,
		`NOTE: Group "sluggish" keeps rebalancing` + rest + `rebalances in the last` + rest + `client "sluggish" at 127.0.0.1 has left` + rest + `max.poll.interval.ms`,
		`FAILING: Client "huge" is being refused: UNKNOWN_SERVER_ERROR for group "huge"` + rest + `150\d{4} bytes.*1048588` + rest + `max.message.bytes of the topic __consumer_offsets`,
		`NOTE: Group "poisoned" is stuck at offset 5 of orders-\d` + rest + `has been 5 for 1m` + rest + `of client "poisoned" at 127.0.0.1, which has moved none` + rest +
			`ottla consumer-groups --reset-offsets --group poisoned --topic orders:\d --to-offset 6 --execute --force --bootstrap-server 127.0.0.1:\d+`,
		`STATE\n(  "uneven"[^\n]*\n)?  "poisoned" +1 +\d+ +orders-\d +1m +1m +stuck\n`,
		`NOTE: Group "uneven" is stuck at offset 5 of orders-1` + rest + `which moves its offsets in other partitions`,
		`\n  "replay" +1 +\d+ +orders-1 +1m +1m +reads only other partitions\n`,
		`\n  "slow" +1 +\d+ +orders-\d +\w+ +1m\n`,
		`\n  "blocked" +1 +\d+ +payments-0 +1m +1m +waits for the transaction of "forgetful", which began 1m\d*s? ago and times out in 8m`,
	} {
		awaitResult(t, "health"+at, 0, finding)
	}
	for _, text := range []string{"old-secret", `"fine"`, `"idle"`, `"writer"`, "Not checked", "--shift-by", "forceTerminate"} {
		if strings.Contains(out, text) {
			t.Errorf("the report has %s", text)
		}
	}
	awaitResult(t, "health --json"+at, 0, `"status": "healthy".*"severity": "failing".*"claimedUser": "shop".*"ageMs": \d{5}.*"failingApplications": 2,\s*"refusedClients": 4,\s*"groupsBehind": 5`)
	awaitResult(t, "explain group sluggish"+at, 0, `History: \d+ rebalances in the last`)

	requireResult(t, "configs --alter --topic __consumer_offsets --add-config max.message.bytes=3000000"+at, 0, "")
	requireResult(t, "transactions"+at+" forceTerminateTransaction --transactionalId forgetful", 0, "")
	requireResult(t, "topics --create --topic odrers"+at, 0, "Created")
	if out := awaitResult(t, "health"+at, 0, `NOTE: Client "huge" was refused earlier`); strings.Contains(out, `"blocked"`) || strings.Contains(out, `"typo"`) {
		t.Errorf("the advice has not helped:\n%s", out)
	}
}

func TestHealthNamesCrashesAndNoRollingRestart(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	nodes, _ := withApplicationsListener(t, "default.replication.factor=3")
	servers, at := launchAll(t, nodes)
	requireResult(t, "topics --create --topic orders --partitions 6"+at, 0, "Created")
	a := runApplications(t, nodes[0].Bootstrap)
	a.write(a.client("writer"), "orders", 6, []byte("v"))
	a.consume("reader", "orders", all)
	for i, n := range nodes {
		servers[i].Stop(t)
		servers[i] = launchNode(t, n, "")
		out := awaitResult(t, "health --wait 1m"+at, 0, `3 of 3 brokers serving`)
		if !strings.HasPrefix(out, "Healthy:") || strings.Contains(out, "refused") || strings.Contains(out, "clean shutdown") {
			t.Errorf("a rolling restart leaves something to report:\n%s", out)
		}
	}
	for _, want := range []string{`^Healthy.*NOTE: Broker 3 has restarted without`, `^Healthy; broker 3 has crashed 2 times.*RISK: Broker 3`} {
		servers[2].Kill()
		servers[2] = launchNode(t, nodes[2], "")
		awaitResult(t, "health"+at, 0, want)
	}
}

func TestHealthTriesOtherPaths(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	nodes, secured := withApplicationsListener(t)
	advertise(t, nodes[1], secured[1], fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0]))
	nodes[2].Set(t, "listener.name.apps.max.connections=40")
	servers, at := launchAll(t, nodes)
	awaitResult(t, "health"+at, 0, `^Healthy; some clients cannot reach a broker.*FAILING: Broker 2's address for the listener APPS takes no connection`)
	// One run must do, also if the other listener is slower than the tool's own.
	slow := admin.WithDialer(t.Context(), func(ctx context.Context, network, address string) (net.Conn, error) {
		if slices.Contains(secured, address) && admin.Sleep(ctx, 200*time.Millisecond) != nil {
			return nil, ctx.Err()
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	})
	var out strings.Builder
	run(slow, strings.Fields("ottla health --timeout 1m"+at), strings.NewReader(""), &out, &out)
	if text := out.String(); strings.Count(text, "FAILING") != 1 || !strings.Contains(text, "FAILING: Broker 2's") || strings.Contains(text, "Not checked") {
		t.Errorf("with a slow listener, the report is:\n%s", text)
	}
	if log := servers[0].Log(); strings.Contains(log, "Closing connection") {
		t.Errorf("the probe of a listener looks like a failed client:\n%s", log)
	}

	a := runApplications(t, secured[2])
	for i := range 45 {
		c := a.client(fmt.Sprint("leaky-", i), kgo.SASL(plain.Auth{User: "shop", Pass: "new"}.AsMechanism()))
		a.repeat(func(ctx context.Context) { _, _ = c.SeedBrokers()[0].Request(ctx, admin.NewAPIVersionsRequest()) })
	}
	awaitResult(t, "health"+at, 1, `OUTAGE: Node 3: New connections wait.*listener.name.apps.max.connections \(40\).*client "leaky-\*" of User:shop at 127.0.0.1 holds \d\d connections`)
}

func TestHealthAsksASilentBrokersOtherPorts(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	nodes := servertest.Combined(t, 3)
	nodes[2].Set(t, "max.connections=20")
	_, at := launchAll(t, nodes)
	for range 30 {
		conn, err := net.Dial("tcp", nodes[2].Bootstrap)
		needs(t, err)
		t.Cleanup(func() { conn.Close() })
	}
	out := awaitResult(t, "health --timeout 2s"+at, 1, `^[^\n]*\n\nOUTAGE: Node 3: New connections wait.*max.connections \(20\).*a client at 127.0.0.1 holds \d\d connections`)
	if strings.Contains(out, "firewall") {
		t.Errorf("the report guesses although it knows the cause:\n%s", out)
	}
}
