package backup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// readOffsets takes the readings that define the checkpoint, and checks that each copy continues its log.
func (r *round) readOffsets() error {
	for _, p := range r.partitions {
		if p.err == nil && p.leader.Addr == "" {
			p.err = errors.New("it has no leader")
		}
	}
	r.findTruncations()
	r.listOffsets(source.Earliest, func(p *partition, offset int64) { p.start = offset })
	r.listOffsets(source.Latest, func(p *partition, offset int64) { p.first, p.second = offset, offset })
	if r.hasTransactions {
		r.cut.Settled = map[int64]bool{}
		committing, _ := r.listTransactions() // a producer that is not listed does not count as settled
		for id, is := range committing {
			r.cut.Settled[id] = !is
		}
	}
	r.listOffsets(source.Latest, func(p *partition, offset int64) { p.second = offset })
	r.checkpoint.TimeMs = r.task.NowMs() + 1   // the clock rounds down
	if err := r.confirmLeaders(); err != nil { // leaders.go
		return err
	}
	for _, p := range r.working() {
		p.reconcile()
	}
	return nil
}

// working returns the partitions for which nothing has failed.
func (r *round) working() []*partition {
	return slices.DeleteFunc(slices.Clone(r.partitions), func(p *partition) bool { return p.err != nil })
}

func (r *round) listOffsets(timestamp int64, set func(*partition, int64)) {
	partitions := r.working()
	names := make([]source.Partition, len(partitions))
	for i, p := range partitions {
		names[i] = p.name
	}
	offsets, err := task.Await(r.task, func(done func(map[source.Partition]int64, error)) {
		r.cluster.Offsets(r.metadata, names, timestamp, done)
	})
	for _, p := range partitions {
		if offset, ok := offsets[p.name]; ok {
			set(p, offset)
		} else {
			p.err = fmt.Errorf("cannot read its offsets: %w", err)
		}
	}
}

// findTruncations asks each new leader where the epoch of the copy's last batch ends, as a consumer does (KIP-320).
func (r *round) findTruncations() {
	epochs := map[source.Partition]int32{}
	for _, p := range r.working() {
		if p.Current.LastEpoch >= 0 && p.leader.Epoch > p.LeaderEpoch {
			epochs[p.name] = p.Current.LastEpoch
		}
	}
	ends, err := task.Await(r.task, func(done func(map[source.Partition]source.EpochEnd, error)) {
		r.cluster.EpochEnds(r.metadata, epochs, done)
	})
	for _, p := range r.partitions {
		if _, isAsked := epochs[p.name]; !isAsked {
			continue
		}
		if end, ok := ends[p.name]; ok {
			p.isTruncated = end.Epoch != p.Current.LastEpoch || end.Offset < p.Current.End
		} else {
			p.err = fmt.Errorf("cannot compare its new leader's log with the copy: %w", err)
		}
	}
}
