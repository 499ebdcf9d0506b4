package sim

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// DeleteRecords passes segments that have no upload, and all brokers crash before the periodic
// checkpoint. Kafka and earlier versions leave such a directory without the checkpoint.
func TestTieredStartNeverFallsBackToDeletedRecords(t *testing.T) {
	for _, c := range []struct{ uploaded, loseCheckpoint bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		playTiered(t, 1, []string{"log.flush.start.offset.checkpoint.interval.ms=3600000"}, func(r *tierRun) {
			if r.create(3, "flush.messages=1"); c.uploaded {
				r.fill(2, 30)
				r.settle()
			}
			r.Bucket().Outage = env.ErrStoreThrottled
			r.fill(4, 60)
			segments := r.log(r.leading()).Segments()
			start := segments[len(segments)-2].Base
			r.deleteRecords(start)
			r.await("the local segments are deleted", func() bool { return r.log(r.leading()).Segments()[0].Base == start })
			r.RunFor(time.Second)
			for _, m := range r.Brokers() {
				r.Kill(m)
				for _, dir := range []string{firstDir, secondDir} {
					if c.loseCheckpoint {
						_ = m.machine.Disk().RemoveFile(dir + "/" + layout.LogStartCheckpoint)
					}
				}
			}
			for _, m := range r.Brokers() {
				r.Restart(m)
			}
			r.await("a broker leads", func() bool { return r.leading() != nil })
			r.expect(c.loseCheckpoint || r.log(r.leading()).StartOffset() == start, "the log starts at %d after the crash", r.log(r.leading()).StartOffset())
			r.await("the log starts with its records", func() bool { return r.listOffset(replica.EarliestTimestamp).Offset == start })

			r.Bucket().Outage = nil
			wiped := r.replicaThat(false)
			r.must(r.StopInOrder(wiped))
			r.removeFiles(wiped, "")
			r.Restart(wiped)
			r.settle()
			r.check()
		})
	}
}
