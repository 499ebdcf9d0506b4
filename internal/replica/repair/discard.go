package repair

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/scrub"
)

// Damage that no replica can repair stops consumers, new replicas, the cleaner and the transaction
// coordinator. Only an operator can decide to go on without those records, by naming their segment in
// discardSetting.

const discardSetting = "ottla.log.repair.discard.segments"

// segmentName returns the job's segment as discardSetting names it, such as "orders-0:1200".
func (j *job) segmentName() string { return fmt.Sprintf("%s:%d", j.partition.Name(), j.base) }

func (j *job) mayDiscard() bool {
	settings := j.m.Image().Configs.Layers(j.m.Config).Effective()
	return slices.Contains(settings.List(discardSetting), j.segmentName())
}

// discard rebuilds the segment with the holes that other replicas can fill, and without its other damage.
func (j *job) discard(fillable []scrub.Hole) {
	var holes, discarded []scrub.Hole
	for _, h := range j.report.Holes {
		if slices.Contains(fillable, h) {
			holes = append(holes, h)
		} else if h.Certain {
			holes, discarded = append(holes, h), append(discarded, h)
		}
	}
	j.rebuild(holes, discarded)
}

// saveDiscarded keeps the bytes that the rebuild leaves out, beside the segment.
func (j *job) saveDiscarded() error {
	for _, h := range j.discarded {
		path, err := j.report.SaveHole(j.m.Env.FS(), h)
		if err != nil {
			return err
		}
		j.m.Env.Logger().Error("Discarding damaged records as requested; they are lost unless another replica has them",
			"partition", j.partition.Name(), "fromOffset", h.From, "toOffset", h.To-1, "savedTo", path, "setting", discardSetting)
	}
	return nil
}
