//go:build interop

package mirror

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/pages"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// startMirrorMaker runs MirrorMaker 2 from Ottla to Kafka with the manual's settings, and returns what stops it.
func (m *move) startMirrorMaker() (stop func()) {
	t := m.t
	documented := pages.Read(t, "../../../docs/guide/undo-a-cutover.md")[0].Text
	settings := []string{
		strings.NewReplacer("new:9092", m.target.Bootstrap, "old:9092", m.old.Bootstrap).Replace(documented),
		"replication.factor=1", "emit.checkpoints.interval.seconds=1", "sync.group.offsets.interval.seconds=1", "offset.flush.interval.ms=1000",
	}
	for _, topic := range []string{"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"} {
		settings = append(settings, topic+".replication.factor=1")
	}
	libs, err := exec.Command("../libs.sh", "mirror-maker").Output()
	shop.Check(t, err)
	var log strings.Builder
	maker := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", strings.TrimSpace(string(libs))+"/*",
		"org.apache.kafka.connect.mirror.MirrorMaker", writeFile(t, settings...))
	maker.Stdout, maker.Stderr = &log, &log
	shop.Check(t, maker.Start())
	stop = sync.OnceFunc(func() {
		_ = maker.Process.Kill()
		if _ = maker.Wait(); t.Failed() {
			t.Log(log.String())
		}
	})
	t.Cleanup(stop)
	return stop
}

// TestWayBackWithMirrorMaker returns from a promoted mirror to Kafka, as the manual says. A group that has stopped in the
// middle of the topic must get every committed record that it has not processed, and no aborted one.
func TestWayBackWithMirrorMaker(t *testing.T) {
	thorough.Only(t)
	old := servertest.New(t)
	old.FormatByKafkaAs(t, "AAAAAAAAAAAAAAAAAAAAAg", "--standalone")
	m := newMove(t, old, old.StartKafka(t))
	kafka := kadm.NewClient(m.admin)
	m.write(30)
	processed := m.consume(old.Bootstrap, 100)
	m.mirror("create", "--source", old.Bootstrap, "--topics", ".*")
	m.mirror("promote", "--quiet-time", "0s", "--timeout", "1m")
	manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
	m.admin, m.transactional = shop.Client(t, m.target.Bootstrap, manual), shop.Client(t, m.target.Bootstrap, manual, kgo.TransactionalID("shop"))
	m.write(30)

	m.mirror("delete")
	_, err := kafka.DeleteTopic(t.Context(), "orders")
	shop.Check(t, err)
	stop := m.startMirrorMaker()
	m.write(30)
	processed = append(processed, m.consume(m.target.Bootstrap, len(m.committed)-200)...)
	m.awaitReturn(kafka)
	stop()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	unread, repeated := slices.DeleteFunc(slices.Clone(m.committed), func(v string) bool { return slices.Contains(processed, v) }), 0
	consumer := shop.Client(t, old.Bootstrap, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	for len(unread) > 0 && ctx.Err() == nil {
		for r := range consumer.PollFetches(ctx).RecordsAll() {
			switch i := slices.Index(unread, string(r.Value)); {
			case i >= 0:
				unread = slices.Delete(unread, i, i+1)
			case slices.Contains(processed, string(r.Value)):
				repeated++
			default:
				t.Fatalf("the group got the aborted or duplicate record %.10s", r.Value)
			}
		}
	}
	if t.Logf("the group has repeated %d of its %d processed records", repeated, len(processed)); len(unread) > 0 {
		t.Errorf("the group has skipped %d records", len(unread))
	}
}

// awaitReturn waits until Kafka has all committed records of orders, and an offset of group billing for each partition.
func (m *move) awaitReturn(kafka *kadm.Client) {
	shop.Eventually(m.t, func() error {
		ends, err := kafka.ListEndOffsets(m.t.Context(), "orders")
		var records int
		ends.Each(func(o kadm.ListedOffset) { records += int(max(o.Offset, 0)) })
		if err == nil && records != len(m.committed) {
			err = fmt.Errorf("Kafka has %d of %d records", records, len(m.committed))
		}
		return err
	})
	shop.Eventually(m.t, func() error {
		offsets, err := kafka.FetchOffsets(m.t.Context(), "billing")
		if err == nil && len(offsets["orders"]) < partitions {
			err = fmt.Errorf("Kafka has the offsets %v", offsets)
		}
		return err
	})
}
