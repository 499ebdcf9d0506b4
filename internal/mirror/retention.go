package mirror

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// A mirror topic has an unlimited retention. A planned promotion gives it the source's. A failover does not, because
// the topic may be the only copy of records that have expired while the source was away.

// pendingRetention returns the source's retention of a topic that still has an unlimited one, and otherwise nil.
func (s *Service) pendingRetention(t *topic) map[string]string {
	current := s.img.Configs.Get(image.ResourceTopic, t.name)
	if slices.ContainsFunc(mirrorledger.RetentionSettings, func(key string) bool { return current[key] != "-1" }) ||
		t.Phase == mirrorledger.Promoted && !t.Forced {
		return nil
	}
	return validSettings(config.ScopeTopic, t.Retention)
}

// unlimitedTopics returns the topics that have failed over, and have yet to get the source's retention.
func (m *mirror) unlimitedTopics() []*topic {
	return slices.DeleteFunc(m.topicsIn(mirrorledger.Promoted), func(t *topic) bool { return !cutover.IsLimited(m.s.pendingRetention(t)) })
}

// addExpiry adds to the statuses what the source's retention would delete. A background job searches the logs.
func (m *mirror) addExpiry(tk *task.Task, partitions []mirrorapi.Partition) {
	var jobs []func()
	now := m.s.nowMs()
	for i := range partitions {
		status := &partitions[i]
		p := m.partitionOf(status)
		if p == nil {
			continue
		}
		log, retention := p.replica.Log(), m.s.pendingRetention(p.topic)
		status.Expiry = new(mirrorapi.Expiry)
		if log != nil && cutover.IsLimited(retention) && strings.Contains(p.setting("cleanup.policy"), "delete") {
			jobs = append(jobs, func() { *status.Expiry = expiryOf(p.replica, log, retention, now) })
		}
	}
	tk.Wait(func(done func()) {
		m.s.Env.Go("find expired mirrored records", func() {
			for _, job := range jobs {
				job()
			}
			m.s.queue.Post("expired mirrored records found", done)
		})
	})
}

// partitionOf returns the partition that a status describes, or nil if this broker no longer leads it.
func (m *mirror) partitionOf(status *mirrorapi.Partition) *partition {
	at, exists := slices.BinarySearchFunc(m.partitions, source.Partition{Topic: status.Topic, Index: status.Partition},
		func(p *partition, name source.Partition) int { return p.name.Compare(name) })
	if !exists {
		return nil
	}
	return m.partitions[at]
}

func expiryOf(p *replica.Partition, log replica.Log, retention map[string]string, nowMs int64) (e mirrorapi.Expiry) {
	start, end, size := log.StartOffset(), log.EndOffset(), log.Size()
	remote, err := p.RemoteOnly()
	if err != nil {
		return mirrorapi.Expiry{Offsets: -1}
	}
	for _, s := range remote {
		size += s.Size
	}
	if limit, err := strconv.ParseInt(retention["retention.bytes"], 10, 64); err == nil && limit >= 0 {
		e.Bytes = max(size-limit, 0)
	}
	ms, err := strconv.ParseInt(retention["retention.ms"], 10, 64)
	if err != nil || ms < 0 || ms >= nowMs {
		return e
	}
	for _, s := range remote {
		if s.MaxTimestamp >= nowMs-ms {
			e.Offsets = max(s.From-start, 0)
			return e
		}
	}
	switch found, ok, err := log.OffsetForTimestamp(nowMs - ms); {
	case err != nil:
		e.Offsets = -1
	case ok:
		e.Offsets = max(found.Offset-start, 0)
	default:
		e.Offsets = end - start
	}
	return e
}

// applyRetention gives topics that have failed over the retention of their source, each by itself.
func (s *Service) applyRetention(tk *task.Task, req mirrorapi.Retention, principal string) ([]mirrorapi.TopicRetention, error) {
	m, err := s.usable(req.Mirror)
	if err != nil {
		return nil, err
	}
	for _, name := range req.Topics {
		if t := m.topics[name]; t == nil || t.Phase != mirrorledger.Promoted {
			return nil, invalid("mirror %s has no promoted topic %q", m.name, name)
		}
	}
	def, topics := m.def, slices.DeleteFunc(m.unlimitedTopics(), func(t *topic) bool { return len(req.Topics) > 0 && !slices.Contains(req.Topics, t.name) })
	status := s.gatherWith(tk, mirrorapi.Query{Mirror: m.name, Topics: req.Topics, Expiry: true})
	policy := topicpolicy.New(s.img.Configs.Get(image.ResourceBroker, ""))
	results := make([]mirrorapi.TopicRetention, len(topics))
	return results, task.Parallel(tk, len(topics), writesAtOnce, func(tk *task.Task, i int) error {
		t, result := topics[i], &results[i]
		*result = mirrorapi.TopicRetention{Topic: t.name, Settings: s.pendingRetention(t), Deletes: cutover.Expiring(status.of(t))}
		if t.IsOnlyCopy && len(req.Topics) == 0 {
			result.Skipped = "it had stopped and may be the only copy; name it with --topic when its records are saved"
		}
		if result.Skipped != "" {
			return nil
		}
		result.Failure = errorText(checkRetention(policy, t.name, result.Settings))
		if req.DryRun || result.Failure != "" {
			return nil
		}
		err := m.write(tk, def, []mirrorledger.TopicChange{{Name: t.name, Before: t.text, After: &t.Topic, Settings: result.Settings}})
		result.Failure = errorText(err)
		if err == nil {
			m.logger.Info("Applied the source's retention to a topic that has failed over", "topic", t.name,
				"retention", cutover.Assignments(result.Settings), "principal", principal)
		}
		return nil
	})
}

// checkRetention judges a writable topic's new retention as if a client had asked for it.
func checkRetention(policy *topicpolicy.Policy, topic string, retention map[string]string) error {
	for _, key := range mirrorledger.RetentionSettings {
		value, isSet := retention[key]
		if !isSet {
			continue
		}
		if err := policy.CheckChange(topic, topicpolicy.Change{Key: key, Old: new("-1"), New: &value}); err != nil {
			return err
		}
	}
	return nil
}
