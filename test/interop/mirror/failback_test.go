//go:build interop

package mirror

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// put writes "key=value" pairs to topic t, each in a batch. One without "=" is a tombstone.
func put(t *testing.T, client *kgo.Client, pairs ...string) {
	t.Helper()
	for _, pair := range pairs {
		key, value, hasValue := strings.Cut(pair, "=")
		r := &kgo.Record{Topic: "t", Key: []byte(key)}
		if hasValue {
			r.Value = []byte(value)
		}
		shop.Check(t, client.ProduceSync(t.Context(), r).FirstErr())
	}
}

// readTo returns the records of topic t, markers included, up to the one with a key.
func readTo(t *testing.T, bootstrap, key string, isolation kgo.IsolationLevel) (records []*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	consumer := shop.Client(t, bootstrap, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(isolation), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond))
	defer consumer.Close()
	for {
		for _, r := range consumer.PollFetches(ctx).Records() {
			if records = append(records, r); string(r.Key) == key {
				return records
			}
		}
		shop.Check(t, ctx.Err())
	}
}

func tableOf(records []*kgo.Record) map[string]string {
	table := map[string]string{}
	for _, r := range records {
		if r.Attrs.IsControl() {
			continue
		}
		if table[string(r.Key)] = fmt.Sprintf("%s at %d", r.Value, r.Offset); r.Value == nil {
			delete(table, string(r.Key))
		}
	}
	return table
}

// TestKafkaAfterAFailback has Kafka replay the raised leader epochs, and open a log that was cut.
func TestKafkaAfterAFailback(t *testing.T) {
	thorough.Only(t)
	old, standby := servertest.New(t, quickRestart...), servertest.New(t, quickRestart...)
	old.Format(t)
	if out, err := servertest.Ottla(t, "storage", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAg", "-c", standby.Properties, "--standalone"); err != nil {
		t.Fatalf("storage format: %v\n%s", err, out)
	}
	back, forth := &move{t: t, target: old, ottla: old.Start(t)}, &move{t: t, target: standby, ottla: standby.Start(t)}
	client := shop.Client(t, old.Bootstrap)
	shop.CreateTopic(t, client, "t", 1)
	put(t, client, "a=1")
	forth.mirror("create", "--source", old.Bootstrap, "--topics", "t")
	readTo(t, standby.Bootstrap, "a", kgo.ReadCommitted())
	forth.mirror("failover")
	put(t, client, "unmirrored=1")
	put(t, shop.Client(t, standby.Bootstrap), "b=1", "c=1")
	back.mirror("create", "--source", standby.Bootstrap, "--topics", "t", "--failback")
	back.mirror("promote", "--quiet-time", "0s", "--timeout", "1m")
	back.mirror("delete")
	back.ottla.Stop(t)

	kafka := old.StartKafka(t)
	put(t, shop.Client(t, old.Bootstrap), "d=1")
	got := tableOf(readTo(t, old.Bootstrap, "d", kgo.ReadCommitted()))
	if !maps.Equal(got, map[string]string{"a": "1 at 0", "b": "1 at 1", "c": "1 at 2", "d": "1 at 3"}) {
		t.Errorf("Kafka serves %v:\n%s", got, kafka.Log())
	}
	files, err := filepath.Glob(filepath.Join(old.Data, "unmirrored.t-0.*-stray", "*.log"))
	shop.Check(t, err)
	if out, err := servertest.Ottla(t, "dump-log", "--print-data-log", "--files", strings.Join(files, ",")); err != nil || !strings.Contains(out, "key: unmirrored") {
		t.Errorf("Kafka has not left the unmirrored record in %q: %v\n%s", files, err, out)
	}
}

// TestDeletionsThatKafkaHasRemoved pauses a mirror during a transaction, until Kafka's cleaner has removed its abort
// marker and a tombstone.
func TestDeletionsThatKafkaHasRemoved(t *testing.T) {
	thorough.Only(t)
	old, standby := servertest.New(t, "log.cleaner.backoff.ms=200", "transaction.state.log.num.partitions=1"), servertest.New(t)
	old.FormatByKafkaAs(t, "AAAAAAAAAAAAAAAAAAAAAg", "--standalone")
	old.StartKafka(t)
	standby.Format(t)
	m := &move{t: t, target: standby, ottla: standby.Start(t)}
	client, transactional := shop.Client(t, old.Bootstrap), shop.Client(t, old.Bootstrap, kgo.TransactionalID("shop"))
	shop.CreateTopic(t, client, "t", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0", "delete.retention.ms=3000")
	put(t, client, "kept=1", "deleted=1")
	shop.Check(t, transactional.BeginTransaction())
	put(t, transactional, "kept=aborted", "aborted=1")
	m.mirror("create", "--source", old.Bootstrap, "--topics", "t")
	readTo(t, standby.Bootstrap, "aborted", kgo.ReadUncommitted())
	m.mirror("pause")

	put(t, client, "deleted") // offset 4
	shop.Check(t, transactional.EndTransaction(t.Context(), kgo.TryAbort))
	shop.Check(t, transactional.BeginTransaction())
	put(t, transactional, "committed=1") // offset 6; its marker must not commit the aborted records
	shop.Check(t, transactional.EndTransaction(t.Context(), kgo.TryCommit))
	for timeout, poll := time.After(time.Minute), time.Tick(200*time.Millisecond); len(readTo(t, old.Bootstrap, "committed", kgo.ReadUncommitted())) > 2; {
		select {
		case <-poll:
			put(t, client, "hot=1")
		case <-timeout:
			t.Fatal("Kafka has not removed the tombstone and the marker")
		}
	}
	put(t, client, "last=1")
	m.mirror("resume")
	m.mirror("promote", "--quiet-time", "0s", "--timeout", "1m")
	m.mirror("verify")
	got, want := tableOf(readTo(t, standby.Bootstrap, "last", kgo.ReadCommitted())), tableOf(readTo(t, old.Bootstrap, "last", kgo.ReadCommitted()))
	if log := m.ottla.Log(); !maps.Equal(got, want) || !strings.Contains(log, "deletedKeys=1, abortedTransactions=1") {
		t.Errorf("the mirror has %v, and Kafka %v:\n%s", got, want, log)
	}
}
