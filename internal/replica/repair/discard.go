package repair

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/scrub"
)

// Damage that no replica can repair stops consumers, new replicas, the cleaner and the transaction
// coordinator. Only an operator can decide to go on without those records, by naming their segment in
// discardSetting. Where another replica has the range but has compacted it differently, its batches then
// take the place of the damaged ones. That is not automatic, because they can bring a deleted key back.

const discardSetting = "ottla.log.repair.discard.segments"

// segmentName returns the job's segment as discardSetting names it, such as "orders-0:1200".
func (j *job) segmentName() string { return fmt.Sprintf("%s:%d", j.partition.Name(), j.base) }

func (j *job) substitutionHint() string {
	return fmt.Sprintf("to take just this range from another replica, although deleted keys may return, set %s=%s", discardSetting, j.segmentName())
}

func (j *job) mayDiscard() bool {
	settings := j.m.Image().Configs.Layers(j.m.Config).Effective()
	return slices.Contains(settings.List(discardSetting), j.segmentName())
}

// discard rebuilds the segment with the holes that other replicas can fill, and without its other damage.
func (j *job) discard(fillable, substituted []scrub.Hole) {
	var holes, discarded []scrub.Hole
	for _, h := range j.report.Holes {
		if slices.Contains(fillable, h) || slices.Contains(substituted, h) {
			holes = append(holes, h)
		} else if h.Certain {
			holes, discarded = append(holes, h), append(discarded, h)
		}
	}
	j.rebuild(holes, discarded, substituted)
}

// saveDiscarded keeps the bytes that the rebuild leaves out, beside the segment.
func (j *job) saveDiscarded() error {
	for _, h := range j.discarded {
		path, err := j.saveHole(h)
		if err != nil {
			return err
		}
		j.m.Env.Logger().Error("Discarding damaged records as requested; they are lost unless another replica has them",
			"partition", j.partition.Name(), "fromOffset", h.From, "toOffset", h.To-1, "savedTo", path, "setting", discardSetting)
	}
	for _, h := range j.substituted {
		path, err := j.saveHole(h)
		if err == nil {
			err = j.log.CompactAgainFrom(h.From)
		}
		if err != nil {
			return err
		}
		j.m.Env.Logger().Warn("Replacing damaged records by those of a replica that has compacted them differently, as requested; deleted keys may return",
			"partition", j.partition.Name(), "fromOffset", h.From, "toOffset", h.To-1, "savedTo", path, "setting", discardSetting)
	}
	return nil
}

func (j *job) saveHole(h scrub.Hole) (path string, err error) {
	if path, err = j.report.SaveHole(j.m.Env.FS(), h); err == nil {
		j.log.NoteKeptFile(path)
	}
	return path, err
}
