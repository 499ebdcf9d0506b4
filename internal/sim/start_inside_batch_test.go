package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// DeleteRecords can put a log's start inside a batch. A copy of such a log then begins below its own start.

// insideRun has a compacted partition with two replicas, whose batches each have batchRecords records.
type insideRun struct {
	*tableRun
	want map[string]int64 // the offset of each key that must remain
}

const batchRecords = 4

func newInsideRun(t *testing.T, seed uint64, settings ...string) *insideRun {
	t.Helper()
	r := &insideRun{tableRun: newTableRun(t, seed, nil, append(settings, "ottla.compaction.hold.ms=0")...), want: map[string]int64{}}
	r.createPair(slices.Concat(EagerCompaction[1:], []string{"cleanup.policy=compact,delete", "retention.ms=-1", "internal.segment.bytes=700"})...)
	r.writeAndCompact(16)
	return r
}

// writeAndCompact writes batches that each keep two keys, and delete one of an earlier batch.
func (r *insideRun) writeAndCompact(batches int) {
	r.do(func(a *Actor) {
		for range batches {
			r.serial++
			kept, last := fmt.Sprint("kept", r.serial), fmt.Sprint("last", r.serial)
			b, now := record.NewBuilder(0, record.None), a.Client.Now().UnixMilli()
			b.Append(now, []byte(kept), []byte("value"))
			b.Append(now, fmt.Append(nil, "deleted", r.serial), []byte("value"))
			b.Append(now, fmt.Append(nil, "deleted", r.serial-3), nil)
			b.Append(now, []byte(last), []byte("value"))
			batch, err := b.Build()
			a.Fail(err)
			req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
				{Name: r.topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
			}}
			_, err = Retry(a, a.Leader(r.topic, 0), 9, req, func(resp *protocol.ProduceResponse) int16 {
				p := resp.Responses[0].PartitionResponses[0]
				r.want[kept], r.want[last] = p.BaseOffset, p.BaseOffset+batchRecords-1
				return p.ErrorCode
			})
			a.Fail(err)
		}
	})
	r.traffic(3 * time.Second)
}

func (r *insideRun) leader() *Member { return r.Broker(r.partitionState().Leader) }

func (r *insideRun) follower() *Member {
	p := r.partitionState()
	return r.Broker(p.Replicas[slices.IndexFunc(p.Replicas, func(id int32) bool { return id != p.Leader })])
}

// deleteInto moves the log's start into the batch after the first one that it still has whole.
func (r *insideRun) deleteInto() {
	base := r.logOf(r.leader()).EndOffset()
	for key, offset := range r.want {
		if strings.HasPrefix(key, "kept") && offset > r.logOf(r.leader()).StartOffset() {
			base = min(base, offset)
		}
	}
	resp, err := r.Request(r.leader(), &protocol.DeleteRecordsRequest{TimeoutMs: 3000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
		Name: r.topic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: base + 1 + int64(r.Workload.IntN(batchRecords-1))}},
	}}}, 2)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode))
}

// replaceFollower lets the third broker copy the log, and returns it.
func (r *insideRun) replaceFollower() *Member {
	added := r.Brokers()[slices.IndexFunc(r.Brokers(), func(m *Member) bool { return !r.partitionState().HasReplica(m.ID) })]
	r.reassignVia(r.leader(), r.topic, []int32{r.leader().ID, added.ID})
	return added
}

func (r *insideRun) moveToOtherDirectory(m *Member) {
	target := FirstDir
	if strings.HasPrefix(r.logOf(m).Dir(), FirstDir+"/") {
		target = SecondDir
	}
	m.Machine.Do("move", func() { r.Fail(m.Node.Replicas().MoveTo(replica.TopicPartition{Topic: r.topic}, target)) })
	r.await("the move", func() bool { return strings.HasPrefix(r.logOf(m).Dir(), target+"/") })
}

// damageFirstBatch flips a bit in the batch that has the log's start.
func (r *insideRun) damageFirstBatch(m *Member) {
	log := r.logOf(m)
	region, err := log.Read(log.StartOffset(), 1, true, log.EndOffset())
	r.must(err)
	first, err := region.Bytes()
	region.Release()
	r.must(err)
	paths := []string{}
	for _, s := range log.Segments() {
		paths = append(paths, s.Path(".log"))
	}
	r.whileDown(m, func() {
		for _, path := range paths {
			if _, err := m.Machine.FS().Stat(path); err != nil {
				continue // the cleaner has replaced it during the shutdown
			}
			r.editFile(m, path, func(b []byte) []byte {
				if at := strings.Index(string(b), string(first)); at >= 0 {
					b[at+len(first)-2] ^= 1
				}
				return b
			})
		}
	})
}

// expectWhole checks that both replicas have the same start, and every key from there on.
func (r *insideRun) expectWhole() {
	r.t.Helper()
	r.RunFor(time.Second)
	r.awaitScrub()
	r.must(r.compareTables())
	start := r.logOf(r.leader()).StartOffset()
	r.expect(r.logOf(r.follower()).StartOffset() == start, "the follower starts at %d, and the leader at %d", r.logOf(r.follower()).StartOffset(), start)
	got, err := r.readTable(r.leader())
	r.must(err)
	for key, offset := range r.want {
		r.expect(offset < start || got.values[key] != "", "the key %s of offset %d is lost; the log starts at %d", key, offset, start)
	}
}

// Each seed lets such a log be copied, moved and repaired, in a random order.
func TestStartInsideABatchSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		r := newInsideRun(t, uint64(seed), fmt.Sprint("replica.fetch.max.bytes=", 1<<(seed%3*9)), fmt.Sprint("ottla.replica.streaming.enable=", seed%2 == 0))
		steps := []func(){
			func() {
				before := r.raised(condition.RecopyingReplica)
				r.replaceFollower()
				r.expectWhole()
				r.expect(r.raised(condition.RecopyingReplica) == before, "a new replica has started over")
			},
			func() { // a power cut interrupts the copy
				added := r.replaceFollower()
				added.Machine.CrashAfter(10 + r.Crashes.IntN(80))
				r.RunFor(3 * time.Second)
				added.Machine.CrashAfter(0)
				r.Kill(added)
				r.Restart(added)
			},
			func() { // the follower misses a deletion, and starts over
				away := r.follower()
				r.must(r.Shutdown(away))
				r.writeAndCompact(4)
				r.Restart(away)
			},
			func() { r.moveToOtherDirectory(pick(r.Crashes, r.leader(), r.follower())) },
			func() { r.damageFirstBatch(r.follower()) },
			func() { r.whileDown(r.leader(), func() {}) },
		}
		r.deleteInto()
		for len(steps) > 0 {
			if r.Workload.Chance(0.4) {
				r.deleteInto()
			}
			i := r.Crashes.IntN(len(steps))
			steps[i]()
			steps = slices.Delete(steps, i, i+1)
			r.expectWhole()
		}
		r.must(r.Violation)
	}
}

// A follower whose every copy ends in another start waits 1, 2, 4 and more seconds between them.
func TestAReplicaThatKeepsStartingOverWaitsLonger(t *testing.T) {
	r := newPairRun(t, "replica.fetch.backoff.ms=50")
	r.missDeletion(r.follower)
	r.must(r.SetClusterDefault("follower.replication.throttled.rate", "100"))
	r.Restart(r.follower)
	r.awaitPartialCopy()
	p, err := r.follower.Node.Replicas().Partition(replica.TopicPartition{Topic: r.topic})
	r.must(err)
	var starts []time.Duration
	log := r.logOf(r.follower)
	for end := r.Now() + 70*time.Second; r.Now() < end; r.RunFor(50 * time.Millisecond) {
		if now := r.logOf(r.follower); now != log {
			log = now
			starts = append(starts, r.Now())
		}
		// The copy forgets what it has inherited, so that its next fetch seems to follow a missed removal.
		r.follower.Machine.Do("forget", func() {
			if copied := p.Log(); copied.EndOffset() > 0 {
				r.Fail(copied.TrimCompactionHistory())
			}
		})
	}
	r.expect(len(starts) >= 4 && len(starts) <= 6, "the replica has started over at %v", starts)
	for i := 1; i < len(starts); i++ {
		r.expect(starts[i]-starts[i-1] >= time.Second<<i-100*time.Millisecond, "the replica has started over at %v", starts)
	}
	r.must(r.SetClusterDefault("follower.replication.throttled.rate", "1000000"))
	r.RunFor(time.Minute)
	r.awaitInSync()
	r.must(r.compareTables())
}
