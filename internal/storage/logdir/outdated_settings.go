package logdir

import (
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/storage/space"
)

// A broker that is cut off from the controllers may have outdated settings. If it deleted by them and
// led again later, its followers would adopt its log start offset. Retention and compaction therefore
// wait for current settings, but only while there is disk space to wait with.

const (
	// minFreePercent is the free part of a volume below which deletion does not wait.
	minFreePercent = 20
	// retentionRetry is how often a retention check that has skipped logs asks again, if no new image wakes it.
	retentionRetry = time.Second
	// retentionWarnAfter keeps an election or a busy metadata loader out of the server's log.
	retentionWarnAfter = 30 * time.Second
)

// retentionWait belongs to the Manager's queue, apart from wantsWake.
type retentionWait struct {
	wantsWake                atomic.Bool // the last check has skipped logs, and no repetition is queued
	active, retrying, warned bool
	since                    time.Duration // on the monotonic clock
}

func (m *Manager) settingsCurrent() bool {
	return m.opts.SettingsCurrent == nil || m.opts.SettingsCurrent()
}

// OnMetadataApplied resumes the retention and compaction that wait for current settings. Call it whenever the logs
// have been given the settings of a new image. It does not block.
func (m *Manager) OnMetadataApplied() {
	if !m.settingsCurrent() {
		return
	}
	m.cleaner.Wake()
	if m.retentionWait.wantsWake.Swap(false) {
		m.ApplyRetention()
	}
}

// mayDeleteIn reports whether retention and compaction may act on the settings of a directory's logs.
func (m *Manager) mayDeleteIn(d *directory) bool {
	if m.settingsCurrent() || !m.opts.Space.Volume(d.Path).Allows(space.Produced) {
		return true
	}
	total, free, err := m.fsys.Usage(d.Path)
	return err != nil || total <= 0 || free < total/100*minFreePercent
}

// deletionFilter returns mayDeleteIn for one pass over the logs, which asks once for each directory.
func (m *Manager) deletionFilter() func(*directory) bool {
	verdicts := map[*directory]bool{}
	return func(d *directory) bool {
		if _, ok := verdicts[d]; !ok {
			verdicts[d] = m.mayDeleteIn(d)
		}
		return verdicts[d]
	}
}

// retryRetentionIf ends a retention check, which has skipped logs or not.
func (m *Manager) retryRetentionIf(skipped bool) {
	w := &m.retentionWait
	w.wantsWake.Store(skipped)
	if !skipped {
		if w.warned {
			m.env.Logger().Info("Resumed retention and compaction", "metadataIsCurrent", m.settingsCurrent())
		}
		w.active, w.warned = false, false
		return
	}
	if !w.active {
		w.active, w.since = true, m.env.Monotonic()
	}
	if !w.retrying {
		w.retrying = true
		m.queue.After(retentionRetry, "retry retention", m.retryRetention)
	}
}

// retryRetention repeats a check once the settings are current. Until then, the periodic checks and a
// full disk find the directories that are short of space.
func (m *Manager) retryRetention() {
	w := &m.retentionWait
	w.retrying = false
	switch {
	case !w.active || m.Stopped():
	case m.settingsCurrent():
		w.wantsWake.Store(false)
		m.ApplyRetention()
	default:
		if !w.warned && m.env.Monotonic()-w.since >= retentionWarnAfter {
			w.warned = true
			m.env.Logger().Warn("Suspended retention and compaction, because this broker's topic settings may be outdated; "+
				"check its connection to the controllers", "resumesBelowFreePercent", minFreePercent)
		}
		m.retryRetentionIf(true)
	}
}
