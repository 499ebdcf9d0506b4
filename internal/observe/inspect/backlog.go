package inspect

import (
	"context"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/replica"
)

// This file has the queries with which a group coordinator asks the leaders of partitions what waits for its groups.

// ledEnds returns the high watermarks of those partitions of some topics that the broker leads.
var ledEnds = defineOnBroker("ends", func(i *Inspector, _ context.Context, topics []string) (group.Ends, error) {
	all, img := group.Ends{}, i.n.Image()
	for _, name := range topics {
		t := img.Topics.ByName(name)
		if t == nil {
			continue
		}
		for index, state := range t.Partitions {
			if state.Leader != i.n.ID() {
				continue
			}
			if _, log := i.replica(name, int32(index)); log != nil {
				if all[name] == nil {
					all[name] = map[int32]int64{}
				}
				all[name][int32(index)] = log.HighWatermark()
			}
		}
	}
	return all, nil
})

// backlog describes the records from an offset to the high watermark.
type backlog struct {
	Place
	// Oldest and Newest say how long ago the first and the last batch were written.
	Oldest, Newest time.Duration
	// IsBlocked is set if the first batch is not before the last stable offset, so that read_committed consumers cannot read it.
	IsBlocked bool
}

// backlogsAt describes the backlog at each place whose partition the broker leads, and at which records wait.
var backlogsAt = defineOnBroker("backlogs", func(i *Inspector, ctx context.Context, places []Place) (all []backlog, _ error) {
	nowMs := i.n.Env().Now().UnixMilli()
	for _, at := range places {
		if p, log := i.replica(at.Topic, at.Partition); log != nil && p.IsLeader() && ctx.Err() == nil {
			if b, exists := readBacklog(log, at, nowMs); exists {
				all = append(all, b)
			}
		}
	}
	return all, nil
})

// maxSkippedBatches bounds the markers and aborted batches that readBacklog passes in its search for a record.
const maxSkippedBatches = 16

// readBacklog passes transaction markers and aborted batches. librdkafka commits no offset for them, so an idle group
// can have lag for ever.
func readBacklog(log replica.Log, at Place, nowMs int64) (_ backlog, exists bool) {
	offset := max(at.Offset, log.LocalStartOffset())
	for range maxSkippedBatches {
		first, _, err := readBatch(log, offset, 0)
		if err != nil || first == nil {
			break
		}
		if first.IsControl() || aborted(log, first) {
			offset = first.NextOffset()
			continue
		}
		// Producers choose the timestamps, and a mirror's or a stream processor's can be hours old. So the timestamps give only
		// the distance from the first batch to the last, and the log knows when that one has arrived.
		b := backlog{Place: at, Newest: duration.Millis(nowMs - log.LastAppendMs()), IsBlocked: offset >= log.LastStableOffset()}
		b.Oldest = b.Newest
		if last, _, err := readBatch(log, log.HighWatermark()-1, 0); err == nil && last != nil {
			b.Oldest = duration.Millis(nowMs - log.LastAppendMs() + min(max(last.MaxTimestamp()-first.MaxTimestamp(), 0), nowMs))
		}
		return b, true
	}
	return backlog{}, false
}
