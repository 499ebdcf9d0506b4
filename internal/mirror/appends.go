package mirror

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// plainAppend adds fetched records to a log that they simply continue. That needs no decision, so a
// background job does it. The connections then use several cores, and a slow disk does not block the queue.
type plainAppend struct {
	p *partition // only for the queue

	replica     *replica.Partition
	leaderEpoch int32
	end         int64
	records     []byte
	mapID       func(int64) int64

	appended summary
	bytes    int
	left     []byte // translated batches that the job leaves to the queue
	err      error
}

// isContinuedBy reports whether a response has records that, unless they have a gap, need no decision.
func (p *partition) isContinuedBy(d *protocol.FetchResponsePartitionData) bool {
	if len(d.Records) == 0 || p.step != copying || !p.isVerified || p.restoration != nil || p.offset != p.end || d.HighWatermark < p.end {
		return false
	}
	log := p.replica.Log()
	return log != nil && log.StartOffset() < p.end
}

func (p *partition) beginAppend(d *protocol.FetchResponsePartitionData) *plainAppend {
	p.syncedMs = p.caughtUpMs()
	p.sourceStart, p.sourceEnd, p.lastCopy, p.job = d.LogStartOffset, d.HighWatermark, p.m.s.Env.Monotonic(), appending
	if p.isReplicated() {
		p.uncommitted = 0
	}
	return &plainAppend{p: p, replica: p.replica, leaderEpoch: p.leaderEpoch, end: p.end, records: d.Records, mapID: p.producerIDMapping()}
}

// run is the job's part. After an error, the partition is compared with the source again.
func (a *plainAppend) run() error {
	batches, err := translate(a.records, a.mapID)
	switch {
	case err != nil:
		return errDamaged(a.end, err)
	case len(batches) == 0:
		return nil // the response was full
	}
	s := summarize(batches, a.end)
	if s.hasGap || record.Batch(batches).BaseOffset() != a.end {
		a.left = batches
		return nil
	}
	if err := a.replica.AppendMirrored(a.leaderEpoch, a.end, -1 /* restartAt */, batches); err != nil {
		return fmt.Errorf("cannot append to the local log: %w", err)
	}
	a.appended, a.bytes = s, len(batches)
	return nil
}

// runAppends calls done when the appends of a fetch that was sent at sentMs have ended.
func (f *fetcher) runAppends(appends []*plainAppend, sentMs int64, done func()) {
	if len(appends) == 0 {
		done()
		return
	}
	s := f.m.s
	s.Env.Go("append mirrored records", func() {
		for _, a := range appends {
			a.err = a.run()
		}
		s.queue.Post("mirrored records appended", func() {
			for _, a := range appends {
				f.endAppend(a, sentMs)
			}
			done()
		})
	})
}

func (f *fetcher) endAppend(a *plainAppend, sentMs int64) {
	p := a.p
	defer p.checkInvariants()
	if p.job = noJob; a.bytes > 0 {
		p.advance(a.appended, a.bytes)
	}
	switch {
	case p.isWaiting():
		f.m.refreshIn(0)
	case p.fetcher != f:
	case a.err != nil:
		p.fail(a.err)
	case a.bytes > 0, a.left != nil && p.append(a.left, sentMs):
		f.markDirty(p)
		p.onCopied(sentMs)
	}
}
