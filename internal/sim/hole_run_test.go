package sim_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// holeRun is a partition with distinct keys in many small segments. No cleaner runs.
type holeRun struct {
	*pairRun
	members []*Member // the replicas
	want    table
}

const holeKeys = 90

func newHoleRun(t *testing.T, seed uint64, policy string, replicas int, settings ...string) *holeRun {
	t.Helper()
	r := &holeRun{pairRun: &pairRun{tableRun: newTableRun(t, seed, nil, settings...)}}
	r.topic = "pair"
	r.must(r.CreateTopic(r.topic, 1, int16(replicas), "cleanup.policy="+policy, "min.compaction.lag.ms=86400000",
		"internal.segment.bytes=1000", "min.insync.replicas=1", "follower.replication.throttled.replicas=*"))
	r.RunFor(time.Second)
	for _, id := range r.NewestImage().Topics.Partition(r.topic, 0).Replicas {
		r.members = append(r.members, r.Broker(id))
	}
	r.leader = r.members[0]
	r.follower = r.members[replicas-1]
	return r
}

// write writes the i-th key. Two keys in ten have an idempotent producer of their own, which is idle afterwards.
// With transactions, three in ten are in one, and every other transaction is aborted.
func (r *holeRun) write(a *Actor, i int, hasTransactions bool) {
	key, mayTransact := fmt.Sprint("key", i), hasTransactions && i < holeKeys-20
	if i%10 < 2 {
		r.putIdempotent(a, key, int64(100+i))
	} else {
		r.put(a, key, "value", mayTransact && i%10 >= 3 && i%10 <= 5)
	}
	if mayTransact && i%10 == 9 {
		r.endTransaction(a, i%20 == 9)
	}
}

func (r *holeRun) putIdempotent(a *Actor, key string, producerID int64) {
	b := record.NewBuilder(0, record.None)
	b.SetProducer(producerID, 0, 0)
	b.Append(a.Client.Now().UnixMilli(), []byte(key), []byte("value"))
	batch, err := b.Build()
	a.Fail(err)
	_, err = Retry(a, a.Leader(r.topic, 0), 9, ProduceTo(r.topic, batch), func(r *protocol.ProduceResponse) int16 {
		return r.Responses[0].PartitionResponses[0].ErrorCode
	})
	a.Fail(err)
}

// serves reads a replica as a consumer does, which waits while a gap is being checked.
func (r *holeRun) serves(m *Member) table {
	r.t.Helper()
	got, err := r.readTable(m)
	for began := r.Now(); errors.Is(err, kerr.OffsetNotAvailable) && r.Now()-began < time.Minute; {
		r.RunFor(time.Second)
		got, err = r.readTable(m)
	}
	r.must(err)
	return got
}

func (r *holeRun) segmentBytes(members ...*Member) (all []byte) {
	for _, m := range members {
		for _, s := range r.logOf(m).Segments() {
			data, err := m.Machine.Disk().ReadFile(s.Path(".log"))
			r.must(err)
			all = append(all, data...)
		}
	}
	return all
}

// storedKeys counts the keys that at least one of the members has in its segments.
func (r *holeRun) storedKeys(members ...*Member) int { return countKeys(r.segmentBytes(members...)) }

func countKeys(all []byte) (n int) {
	for i := range holeKeys {
		if bytes.Contains(all, fmt.Append(nil, "key", i, "\x0avalue")) {
			n++
		}
	}
	return n
}

// differences names what a replica has otherwise than another.
func (r *holeRun) differences(m, other *Member) (names []string) {
	got, want := r.serves(m), r.serves(other)
	log, otherLog := r.logOf(m), r.logOf(other)
	if !maps.Equal(got.values, want.values) || !bytes.Equal(r.segmentBytes(m), r.segmentBytes(other)) {
		names = append(names, "records")
	}
	if got.lastStable != want.lastStable || !slices.Equal(log.AbortedTxns(0, log.EndOffset()), otherLog.AbortedTxns(0, otherLog.EndOffset())) {
		names = append(names, "transactions")
	}
	if !slices.Equal(log.Producers(), otherLog.Producers()) {
		names = append(names, "producers")
	}
	return names
}
