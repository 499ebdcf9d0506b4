package backup

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/cut"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// olderEpochPatience is how long a leader epoch below a known one passes for outdated metadata.
const olderEpochPatience = 2 * time.Minute

// partition is a partition of the checkpoint, whose entry the round may change.
type partition struct {
	*archive.Partition
	r      *round
	topic  *topic
	name   source.Partition
	leader source.Leader
	err    error // ends the round's work on the partition

	// The readings: the log start offset, and the high watermark twice.
	start, first, second int64
	isTruncated          bool         // the log no longer has the copy's last batch
	mustCompare          bool         // the next fetch is for the copy's last record
	late                 []cut.Marker // the commit markers from first on
}

// addPartition gives the checkpoint a partition, with what the last one knew of it.
func (r *round) addPartition(t *topic, index int32) {
	key, entry := archive.PartitionKey(t.ID, index), archive.Partition{}
	if previous := r.checkpoint.State.Partitions[key]; previous != nil {
		if entry = *previous; entry.Next != nil {
			entry.Next = new(*entry.Next)
		}
		entry.Current.SyncedMs = cmp.Or(entry.Current.SyncedMs, r.last.FromMs)
	} else {
		entry.Current = r.newCopy(0)
	}
	name := source.Partition{Topic: t.name, Index: index}
	r.checkpoint.State.Partitions[key] = &entry
	r.partitions = append(r.partitions, &partition{Partition: &entry, r: r, topic: t, name: name, leader: r.metadata.Leader(name)})
}

func (r *round) newCopy(start int64) archive.Copy {
	now := r.task.NowMs()
	return archive.Copy{ID: r.task.Env.Rand().Uint64(), CreatedMs: now, SyncedMs: now, First: start, End: start, LastEpoch: -1}
}

// restart begins a new copy at the log start. Earlier checkpoints keep the old one.
func (p *partition) restart(start int64) {
	delete(p.r.olderSince, p.Current.ID)
	p.Start, p.Current, p.Next, p.late = start, p.r.newCopy(start), nil, nil
}

// reconcile makes the copy continue the log that the readings describe.
func (p *partition) reconcile() {
	r, c := p.r, &p.Current
	isOlder := p.leader.Epoch >= 0 && p.leader.Epoch < p.LeaderEpoch
	if now := r.task.Env.Monotonic(); !isOlder {
		delete(r.olderSince, c.ID)
	} else if r.olderSince[c.ID] = cmp.Or(r.olderSince[c.ID], now); now-r.olderSince[c.ID] < olderEpochPatience {
		p.err = fmt.Errorf("its leader epoch has gone back from %d to %d", p.LeaderEpoch, p.leader.Epoch)
		return
	}
	start := min(p.start, p.second)
	switch {
	case c.End > c.First && (isOlder || p.isTruncated || p.second < max(c.End, c.Needs)):
		p.restartAfterLoss()
	case start > c.End:
		if p.topic.previous != nil && (c.End > 0 || c.CreatedMs < r.checkpoint.FromMs && p.topic.FirstMs > 0) && !p.isPurged(start) {
			p.noteMissed(start)
		}
		p.restart(start)
	case c.End == c.First && start != c.First:
		p.restart(start)
	default:
		p.Start = max(p.Start, start) // a new leader's can be lower
	}
	if p.LeaderEpoch = max(p.leader.Epoch, 0); p.Next != nil && p.Next.End < p.Start {
		p.Next = nil
	}
	p.mustCompare = p.mayHaveBeenReplaced()
}

func (p *partition) noteMissed(start int64) {
	r, from := p.r, p.Current.End
	r.logger.Warn("The cluster deleted records before the backup had copied them; raise the topic's retention or the backup's throttle",
		"partition", p.name, "from", from, "to", start-1)
	r.status.MissedOffsets += start - from
	p.topic.Missed, p.topic.MissedMs = fmt.Sprintf("offsets %d to %d of partition %d", from, start-1, p.name.Index), r.task.NowMs()
}

// deleteRetentionMs returns for how long the cleaner has at least kept a tombstone or a marker.
func (t *topic) deleteRetentionMs() int64 {
	lowest := int64(math.MaxInt64)
	for _, known := range []*archive.Topic{t.Topic, cmp.Or(t.previous, t.Topic)} {
		ms, err := strconv.ParseInt(known.Setting("delete.retention.ms"), 10, 64)
		if err != nil {
			ms = (24 * time.Hour).Milliseconds()
		}
		lowest = min(lowest, ms)
	}
	return lowest
}

// target returns the offset that the current copy must reach.
func (p *partition) target() int64 { return max(p.second, p.Current.Needs) }

// finish returns why the checkpoint is not the partition's state at its time. Otherwise it replaces the
// current copy by a full copy that has caught up.
func (p *partition) finish() error {
	switch c := &p.Current; {
	case p.err != nil:
		return p.err
	case c.End < p.target():
		return fmt.Errorf("the copy is at offset %d of %d", c.End, p.target())
	case p.mustCompare:
		return errors.New("its last record has not been compared with the cluster's yet")
	case len(p.Aborts) > 0 && c.Needs > p.first:
		return errors.New("the cleaner may have removed values in favor of a transaction that is too late for this checkpoint")
	}
	if next := p.Next; next != nil && next.End == p.Current.End && next.Needs <= p.first {
		p.Current, p.Next = *next, nil
		delete(p.r.backoffs, backoffKey{p.name, false})
	}
	delete(p.r.backoffs, backoffKey{p.name, true})
	p.Current.SyncedMs = 0
	return nil
}
