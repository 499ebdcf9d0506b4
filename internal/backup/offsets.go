package backup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/task"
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
	r.checkpoint.TimeMs = r.task.NowMs() + 1 // the clock rounds down
	if err := r.confirmLeaders(); err != nil {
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

// confirmLeaders asks every broker for the metadata. The readings go by name and come from the leaders of
// the first metadata, so they say nothing if a topic was re-created or a leader had been deposed. Any one
// broker may be as late as that leader, but not the one that has taken over.
func (r *round) confirmLeaders() (failure error) {
	addresses, names, isConfirmed := r.metadata.Addresses(), namesOf(r.topics), false
	task.Each(r.task, len(addresses), maxFetches, func(i int, done func(*source.Metadata, error)) {
		r.cluster.MetadataAt(addresses[i], names, done)
	}, func(_ int, later *source.Metadata, err error) bool {
		if failure = cmp.Or(failure, err); err == nil {
			isConfirmed = true
			r.compareMetadata(later)
		}
		return true
	})
	if isConfirmed {
		return nil
	}
	return fmt.Errorf("cannot read the cluster's metadata again: %w", failure)
}

func (r *round) compareMetadata(later *source.Metadata) {
	for _, p := range r.partitions {
		switch at := later.Topics[p.name.Topic]; {
		case at == nil || at.Err != nil || topicID(p.name.Topic, at) != p.topic.ID:
			p.err = cmp.Or(p.err, errors.New("the brokers do not agree that the topic exists"))
		case later.Leader(p.name).Epoch > p.leader.Epoch || len(at.Leaders) > int(p.topic.Partitions):
			p.err = cmp.Or(p.err, errors.New("its metadata changed during the checkpoint"))
		}
	}
}
