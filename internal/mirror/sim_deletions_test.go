package mirror_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/compaction"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

var quickCompaction = []string{"cleanup.policy=compact", "delete.retention.ms=10000", "segment.ms=1000", "min.cleanable.dirty.ratio=0"}

const smallCleaner = "log.cleaner.dedupe.buffer.size=2097152"

// appendDirectly writes a batch to partition 0 of topic t without a transaction coordinator.
func (r *mirrorRun) appendDirectly(c *Cluster, b *record.Builder) {
	r.T.Helper()
	batch, err := b.Build()
	r.Must(err)
	m, p, err := LeaderReplica(c, "t", 0)
	r.Must(err)
	m.Machine.Do("append", func() {
		log, _ := m.Node.Replicas().CoordinatorLog("t", 0)
		_, epoch := p.Leadership()
		_, err = log.AppendAsLeader(epoch, batch)
	})
	r.RunFor(20 * time.Millisecond)
	r.Must(err)
}

// rawProducer writes transactions to partition 0 of topic t.
type rawProducer struct {
	id       int64
	epoch    int16
	sequence int32
	isOpen   bool
}

func (p *rawProducer) write(r *mirrorRun, c *Cluster, pairs ...string) {
	b := r.BatchOf(pairs...)
	b.SetProducer(p.id, p.epoch, p.sequence)
	b.SetTransactional()
	r.appendDirectly(c, b)
	p.sequence, p.isOpen = p.sequence+int32(len(pairs)), true
}

// end writes the marker. A producer with an odd id raises its epoch with it, as in transaction version 2.
func (p *rawProducer) end(r *mirrorRun, c *Cluster, commit bool) {
	if p.isOpen = false; p.id%2 == 1 {
		p.epoch, p.sequence = p.epoch+1, 0
	}
	b := record.NewBuilder(0, record.None)
	b.AppendEndTxn(c.Client.Now().UnixMilli(), p.id, p.epoch, record.EndTxn{Commit: commit})
	r.appendDirectly(c, b)
}

// readCommitted applies a log's stable records from an offset on to a table, as a read_committed consumer does.
func readCommitted(log replica.Log, offset int64, table map[string]string) (next int64, err error) {
	end := log.LastStableOffset()
	for offset = max(offset, log.StartOffset()); offset < end; {
		region, err := log.Read(offset, math.MaxInt32, true, end)
		if err != nil {
			return offset, err
		}
		b, err := region.Bytes()
		if region.Release(); err != nil || len(b) == 0 {
			return end, err
		}
		aborted := log.AbortedIn(offset, end)
		for batch, rest, err := record.Next(b); err == nil; batch, rest, err = record.Next(rest) {
			isVisible := !batch.IsControl()
			for _, t := range aborted {
				isVisible = isVisible && (t.ProducerID != batch.ProducerID() || batch.BaseOffset() < t.First || batch.BaseOffset() > t.Last)
			}
			var rec record.Record
			for it := batch.Iter(new(record.Decompressor)); isVisible && it.Next(&rec); {
				if table[string(rec.Key)] = fmt.Sprintf("%s at %d", rec.Value, rec.Offset); rec.Value == nil {
					delete(table, string(rec.Key))
				}
			}
			offset = batch.NextOffset()
		}
	}
	return offset, nil
}

// replicaLogs returns the logs of a partition on the running brokers.
func replicaLogs(c *Cluster, topic string, index int32) (logs []replica.Log) {
	for _, m := range c.Brokers() {
		if !m.Running {
			continue
		}
		if p, err := m.Node.Replicas().Partition(replica.TopicPartition{Topic: topic, Partition: index}); err == nil && p.Log() != nil {
			logs = append(logs, p.Log())
		}
	}
	return logs
}

// sameCommittedTable fails unless every replica of partition 0 has the source's table, and no open transaction.
func (r *mirrorRun) sameCommittedTable(topic string) (want map[string]string, _ error) {
	_, source, err := LeaderReplica(r.Src, topic, 0)
	if err != nil {
		return nil, err
	}
	want = map[string]string{}
	if _, err = readCommitted(source.Log(), 0, want); err != nil {
		return nil, err
	}
	for _, log := range replicaLogs(r.Dst, topic, 0) {
		got := map[string]string{}
		log.SetHighWatermark(log.EndOffset()) // a follower learns the last one only with further records
		if next, err := readCommitted(log, 0, got); err != nil || next != source.Log().EndOffset() || !maps.Equal(got, want) {
			return nil, errors.Join(err, fmt.Errorf("%s has %v before offset %d, and the source %v before %d; it is %+v",
				log.Dir(), got, next, want, source.Log().EndOffset(), r.partition(topic, 0)))
		}
	}
	return want, nil
}

const restoredWarning = "The source has removed tombstones"

func TestMirrorThatMissesATombstone(t *testing.T) {
	for _, pause := range []time.Duration{5 * time.Second, 40 * time.Second} {
		r := newMirroredTopic(t, []string{"log.cleaner.backoff.ms=500", smallCleaner}, quickCompaction...)
		r.Must(r.do(protocol.MirrorPause))
		r.Produce(r.Src, "t", "a", "c=2")
		r.Idle(pause)
		r.Must(r.do(protocol.MirrorResume))
		r.promote(mirrorapi.Promotion{})
		r.Must(r.sameTable("t"))
		r.Expect(r.HasLogged(restoredWarning) == (pause > 10*time.Second), "after %v, the log has %q", pause, r.Logged)
	}
}

// The response with the first records arrives after the source has removed their tombstone.
func TestMirrorThatGetsItsFirstRecordsLate(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode("log.cleaner.backoff.ms=200", smallCleaner), OneNode(smallCleaner))
	r.Must(r.Src.CreateTopic("t", 1, 1, "cleanup.policy=compact", "delete.retention.ms=2000", "segment.ms=1000", "min.cleanable.dirty.ratio=0"))
	r.Must(r.create(r.spec("t")))
	r.awaitState("t", mirrorapi.Copying, "")
	r.Cut(r.Src.Broker(1).Name, r.Dst.Broker(1).Name)
	r.Produce(r.Src, "t", "a=1", "b=1")
	r.Produce(r.Src, "t", "a")
	r.Idle(7 * time.Second)
	r.HealAll()
	r.Await(func() error { return r.sameTable("t") })
	r.Expect(r.HasLogged(restoredWarning), "the log has %q", r.Logged)
}

// The source's settings change while it is unreachable. Without its controller, the topic here keeps the old ones.
func TestMirrorAsksForTheSourcesDeleteRetention(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode("log.cleaner.backoff.ms=500", smallCleaner), Layout{Controllers: 1, Brokers: 1, Settings: []string{smallCleaner}})
	r.Must(r.Src.CreateTopic("t", 1, 1, slices.Concat(quickCompaction[:1], quickCompaction[2:])...))
	r.Produce(r.Src, "t", "a=1", "b=1")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.cutLink()
	r.Must(r.SetTopicConfig(r.Src, "t", "delete.retention.ms", "10000"))
	r.RunFor(12 * time.Second) // the mirror's fetch times out
	r.Produce(r.Src, "t", "a")
	r.Idle(40 * time.Second)
	r.Dst.Kill(r.Dst.Members[0])
	r.HealAll()
	r.Await(func() error { return r.sameTable("t") })
}

// The source dies while the mirror reads its log. The standby must have all that it had.
func TestMirrorKeepsItsTableWhileItLooksForDeletions(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.cleaner.backoff.ms=500", smallCleaner}, quickCompaction...)
	before, _, _, _ := committedRecords(r.Dst, "t", 0)
	_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorAlter, mirrorapi.Spec{Mirror: MirrorName, Throttle: new(int64(100))})
	r.Must(errors.Join(err, r.do(protocol.MirrorPause)))
	r.Produce(r.Src, "t", "a")
	for i := range 20 {
		r.Produce(r.Src, "t", fmt.Sprintf("k%d=1", i))
	}
	r.Idle(40 * time.Second)
	r.Must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Starting, "missed deletions")
	_, err = r.attempt(mirrorapi.Promotion{})
	r.Refused(err, "missed deletions")
	r.awaitState("t", mirrorapi.Stopped, "takes longer") // at this rate
	r.Must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Starting, "missed deletions")

	r.Src.Kill(r.Src.Broker(1))
	r.promote(mirrorapi.Promotion{Force: true})
	after, _, _, _ := committedRecords(r.Dst, "t", 0)
	r.Expect(slices.Equal(before, after), "the mirror has changed from %q to %q", before, after)
}

// hasStoppedAtContestedGap reports whether partition 0 of topic t has stopped for the one reason that the design
// allows: two of its open transactions are gone from the source, and the source does not show how either has ended.
func (r *mirrorRun) hasStoppedAtContestedGap() bool {
	if p := r.partition("t", 0); p.State != mirrorapi.Stopped || !strings.Contains(p.Cause, "than its compaction explains") {
		return false
	}
	_, local, err := LeaderReplica(r.Dst, "t", 0)
	r.Must(err)
	_, source, err := LeaderReplica(r.Src, "t", 0)
	r.Must(err)
	open := map[int64]record.Batch{} // the first batch of each open transaction, by producer id
	for _, b := range r.batchesOf(local.Log()) {
		if b.IsControl() {
			delete(open, b.ProducerID())
		} else if b.ProducerID() >= 0 && open[b.ProducerID()] == nil {
			open[b.ProducerID()] = b
		}
	}
	undecided := 0
	for _, first := range open {
		if !r.showsOutcome(source.Log(), first, local.Log().EndOffset()) {
			undecided++
		}
	}
	return undecided >= 2
}

// showsOutcome reports whether the source tells what became of a transaction that is open at the mirror's end: it still
// has its records, or the producer goes on with an abort marker or with records of a later epoch.
func (r *mirrorRun) showsOutcome(source replica.Log, first record.Batch, mirrorEnd int64) bool {
	for _, b := range r.batchesOf(source) {
		switch {
		case b.ProducerID() != first.ProducerID() || b.BaseOffset() < first.BaseOffset():
		case b.BaseOffset() < mirrorEnd:
			if b.Count() > 0 {
				return true
			}
		case b.IsControl():
			return slices.ContainsFunc(source.AbortedIn(b.BaseOffset(), b.NextOffset()), func(t compaction.AbortedTxn) bool {
				return t.Last == b.BaseOffset()
			})
		default:
			return b.ProducerEpoch() > first.ProducerEpoch()
		}
	}
	return false
}

func (r *mirrorRun) batchesOf(log replica.Log) (batches []record.Batch) {
	for offset := log.StartOffset(); offset < log.EndOffset(); {
		region, err := log.Read(offset, math.MaxInt32, true, log.EndOffset())
		r.Must(err)
		b, err := region.Bytes()
		region.Release()
		r.Must(err)
		for batch, rest, err := record.Next(b); err == nil; batch, rest, err = record.Next(rest) {
			batches = append(batches, batch)
		}
		offset = max(region.Next, offset+1)
	}
	return batches
}

// TestMirrorDeletionSeeds pauses a mirror in the middle of random transactions, until the source has removed their
// tombstones and markers. The mirror's leader is killed while it catches up. Every replica, and a consumer that has
// read the mirror all along, must end with the source's table.
func TestMirrorDeletionSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 3)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newMirrorRun(t, uint64(seed), OneNode("log.cleaner.backoff.ms=1000", smallCleaner),
				Layout{Controllers: 1, Brokers: 3, Settings: []string{"default.replication.factor=3", smallCleaner}})
			r.Must(r.Src.CreateTopic("t", 1, 1, quickCompaction...))
			producers, writes := []*rawProducer{{id: 1}, {id: 2}, {id: 3}}, 0
			write := func(steps int) {
				for range steps {
					var pairs []string
					for range 1 + r.Workload.IntN(3) {
						writes++
						pairs = append(pairs, fmt.Sprintf("k%d", r.Workload.IntN(20))+[]string{"", fmt.Sprint("=", writes)}[r.Workload.IntN(2)])
					}
					switch p := producers[r.Workload.IntN(len(producers))]; {
					case r.Workload.Chance(0.4):
						r.Produce(r.Src, "t", pairs...)
					case p.isOpen && r.Workload.Chance(0.5):
						p.end(r, r.Src, r.Workload.Chance(0.5))
					default:
						p.write(r, r.Src, pairs...)
					}
					r.RunFor(r.Workload.Between(0, 200*time.Millisecond))
				}
			}
			endAll := func() {
				for _, p := range producers {
					if p.isOpen {
						p.end(r, r.Src, r.Workload.Chance(0.5))
					}
				}
			}
			spec := r.spec("t")
			spec.Groups, spec.Throttle = new(""), new(int64(2000)) // so that the catching up takes several fetches
			r.Must(r.create(spec))
			write(30)
			r.RunFor(2 * time.Second)
			consumed, position := map[string]string{}, int64(0)
			consume := func() {
				if _, p, err := LeaderReplica(r.Dst, "t", 0); err == nil && p.Log() != nil {
					position, err = readCommitted(p.Log(), position, consumed)
					r.Must(err)
				}
			}
			consume()

			r.Must(r.do(protocol.MirrorPause))
			write(5 + r.Workload.IntN(30))
			endAll()
			r.Idle(r.Workload.Between(8*time.Second, 30*time.Second))
			write(r.Workload.IntN(10))
			endAll()
			r.Must(r.do(protocol.MirrorResume))
			r.RunFor(r.Crashes.Between(0, 3*time.Second))
			consume()
			leader, _, err := LeaderReplica(r.Dst, "t", 0)
			r.Must(err)
			r.Dst.Kill(leader)
			r.Idle(4 * time.Second)
			r.Dst.Restart(leader)
			r.RunUntil(time.Minute, func() bool { return r.Dst.AllRunning() && r.Dst.AllInSync() })

			r.Await(func() error {
				_, err := r.attempt(mirrorapi.Promotion{})
				if err != nil && r.hasStoppedAtContestedGap() {
					t.Skip("two transactions compete for a gap, so the partition has stopped, as it should")
				}
				return err
			})
			r.RunFor(100 * time.Millisecond) // for the other brokers
			want, err := r.sameCommittedTable("t")
			r.Must(err)
			r.Expect(!r.HasLogged("Set a log aside"), "a follower has taken the source's gaps for its leader's compaction")
			consume()
			r.Expect(maps.Equal(consumed, want), "the consumer has %v, and the source %v", consumed, want)
		})
	}
}
