package mirror

import (
	"strconv"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

const tieredSetting = "remote.storage.enable"

// addTiering adds the settings that tier a topic to those that it gets, if the mirror asks for that. A topic
// that is tiered already keeps its local retention, and a compacted one cannot be tiered.
func addTiering(def mirrorledger.Definition, settings, current map[string]string) {
	isTiered, _ := strconv.ParseBool(current[tieredSetting])
	if def.LocalRetentionMs > 0 && !isTiered && settings["cleanup.policy"] == "delete" {
		settings[tieredSetting], settings["local.retention.ms"] = "true", strconv.FormatInt(def.LocalRetentionMs, 10)
	}
}

// setLocalRetention applies --local-retention to a definition.
func (s *Service) setLocalRetention(def *mirrorledger.Definition, ms *int64) error {
	switch {
	case ms == nil:
		return nil
	case *ms < 0:
		return invalid("--local-retention is negative; use a duration such as 1h, or 0 to tier no more topics")
	case *ms > 0 && !s.Config.Bool("remote.log.storage.system.enable"):
		return invalid("--local-retention needs tiered storage, which broker %d lacks; set remote.log.storage.system.enable=true on all nodes", s.Config.NodeID)
	}
	def.LocalRetentionMs = *ms
	return nil
}

// probesAtOnce bounds a broker's requests to the remote store for one comparison.
const probesAtOnce = 32

// probeTier notes in the statuses which partitions cannot read their remote segments.
func (m *mirror) probeTier(tk *task.Task, partitions []mirrorapi.Partition) {
	_ = task.Parallel(tk, len(partitions), probesAtOnce, func(tk *task.Task, i int) error { // each status keeps its error
		p := m.partitionOf(&partitions[i])
		if p == nil {
			return nil
		}
		_, err := task.Receive(tk, "remote tier probed", func(done func(struct{}, error)) {
			p.replica.ProbeRemote(func(err error) { done(struct{}{}, err) })
		})
		partitions[i].TierError = errorText(err)
		return err
	})
}

func (s *Service) isTiered(topic string) bool {
	text, _ := s.img.Configs.Topic(s.Config, topic).Lookup(tieredSetting)
	isTiered, _ := strconv.ParseBool(text) // the controller has validated it
	return isTiered
}
