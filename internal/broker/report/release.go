package report

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/protocol"
)

// releases holds the leaderships that this broker has released, until their leader epochs end. The
// controller that asked for them ends each, with a new leader or with the same one.
type releases struct {
	controllerEpoch int32
	leaderEpochs    map[protocol.PartitionID]int32
}

// SetSuspect passes on whether the controller thinks that this broker looks sick. Only a broker that
// reports hears which leaderships it should release.
func (r *Reporter) SetSuspect(suspect bool) {
	if r.suspect.Swap(suspect) || !suspect {
		return
	}
	r.queue.Post("suspect", func() {
		if !r.troubled {
			r.checkHealth()
		}
	})
}

// release releases what it can of the leaderships that a controller asks for, and reports whether any
// of those is new.
func (r *Reporter) release(wanted protocol.Handovers) (isNew bool) {
	if wanted.ControllerEpoch < max(r.releases.controllerEpoch, r.Image().Provenance.Epoch) {
		return false
	}
	for _, l := range wanted.Leaderships {
		if p, err := r.Replicas.PartitionByID(l.TopicID, l.Partition); err == nil && p.Release(l.LeaderEpoch) {
			epoch, known := r.releases.leaderEpochs[l.PartitionID]
			isNew = isNew || !known || epoch != l.LeaderEpoch
			r.releases.controllerEpoch, r.releases.leaderEpochs[l.PartitionID] = wanted.ControllerEpoch, l.LeaderEpoch
		}
	}
	return isNew
}

// released returns the releases in force. Metadata of a later controller epoch shows all that the asking
// controller has done, so the broker then withdraws the remaining releases. The next controller may be
// Kafka, which would never end them.
func (r *Reporter) released() protocol.Handovers {
	img, list := r.Image(), protocol.Handovers{ControllerEpoch: r.releases.controllerEpoch}
	for _, id := range slices.SortedFunc(maps.Keys(r.releases.leaderEpochs), comparePartitions) {
		epoch, state := r.releases.leaderEpochs[id], img.Topics.ByID(id.TopicID).Partition(id.Partition)
		p, err := r.Replicas.PartitionByID(id.TopicID, id.Partition)
		switch {
		case err != nil || state == nil || state.LeaderEpoch > epoch:
			delete(r.releases.leaderEpochs, id)
		case img.Provenance.Epoch > list.ControllerEpoch:
			delete(r.releases.leaderEpochs, id)
			p.Withdraw(epoch)
		default:
			list.Leaderships = append(list.Leaderships, protocol.Leadership{PartitionID: id, LeaderEpoch: epoch})
		}
	}
	return list
}
