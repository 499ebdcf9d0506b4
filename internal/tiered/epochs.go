package tiered

import (
	"math"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// repairEpochs extends the log's leader epochs back to its start, because uploads and remote reads
// identify records by epoch. They are incomplete if the checkpoint was lost, or if the log starts
// with messages of format 0 or 1.
func (p *partition) repairEpochs(log *storage.Log) error {
	extent := log.Extent()
	if len(extent.Epochs) == 0 {
		return nil
	}
	first := extent.Epochs[0]
	local, err := localEpochsBefore(log, first, extent.LocalStart)
	if err != nil {
		return err
	}
	if len(local) > 0 {
		first = local[0]
	}
	lost := append(p.catalog().EpochsBefore(first, extent.Start), local...)
	if len(lost) == 0 {
		return nil
	}
	p.m.env.Logger().Info("Restoring leader epochs", "partition", p.id, "from", lost[0].Start)
	return log.PrependEpochs(lost, extent)
}

// localEpochsBefore finds the epochs between an offset and the first known one by binary search.
func localEpochsBefore(log *storage.Log, first checkpoint.EpochStart, from int64) (epochs []checkpoint.EpochStart, err error) {
	for from < first.Start {
		epoch, err := batchEpoch(log, from)
		epoch = max(epoch, 0) // a message without an epoch counts as epoch 0, on which all replicas agree
		if err != nil || epoch > first.Epoch {
			return epochs, err
		}
		epochs = append(epochs, checkpoint.EpochStart{Epoch: epoch, Start: from})
		from++
		for to := first.Start; from < to; {
			middle := from + (to-from)/2
			switch found, err := batchEpoch(log, middle); {
			case err != nil:
				return nil, err
			case found > epoch:
				to = middle
			default:
				from = middle + 1
			}
		}
	}
	return epochs, nil
}

// batchEpoch returns the epoch of the first batch from an offset on, or MaxInt32 if there is none.
// The result is negative for a message of format 0 or 1, which has no epoch.
func batchEpoch(log *storage.Log, offset int64) (int32, error) {
	s, err := log.Read(offset, 1, true, math.MaxInt64)
	defer s.Release()
	if err != nil || s.Len == 0 {
		return math.MaxInt32, err
	}
	b, err := s.Bytes()
	if err != nil {
		return 0, err
	}
	return record.Batch(b).LeaderEpoch(), nil
}
