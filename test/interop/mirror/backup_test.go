//go:build interop

package mirror

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// backedUp is a move by way of a backup.
type backedUp struct {
	*move
	store    string
	began    []time.Time // of each round
	finished []time.Time
}

func (b *backedUp) backup(args ...string) string {
	b.t.Helper()
	return runBackup(b.t, b.store, args...)
}

func runBackup(t *testing.T, store string, args ...string) string {
	t.Helper()
	out, err := servertest.Ottla(t, slices.Concat([]string{"backup"}, args, []string{"--store", store})...)
	if err != nil || strings.Contains(out, password) {
		t.Fatalf("backup %q: %v\n%s", args, err, out)
	}
	return out
}

type checkpoint struct {
	Number           int
	From, Time       time.Time
	IncompleteTopics []string
}

// listCheckpoints returns the oldest first.
func listCheckpoints(t *testing.T, store string) []checkpoint {
	var listing struct{ Checkpoints []checkpoint }
	shop.Check(t, json.Unmarshal([]byte(runBackup(t, store, "list", "--checkpoints", "--json")), &listing))
	slices.Reverse(listing.Checkpoints)
	return listing.Checkpoints
}

func (b *backedUp) writeFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		b.began = append(b.began, time.Now())
		b.write(1)
		b.finished = append(b.finished, time.Now())
	}
}

// committedIn returns the committed records of a restored topic, whose partitions end with a marker or a record.
func committedIn(t *testing.T, bootstrap, topic string) (records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	consumer := shop.Client(t, bootstrap, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(50*time.Millisecond))
	defer consumer.Close()
	ends, err := kadm.NewClient(consumer).ListEndOffsets(ctx, topic)
	shop.Check(t, err)
	open := 0
	ends.Each(func(o kadm.ListedOffset) { open += int(min(o.Offset, 1)) })
	for open > 0 {
		for _, r := range consumer.PollFetches(ctx).Records() {
			if r.Offset == ends[topic][r.Partition].Offset-1 {
				open--
			}
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
		shop.Check(t, ctx.Err())
	}
	return records
}

// check restores a checkpoint. It must have whole transactions, up to a round that had begun by its time, and
// all that had finished before the checkpoint before it. The table must be the one after such a round.
func (b *backedUp) check(number int, at, previous time.Time) {
	orders, stock := fmt.Sprint("orders-", number), fmt.Sprint("stock-", number)
	b.backup("restore", "--bootstrap-server", b.target.Bootstrap, "--at", at.Format(time.RFC3339Nano), "--topics", "orders|stock",
		"--rename", "orders="+orders+",stock="+stock)
	most, _ := slices.BinarySearchFunc(b.began, at, time.Time.Compare)
	least, _ := slices.BinarySearchFunc(b.finished, previous, time.Time.Compare)
	recordsOf := func(rounds int) int { return (rounds - rounds/3) * 4 * partitions }
	values := slices.Sorted(slices.Values(valuesOf(committedIn(b.t, b.target.Bootstrap, orders))))
	if n := len(values); n%(4*partitions) != 0 || n < recordsOf(max(least-1, 0)) || n > recordsOf(most) || !slices.Equal(values, slices.Sorted(slices.Values(b.committed[:n]))) {
		b.t.Errorf("checkpoint %d has %d records, and not the whole transactions of %d to %d rounds", number, n, least-1, most)
	}
	table, last := map[string]string{}, 0
	for _, r := range committedIn(b.t, b.target.Bootstrap, stock) {
		table[string(r.Key)], last = string(r.Value), int(r.Offset)+1
	}
	for round := max(last-4, 1); round <= last; round++ {
		if table[fmt.Sprint(round%5)] != fmt.Sprint(round) || last < least || last > most {
			b.t.Errorf("checkpoint %d has the table %v, and not that of a round from %d to %d", number, table, least, most)
		}
	}
}

// grantBackupRights adds what a backup needs beyond a mirror's rights.
func grantBackupRights(t *testing.T, admin *kgo.Client) {
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Groups("*").Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs), kadm.NewACLs().TransactionalIDs("*").Operations(kadm.OpDescribe),
	} {
		_, err := kadm.NewClient(admin).CreateACLs(t.Context(), acls.Allow("User:mirror").ResourcePatternType(kadm.ACLPatternLiteral))
		shop.Check(t, err)
	}
}

// TestBackupOfKafka kills the backup and the broker under load, and then restores every checkpoint. A group
// goes on with librdkafka, and with Java once Kafka serves the restored directories.
func TestBackupOfKafka(t *testing.T) {
	m, secured := newSecuredMove(t)
	b := &backedUp{move: m, store: "file://" + t.TempDir()}
	grantBackupRights(t, m.admin)
	source := []string{"--bootstrap-server", secured, "--command-config", m.sourceFlags[1]}
	launch := func() *servertest.Server {
		return servertest.LaunchOttla(t, append([]string{"backup", "run", "--store", b.store, "--interval", "500ms"}, source...)...)
	}
	b.writeFor(time.Second)
	writer := launch()
	b.writeFor(3 * time.Second)
	writer.Kill()
	writer = launch()
	b.writeFor(3 * time.Second)
	m.restartKafka()
	b.writeFor(3 * time.Second)
	seen := m.consume(m.old.Bootstrap, 10)
	writer.Kill()
	t.Log(writer.Log())
	b.backup(append([]string{"run", "--once"}, source...)...)
	t.Log(b.backup(append([]string{"verify"}, source...)...))
	m.kafka.Kill()

	checkpoints := listCheckpoints(t, b.store)
	var previous time.Time
	whole := 0
	for _, c := range checkpoints {
		if len(c.IncompleteTopics) == 0 {
			b.check(c.Number, c.Time, previous)
			whole++
		}
		previous = c.Time
	}
	if t.Logf("%d of %d checkpoints are whole, of %d rounds", whole, len(checkpoints), m.rounds); whole < 2 {
		t.Error("the backup has never kept up")
	}

	t.Log(b.backup("restore", "--bootstrap-server", m.target.Bootstrap))
	out := servertest.Run(t, "", "kcat", "-q", "-b", m.target.Bootstrap, "-G", "billing", "-c", "10", "-X", "auto.offset.reset=earliest", "-X", "enable.auto.offset.store=false", "orders")
	if next := strings.Fields(out); len(next) != 10 || slices.ContainsFunc(next, func(value string) bool { return slices.Contains(seen, value) }) {
		t.Errorf("librdkafka goes on with %q after %q", next, seen)
	}
	m.ottla.Stop(t)
	m.target.StartKafka(t)
	out = servertest.Kafka(t, "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", m.target.Bootstrap, "--topic", "orders", "--from-beginning",
		"--group", "billing", "--isolation-level", "read_committed", "--timeout-ms", "20000", "--max-messages", fmt.Sprint(len(m.committed)-len(seen)))
	seen = append(seen, slices.DeleteFunc(strings.Fields(out), func(word string) bool { return !strings.HasSuffix(word, "xxx") })...)
	if slices.Sort(seen); !slices.Equal(seen, slices.Sorted(slices.Values(m.committed))) {
		t.Errorf("the group has read %d records, which are not the %d committed ones", len(seen), len(m.committed))
	}
}
