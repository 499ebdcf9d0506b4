//go:build interop

package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// TestBackupThroughAccidents backs up three nodes under transactional load, while brokers and the backup are killed.
// A topic is deleted and created again, a table is overwritten and compacted, and an unclean election loses records.
// Every checkpoint must then restore what was committed at its time, with the same offsets.
func TestBackupThroughAccidents(t *testing.T) {
	thorough.Only(t)
	t.Run("Ottla", func(t *testing.T) {
		c := startOttlaSource(t)
		newAccidents(c, "--bootstrap-server", c.bootstrap()).run()
	})
	t.Run("Kafka", func(t *testing.T) {
		c := startSecuredSource(t)
		grantBackupRights(t, shop.Client(t, c.bootstrap()))
		newAccidents(c, "--bootstrap-server", c.mirrorAddress, "--command-config", c.mirrorFlags[1]).run()
	})
}

// contents has a topic's committed values by partition and offset, or a table's offsets and values by key.
type contents map[string]string

func contentsOf(records []*kgo.Record) contents {
	c := contents{}
	for _, r := range records {
		switch {
		case r.Key == nil:
			c[fmt.Sprint(r.Partition, "@", r.Offset)] = string(r.Value)
		case r.Value == nil:
			delete(c, string(r.Key))
		default:
			c[string(r.Key)] = fmt.Sprint(r.Offset, "=", string(r.Value))
		}
	}
	return c
}

// version is a state of a topic, which took effect at some time between began and finished.
type version struct {
	records         []*kgo.Record // all that are committed; nil if the topic does not exist
	began, finished time.Time
}

// accidents is one client that does one thing at a time, and so knows every state of each topic.
type accidents struct {
	*trio
	source             []string // the backup's flags
	store              string
	writer             *servertest.Server
	plain, transaction *kgo.Client
	admin              *kadm.Client
	history            map[string][]version
	serial             int
}

func newAccidents(c *trio, source ...string) *accidents {
	a := &accidents{trio: c, source: source, store: "file://" + c.t.TempDir(), history: map[string][]version{}, plain: shop.Client(c.t, c.bootstrap())}
	a.transaction = shop.Client(c.t, c.bootstrap(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("shop"), kgo.Dialer(dialPatiently))
	a.admin = kadm.NewClient(shop.Client(c.t, c.bootstrap()))
	return a
}

// dialPatiently reports a refused connection as a closed one. franz-go retries only the second, and
// would otherwise fail a transaction if it asks a killed broker for the coordinator.
func dialPatiently(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("connect to %s: %w", addr, net.ErrClosed)
	}
	return conn, err
}

func (a *accidents) run() {
	t := a.t
	a.awaitBrokers(3)
	_, err := a.admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.cleaner.backoff.ms", Value: new("200")}})
	shop.Check(t, err)
	a.create("orders", partitions)
	a.create("events", 1)
	a.create("prices", 1, "cleanup.policy=compact", "segment.ms=200", "min.cleanable.dirty.ratio=0")
	a.create("fragile", 1, "min.insync.replicas=1")
	a.put("prices", kgo.KeyStringRecord("constant", "1"), kgo.KeyStringRecord("erased", "1"))
	a.launchBackup()
	a.settle()

	t.Log("kills")
	killed := make(chan struct{})
	time.AfterFunc(100*time.Millisecond, func() { a.servers[0].Kill(); close(killed) })
	a.loadFor(time.Second)
	<-killed
	a.writer.Kill()
	a.launchBackup()
	a.settle()
	a.start(0)
	a.awaitBrokers(3)

	t.Log("a topic is deleted, and created again: once while the backup runs, and once while it does not")
	a.remove("events")
	a.settle()
	a.create("events", 1)
	a.settle()
	a.writer.Kill()
	a.remove("events")
	a.create("events", 1)
	a.loadFor(time.Second)
	a.launchBackup()
	a.settle()

	a.overwriteTable()
	a.electUncleanly()
	a.writer.Kill()
	t.Log(a.writer.Log())
	runBackup(t, a.store, append([]string{"run", "--once"}, a.source...)...)
	t.Log(runBackup(t, a.store, append([]string{"verify"}, a.source...)...))
	for _, s := range a.servers {
		s.Kill()
	}
	a.checkEveryCheckpoint()
}

func (a *accidents) launchBackup() {
	a.writer = servertest.LaunchOttla(a.t, append([]string{"backup", "run", "--store", a.store, "--interval", "1s"}, a.source...)...)
}

func (a *accidents) current(topic string) []*kgo.Record {
	return a.history[topic][len(a.history[topic])-1].records
}

// change notes what a function makes of a topic.
func (a *accidents) change(topic string, fn func() []*kgo.Record) {
	began := time.Now()
	a.history[topic] = append(a.history[topic], version{fn(), began, time.Now()})
}

// awaitEveryBroker waits until the metadata of all running brokers satisfies a condition.
func (a *accidents) awaitEveryBroker(topic string, holds func(kmsg.MetadataResponseTopic) bool) {
	for i, n := range a.nodes {
		if !a.servers[i].Running() {
			continue
		}
		client := shop.Client(a.t, n.Bootstrap)
		shop.Eventually(a.t, func() error {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
			resp, err := req.RequestWith(a.t.Context(), client.SeedBrokers()[0])
			if err == nil && !holds(resp.Topics[0]) {
				err = fmt.Errorf("broker %d describes %s as %+v", n.ID, topic, resp.Topics[0])
			}
			return err
		})
		client.Close()
	}
}

func (a *accidents) create(topic string, partitions int32, settings ...string) {
	a.change(topic, func() []*kgo.Record {
		shop.CreateTopic(a.t, a.plain, topic, partitions, settings...)
		a.awaitEveryBroker(topic, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == 0 })
		return []*kgo.Record{}
	})
}

func (a *accidents) remove(topic string) {
	a.change(topic, func() []*kgo.Record {
		_, err := a.admin.DeleteTopic(a.t.Context(), topic)
		shop.Check(a.t, err)
		a.awaitEveryBroker(topic, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode != 0 })
		return nil
	})
	a.plain = shop.Client(a.t, a.bootstrap()) // the old client knows the topic's id
}

func (a *accidents) put(topic string, records ...*kgo.Record) {
	for _, r := range records {
		a.change(topic, func() []*kgo.Record {
			r.Topic = topic
			shop.Check(a.t, a.plain.ProduceSync(a.t.Context(), r).FirstErr())
			return append(a.current(topic), r)
		})
	}
}

func (a *accidents) next() string {
	a.serial++
	return fmt.Sprint(a.serial)
}

// transact writes to every partition of orders. The markers follow the response to EndTxn, so a commit is known
// to be finished only when the next transaction has written its records.
func (a *accidents) transact(end kgo.TransactionEndTry) {
	ctx := a.t.Context()
	shop.Check(a.t, a.transaction.BeginTransaction())
	var records []*kgo.Record
	for i := range int32(partitions) {
		records = append(records, &kgo.Record{Topic: "orders", Partition: i, Value: []byte(a.next())})
	}
	shop.Check(a.t, a.transaction.ProduceSync(ctx, records...).FirstErr())
	if last := &a.history["orders"][len(a.history["orders"])-1]; last.finished.IsZero() {
		last.finished = time.Now()
	}
	began := time.Now()
	if shop.Check(a.t, a.transaction.EndTransaction(ctx, end)); end == kgo.TryCommit {
		a.history["orders"] = append(a.history["orders"], version{records: append(a.current("orders"), records...), began: began})
	}
}

func (a *accidents) loadFor(d time.Duration) {
	for end, tick := time.Now().Add(d), time.Tick(50*time.Millisecond); time.Now().Before(end); <-tick {
		a.transact(kgo.TryCommit)
		a.put("prices", kgo.KeyStringRecord(fmt.Sprint(a.serial%5), a.next()))
		a.transact(kgo.TryCommit)
		a.transact(kgo.TryAbort)
		if a.current("events") != nil {
			a.put("events", kgo.StringRecord(a.next()))
		}
	}
}

// settle keeps the load up until a checkpoint that has begun since the call lacks nothing.
func (a *accidents) settle() {
	a.t.Helper()
	since := time.Now()
	shop.Eventually(a.t, func() error {
		if a.loadFor(500 * time.Millisecond); !a.writer.Running() { // as a service manager does
			a.t.Log(a.writer.Log())
			a.launchBackup()
		}
		if out, err := servertest.Ottla(a.t, "backup", "list", "--store", a.store); err != nil {
			return errors.New(out)
		}
		if all := listCheckpoints(a.t, a.store); all[len(all)-1].From.Before(since) || len(all[len(all)-1].IncompleteTopics) > 0 {
			return fmt.Errorf("the last checkpoint is %+v:\n%s", all[len(all)-1], a.writer.Log())
		}
		return nil
	})
}

// overwriteTable has the cleaner remove values that the backup has, and others that it has never seen.
func (a *accidents) overwriteTable() {
	a.t.Log("a table is overwritten and compacted")
	a.writer.Kill()
	unseen := kgo.KeyStringRecord("constant", "2")
	a.put("prices", unseen, kgo.KeyStringRecord("constant", "3"), &kgo.Record{Key: []byte("erased")})
	shop.Eventually(a.t, func() error {
		a.loadFor(200 * time.Millisecond)
		if first := committedIn(a.t, a.bootstrap(), "prices")[0]; first.Offset <= unseen.Offset {
			return fmt.Errorf("the table still has offset %d", first.Offset)
		}
		return nil
	})
	a.launchBackup()
	a.settle()
}

// electUncleanly gives offsets a second history. The backup next looks when the log is longer than its copy again.
func (a *accidents) electUncleanly() {
	t, leader, follower := a.t, a.nodes[1].ID, a.nodes[2].ID
	t.Log("an unclean election")
	partition := kadm.TopicsSet{"fragile": {0: {}}}
	elect := func(how kadm.ElectLeadersHow, id int32, replicas int) {
		shop.Eventually(t, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, _ = a.admin.ElectLeaders(ctx, how, partition)
			topics, err := a.admin.ListTopics(ctx, "fragile")
			if p := topics["fragile"].Partitions[0]; err == nil && (p.Leader != id || len(p.Replicas) != replicas) {
				err = fmt.Errorf("the partition is %+v", p)
			}
			return err
		})
		a.awaitEveryBroker("fragile", func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == 0 && t.Partitions[0].Leader == id })
	}
	write := func(n int) {
		a.plain = shop.Client(t, a.bootstrap()) // an idempotent producer would notice the loss
		for range n {
			a.put("fragile", kgo.StringRecord(a.next()))
		}
	}
	_, err := a.admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"fragile": {0: {leader, follower}}})
	shop.Check(t, err)
	elect(kadm.ElectPreferredReplica, leader, 2)
	write(3)
	replicated := slices.Clip(a.current("fragile"))
	a.servers[2].Stop(t)
	write(3)
	a.settle()

	a.writer.Signal(syscall.SIGSTOP)
	a.servers[1].Kill()
	a.change("fragile", func() []*kgo.Record {
		a.start(2)
		elect(kadm.ElectLiveReplica, follower, 2)
		return replicated
	})
	write(5)
	a.writer.Signal(syscall.SIGCONT)
	a.settle()
}

// candidates returns the states that a topic may have had during a checkpoint.
func (a *accidents) candidates(topic string, c checkpoint) (all [][]*kgo.Record) {
	versions := a.history[topic]
	for i, v := range versions {
		isOver := i+1 < len(versions) && !versions[i+1].finished.IsZero() && versions[i+1].finished.Before(c.From)
		if !isOver && !v.began.After(c.Time) {
			all = append(all, v.records)
		}
	}
	return all
}

func (a *accidents) checkEveryCheckpoint() {
	t, target := a.t, servertest.New(a.t)
	target.Format(t)
	target.Start(t)
	checkpoints, checked := listCheckpoints(t, a.store), 0
	for _, c := range checkpoints {
		restored := a.restore(c, target.Bootstrap)
		for topic := range a.history {
			got, candidates := restored[topic], a.candidates(topic, c)
			if slices.Contains(c.IncompleteTopics, topic) {
				continue
			}
			if checked++; !slices.ContainsFunc(candidates, func(want []*kgo.Record) bool {
				return maps.Equal(got, contentsOf(want)) && (got == nil) == (want == nil)
			}) {
				t.Errorf("checkpoint %+v has %d records of %s, which is none of its %d states at that time; the first has %d:\n%.500s",
					c, len(got), topic, len(candidates), len(candidates[0]), fmt.Sprint(got))
			}
		}
	}
	t.Logf("%d checkpoints have %d whole topics, of %d transactions", len(checkpoints), checked, len(a.history["orders"]))
}

// restore returns the whole topics of a checkpoint.
func (a *accidents) restore(c checkpoint, bootstrap string) map[string]contents {
	var listing struct {
		Topics []struct {
			Name, Lacks string
			Deleted     bool
		}
	}
	at, suffix := c.Time.Format(time.RFC3339Nano), fmt.Sprint("-", c.Number)
	shop.Check(a.t, json.Unmarshal([]byte(runBackup(a.t, a.store, "list", "--json", "--at", at)), &listing))
	var names, renames []string
	for _, topic := range listing.Topics {
		if !topic.Deleted && topic.Lacks == "" {
			names, renames = append(names, topic.Name), append(renames, topic.Name+"="+topic.Name+suffix)
		}
	}
	if len(names) == 0 {
		return nil
	}
	runBackup(a.t, a.store, "restore", "--bootstrap-server", bootstrap, "--at", at, "--topics", strings.Join(names, "|"), "--rename", strings.Join(renames, ","))
	restored := map[string]contents{}
	for _, name := range names {
		restored[name] = contentsOf(committedIn(a.t, bootstrap, name+suffix))
	}
	return restored
}
