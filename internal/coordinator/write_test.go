package coordinator_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/kerr"
)

func loadedRig() (*rig, *memlog.Log) {
	r := newRig()
	r.rt.Load(0, 0)
	r.settle()
	return r, r.logs.Partition(0)
}

// run runs an event and returns the names of the errors that its writes ended with.
func (r *rig) run(event func(sh *coordinator.Shard, done func(error))) (results []string) {
	done := func(err error) { results = append(results, kerr.Name(kerr.Code(err))) }
	r.rt.Do(0, "event", func(c *counter) { event(c.sh, done) }, done)
	r.world.RunFor(100 * time.Millisecond)
	return results
}

func ones(n int) []coordinator.Record {
	return slices.Repeat([]coordinator.Record{{Key: make([]byte, 1000), Value: []byte{1}}}, n)
}

func TestConcurrentWritesShareABatch(t *testing.T) {
	r, log := loadedRig()
	committed := 0
	for range 20 {
		r.rt.Do(0, "add", func(c *counter) {
			c.sh.Write(ones(2), func(err error) {
				expect(t, "error and high watermark at the response", fmt.Sprint(err, log.HighWatermark()), "<nil> 40")
				committed++
			})
		}, func(err error) { t.Error(err) })
	}
	r.world.RunFor(100 * time.Millisecond)
	expect(t, "responses, batches", []int{committed, len(log.Batches())}, []int{20, 1})
}

func TestLargeWrites(t *testing.T) {
	r, log := loadedRig()
	got := r.run(func(sh *coordinator.Shard, done func(error)) { sh.Write(ones(2500), done) })
	expect(t, "an atomic write over the limit", fmt.Sprint(got, r.last.sum), "[UNKNOWN_SERVER_ERROR] 0")
	got = r.run(func(sh *coordinator.Shard, done func(error)) { sh.WriteEach(ones(2500), done) })
	expect(t, "a non-atomic write", fmt.Sprint(got, r.last.sum, len(log.Batches())), "[NONE] 2500 3")
	r.run(func(sh *coordinator.Shard, done func(error)) { sh.Write(ones(700), done); sh.Write(ones(700), done) })
	expect(t, "an atomic write is not split", log.Batches()[4].BaseOffset(), 3200)
}

func TestFailedFlushReloadsTheShard(t *testing.T) {
	r, log := loadedRig()
	r.run(func(sh *coordinator.Shard, done func(error)) { sh.Write(ones(1), done) })
	got := r.run(func(sh *coordinator.Shard, done func(error)) {
		sh.Write(ones(5), done)
		log.Refuse(kerr.NotEnoughReplicas)
	})
	expect(t, "after the failure", fmt.Sprint(got, r.last.sum), "[NOT_COORDINATOR] 1")
	log.Refuse(nil)
	got = r.run(func(sh *coordinator.Shard, done func(error)) { sh.Write(ones(2), done) })
	expect(t, "after recovery", fmt.Sprint(got, r.last.sum), "[NONE] 3")
}

// A follower's high watermark may cover another leader's records at the offsets of a lost write.
func TestFollowerHighWatermarkCommitsNothing(t *testing.T) {
	r, log := loadedRig()
	var got []string
	log.Hold()
	r.add(1, &got)
	log.Refuse(memlog.NotLeader)
	log.Commit()
	r.settle()
	r.rt.Unload(0, 1)
	r.settle()
	expect(t, "response", got, []string{"1 NOT_COORDINATOR"})
}
