package rebalance

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestGrowShrinkAndChangeTheFactor(t *testing.T) {
	f := newFixture(t, 3)
	f.create("orders", 64, slices.Repeat([][]int32{{1, 2}}, 6)...)
	f.create("__consumer_offsets", 0, []int32{2, 1}, []int32{2, 1}, []int32{2, 1})
	f.setBroker(1, balance.LeaderRate, "123456789")
	f.setBroker(2, balance.FollowerRate, "234567890")
	f.setTopic("orders", balance.LeaderReplicas, "0:1,5:2,7:7")
	f.setTopic("orders", balance.FollowerReplicas, "*")
	before, file := f.settings(), filepath.Join(t.TempDir(), "plan.json")

	f.run("--verbose --write-json "+file, 0, "9 -> 6", "0 -> 3", "to even out disk use", "orders-", "Nothing was changed")
	f.expectReplicas("orders", "[[1 2] [1 2] [1 2] [1 2] [1 2] [1 2]]")
	var written struct {
		Partitions []struct {
			Topic     string
			Partition int
			Replicas  []int32
		}
	}
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, json.Unmarshal(text, &written))
	info, err := os.Stat(file)
	must(t, err)
	if info.Mode().Perm()&0o007 != 0 {
		t.Errorf("other accounts may read the plan: %v", info.Mode())
	}

	f.run("--execute --batch-size 4", 0, "Broker 1 keeps its own throttle", "Broker 2 keeps its own throttle",
		"Done: changed")
	f.expectSettings(before)
	replicas := f.replicas()
	for _, p := range written.Partitions {
		if got := replicas[p.Topic][p.Partition]; !slices.Equal(got, p.Replicas) {
			t.Errorf("%s-%d is on %v, but the file has %v", p.Topic, p.Partition, got, p.Replicas)
		}
	}
	f.run("--execute", 0, "There is nothing to move")

	f.run("--topic orders --replication-factor 3 --execute --throttle 77000000", 0, "6 partitions",
		"to change the replication factor")
	f.expectSettings(before)
	f.setTopic("orders", "min.insync.replicas", "2")
	unchanged := fmt.Sprint(f.replicas())
	for args, cause := range map[string]string{
		"--remove-brokers 9":   "broker 9 is unknown",
		"--remove-brokers 101": "broker 101 is unknown",
		"--remove-brokers 3": "too few brokers can take a replica; " +
			"the replication factor is 3, with 2 brokers",
		"--remove-brokers 1,2 --remove-brokers 3":                           "too few brokers",
		"--topic orders --replication-factor 4":                             "too few brokers",
		"--topic orders --replication-factor 2000000000":                    "too few brokers",
		"--topic orders --replication-factor 1":                             "below min.insync.replicas, which is 2",
		"--topic orders,order.* --replication-factor 2":                     "the cluster has no topic order.*",
		"--topic __consumer_offsets --replication-factor 3 --throttle 0":    "--throttle must be",
		"--write-json " + file + "/x --topic orders --replication-factor 2": "write the plan",
	} {
		f.run("--execute "+args, 1, cause)
	}
	if f.expectSettings(before); fmt.Sprint(f.replicas()) != unchanged {
		t.Fatal("bad input has moved replicas")
	}

	f.run("--remove-brokers 3 --topic orders --replication-factor 2 --execute --throttle -1", 0,
		"Broker 3 holds no replicas, and stays cordoned")
	for topic, partitions := range f.replicas() {
		if slices.ContainsFunc(partitions, func(ids []int32) bool { return len(ids) != 2 || slices.Contains(ids, 3) }) {
			t.Errorf("%s is on %v", topic, partitions)
		}
	}
	f.expectSettings(strings.Replace(before, "\norders", "\n3 cordoned.log.dirs=*\norders", 1))
	f.run("", 0, "Broker 3 is cordoned", "There is nothing to move")
}

func TestALaterBrokerWithTheIDOfARemovedOneGetsReplicas(t *testing.T) {
	f := newFixture(t, 3)
	f.create("orders", 0, []int32{1, 3})
	f.setBroker(2, cordonKey, "*")
	f.setBroker(3, cordonKey, "*")
	removed := f.Brokers()[2]
	removed.Stop()
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = removed.ID()
	resp, err := req.RequestWith(t.Context(), f.client.Broker(1))
	must(t, err)
	must(t, kerr.ErrorForCode(resp.ErrorCode))
	removed.Start()
	f.expectSettings("2 cordoned.log.dirs=*")
	f.create("later", 0, []int32{3})
}

func TestBadFlags(t *testing.T) {
	for args, problem := range map[string]string{
		"--remove-brokers 1,x": `"x" is not a broker id`, "--remove-brokers=": `"" is not a broker id`,
		"--topic a": "go together", "--replication-factor 2": "go together", "--topic a --replication-factor 0": "at least 1",
		"--topic= --replication-factor 1": "empty name", "--cancel --execute": "cannot be combined", "--batch-size " +
			"0": "at least 1",
		"--tolerance NaN": "--tolerance must", "--max-disk-use 101": "--max-disk-use must", "--stall-timeout 0s": "positive",
	} {
		var out strings.Builder
		s := &command.Streams{Out: &out, Err: &out}
		cmd := New(s)
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		command.Prepare(s, cmd)
		cmd.SetArgs(append(strings.Fields(args), "--bootstrap-server", "no-port")) // never dialled
		if code := command.Report(s, cmd, cmd.ExecuteContext(t.Context())); code != 1 ||
			!strings.Contains(out.String(), problem) {
			t.Errorf("%s: exit code %d, %s", args, code, &out)
		}
	}
}

// stuck empties broker 2 at a rate at which that never ends.
const stuck = "--remove-brokers 2 --execute --throttle 1"

func TestInterruptCancelAndResume(t *testing.T) {
	thorough.Only(t)
	f := newFixture(t, 3)
	f.create("a", 400, []int32{1, 2}, []int32{2, 1})
	f.setBroker(1, balance.LeaderRate, "123456789")
	f.setTopic("a", balance.LeaderReplicas, "0:1")
	before := f.settings()
	f.run("--cancel", 0, "No rebalance is under way")

	p := f.launch(stuck)
	f.awaitMoving(1)
	p.interrupt()
	p.expect(1, "was interrupted", "throttles are as before")
	f.expectSettings(before)
	f.expectReplicas("a", "[[1 2] [2 1]]")

	f.run(stuck+" --stall-timeout 400ms", 1, "have made no progress", "throttles are as before")
	f.expectSettings(before)

	p = f.launch(stuck)
	f.awaitMoving(1)
	f.run("", 0, "To resume it: ottla rebalance --remove-brokers 2 --execute --throttle=1", "leaves alone 1 partition")
	f.run("--execute", 1, "another rebalance is running")
	f.run("--cancel", 0, "The rebalance is cancelled")
	p.expect(1, "has taken this run over")
	f.expectSettings(before)
	f.expectReplicas("a", "[[1 2] [2 1]]")

	// The first run changes nothing once it is taken over, so the second finds what a kill leaves.
	p = f.launch(stuck)
	f.awaitMoving(1)
	f.setBroker(3, balance.LeaderRate, "5000000")
	second := f.launch("--remove-brokers 2 --execute")
	p.expect(1, "has taken this run over")
	second.expect(0, "Resuming", "Broker 3 keeps its leader.replication.throttled.rate", "Broker 2 holds no replicas",
		"Done: changed 2 partitions")
	f.expectSettings(strings.Replace(before, "\na ", "\n2 cordoned.log.dirs=*\n3 "+balance.LeaderRate+"=5000000\na ", 1))
}

func TestACancelledMoveKeepsItsPreferredLeader(t *testing.T) {
	f := newFixture(t, 3)
	f.create("a", 400, []int32{2, 1})
	r := &run{Streams: &command.Streams{Out: t.Output(), Err: t.Output()}, connection: f.inspect()}
	r.options, r.touched = options{throttle: 1}, map[brokerKey]bool{}
	must(t, r.claim(t.Context(), storedJournal{}))
	r.journal.Batch = []flight{{partition: partition{"a", 0}, From: []int32{2, 1}, To: []int32{3, 1}}}
	f.setTopic("a", balance.LeaderReplicas, "*")
	must(t, r.applyThrottles(t.Context()))
	must(t, r.startBatch(t.Context()))
	f.expectReplicas("a", "[[3 1 2]]")
	must(t, r.cleanUp(t.Context()))
	f.expectReplicas("a", "[[2 1]]")
}

func TestACordonedBrokerKeepsItsPartitionsAsTheyAre(t *testing.T) {
	f := newFixture(t, 3)
	f.create("tied", 0, slices.Repeat([][]int32{{2, 1}}, 4)...)
	f.create("free", 0, slices.Repeat([][]int32{{2}}, 4)...)
	f.setBroker(1, cordonKey, "*")
	f.await("the cordon", func() bool {
		d, err := f.inspect().describeDisks(t.Context(), []int32{1}, nil)
		return err == nil && d.dirs[1][0].Cordoned
	})
	f.run("--remove-brokers 2 --execute", 1, "a replica would stay on a broker that is cordoned")
	f.run("--execute", 0, "Broker 1 is cordoned", "Done")
	f.expectReplicas("tied", "[[2 1] [2 1] [2 1] [2 1]]")
}

func TestChangesByOthersDuringARun(t *testing.T) {
	f := newFixture(t, 4)
	f.create("deleted", 400, []int32{1, 2})
	f.create("theirs", 400, []int32{1, 4})
	f.create("cancelled", 400, []int32{2, 1})
	f.setBroker(1, balance.LeaderRate, "1")
	f.setTopic("theirs", balance.LeaderReplicas, "*")
	c, ctx := f.inspect(), t.Context()
	_, err := c.reassign(ctx, map[partition][]int32{{"theirs", 0}: {1, 4, 3}})
	must(t, err)
	f.settle()
	f.run("--remove-brokers 4 --execute", 1, "theirs-0): another reassignment is running")

	p := f.launch(stuck + " --stall-timeout 1h")
	f.awaitMoving(3)
	f.setBroker(2, cordonKey, "") // as on a cluster that cannot cordon
	f.await("broker 2 to take replicas", func() bool { return f.tryCreate("late", []int32{2, 1}) == nil })
	_, err = f.admin.DeleteTopic(ctx, "deleted")
	must(t, err)
	_, err = c.reassign(ctx, map[partition][]int32{{"cancelled", 0}: nil})
	must(t, err)
	p.awaitOutput("The move of cancelled-0 was cancelled or replaced by somebody else")
	f.await("the new topic to leave broker 2", func() bool { return !slices.Contains(f.replicas()["late"][0], 2) })
	p.awaitOutput("Waiting up to")
	p.interrupt()
	p.expect(1, "was interrupted")
	f.awaitMoving(1)
	f.expectReplicas("theirs", "[[1 4 3]]")
	f.expectReplicas("cancelled", "[[1 2]]")
	f.expectSettings("1 " + balance.LeaderRate + "=1\n2 cordoned.log.dirs=\ntheirs " + balance.LeaderReplicas + "=*")
}

func TestBrokersThatDie(t *testing.T) {
	thorough.Only(t)
	f := newFixture(t, 4)
	f.create("a", 400, []int32{1, 2})
	p := f.launch("--remove-brokers 2 --execute --throttle 1 --stall-timeout 1h")
	f.awaitMoving(1)
	f.settle()
	target := f.Node(f.replicas()["a"][0][1])
	target.Stop()
	p.awaitOutput(fmt.Sprintf("for broker %d to come back", target.ID()))

	// The move to the dead broker is cancelled, and its throttle waits in the journal.
	f.adjust = func(o *options) { o.downTimeout = 0 }
	f.run("--remove-brokers 2 --execute --throttle -1", 1,
		"goes on without it", "Broker 2 holds no replicas", "cannot be restored while down", "the run lost broker")
	p.expect(1, "has taken this run over")
	f.expectReplicas("a", fmt.Sprintf("[[1 %d]]", 7-target.ID()))
	f.expectSettings("2 cordoned.log.dirs=*\njournal")
	target.Start()
	f.settle()
	f.run("--cancel", 0)
	f.expectSettings("2 cordoned.log.dirs=*")

	// A broker that is already dead and unregistered is replaced, unless it had the only replica.
	f.create("single", 0, []int32{1})
	f.Node(1).Stop()
	f.settle()
	f.run("--remove-brokers 1 --execute", 1, "single-0): the partition has no leader")
	_, err := f.admin.DeleteTopic(t.Context(), "single")
	must(t, err)
	f.settle()
	f.run("", 0, "Broker 1 is down")
	f.run("--remove-brokers 1 --execute", 0, "down,leaving", "Broker 1 holds no replicas")
	if ids := slices.Sorted(slices.Values(f.replicas()["a"][0])); !slices.Equal(ids, []int32{3, 4}) {
		t.Errorf("the replicas are %v", ids)
	}
}

func TestARunWaitsForABrokerThatIsCatchingUp(t *testing.T) {
	f := newFixture(t, 3)
	f.create("a", 0, slices.Repeat([][]int32{{1, 2}}, 3)...)
	f.setTopic("a", balance.LeaderReplicas, "*")
	f.setBroker(1, balance.LeaderRate, "1")
	f.Node(2).Stop()
	f.write("a", 3, 400)
	f.settle()
	f.run("--execute --stall-timeout 100ms", 1, "for broker 2 to catch up", "down or out of sync on broker 2")
	f.Node(2).Start()
	f.settle()
	f.run("--execute --stall-timeout 100ms", 1, "Broker 2 has not caught up", "down or out of sync on broker 2")

	p := f.launch("--execute")
	p.awaitOutput("for broker 2 to catch up")
	f.setBroker(1, balance.LeaderRate, "1000000000")
	p.expect(0, "0 -> 2", "Done: changed")
}

func TestGrowingWithoutRoomIsRefused(t *testing.T) {
	plan := &balance.Result{ // broker 2 has room for a part of its share, and the plan relieves broker 4
		Cramped: []int32{2, 3, 4},
		Before:  []balance.Load{{Broker: 1}, {Broker: 2}, {Broker: 3}, {Broker: 4, Bytes: 1}},
		After:   []balance.Load{{Broker: 1}, {Broker: 2, Bytes: 1}, {Broker: 3}, {Broker: 4}},
	}
	r := &run{options: options{planner: balance.Defaults()}}
	if err := r.checkRoom(plan); !strings.Contains(fmt.Sprint(err), "cannot fill broker 3: too little disk space") {
		t.Errorf("got %v", err)
	}
	r.Remove = []int32{1}
	must(t, r.checkRoom(plan))
}

func TestProducersThatOutrunTheThrottle(t *testing.T) {
	f := newFixture(t, 2)
	f.create("a", 400, []int32{1})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		for rate := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-rate {
			f.client.ProduceSync(ctx, &kgo.Record{Topic: "a", Value: make([]byte, 4000)})
		}
	}()
	const args = "--topic a --replication-factor 2 --execute"
	p := f.launch(args + " --throttle 1 --stall-timeout 4s")
	p.awaitOutput("Repeat the command with a higher --throttle")
	p.interrupt()
	p.expect(1)
	f.adjust = func(o *options) { o.throttle = 1 }
	p = f.launch(args + " --stall-timeout 4s")
	p.awaitOutput("the throttle rises to 4 B/s")
	p.interrupt()
	p.expect(1)
	f.expectSettings("")
}

func TestMissingACLs(t *testing.T) {
	options := []ottlatest.Option{ottlatest.Setting("offsets.topic.num.partitions", "1")}
	allow := func(user string, resource ottlatest.Resource, operations ...string) {
		for _, operation := range operations {
			options = append(options, ottlatest.User(user, "secret"), ottlatest.Allow(user, operation, resource))
		}
	}
	allow("nobody", ottlatest.OnTopic("*"), "Describe")
	allow("viewer", ottlatest.OnCluster(), "Describe")
	allow("viewer", ottlatest.OnTopic("*"), "Describe")
	for _, user := range []string{"partial", "blind", "operator"} {
		allow(user, ottlatest.OnCluster(), "Alter", "AlterConfigs")
	}
	allow("partial", ottlatest.OnTopic("*"), "Describe", "DescribeConfigs")
	allow("operator", ottlatest.OnTopic("*"), "Describe", "AlterConfigs")
	f := newFixture(t, 2, options...)
	f.create("a", 4, []int32{2})
	as := func(user string) string {
		file := filepath.Join(t.TempDir(), "client.properties")
		must(t, os.WriteFile(file, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
			"org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=\"secret\";\n", user), 0o600))
		return "--remove-brokers 2 --command-config " + file
	}
	f.run(as("nobody"), 1, "lacks Describe on the cluster")
	f.run(as("viewer"), 0, "1 partition")
	f.run(as("viewer")+" --execute", 1, "lacks Alter, DescribeConfigs, AlterConfigs on the cluster")
	f.run(as("blind")+" --execute", 1, "lacks Describe on 1 topic (a)")
	f.run(as("partial")+" --execute", 1, "lacks AlterConfigs on 1 topic (a)")
	f.expectReplicas("a", "[[2]]")
	f.expectSettings("")
	f.run(as("operator")+" --execute", 0, "Done")
	f.expectReplicas("a", "[[1]]")
}
