package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/mirror/deletions"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/replica"
)

// A partition that was behind for delete.retention.ms may have missed tombstones and transaction markers that the
// source has removed since. This file decides when that is so, and reads both logs for package deletions.

const (
	// auditsAtOnce bounds the audits of a mirror on one broker, and with them their memory.
	auditsAtOnce = 2
	// maxOverruns is how many audits in a row may take longer than delete.retention.ms.
	maxOverruns = 3
)

// audit is a partition's search for missed deletions.
type audit struct {
	isStarted bool // it counts towards auditsAtOnce
	isDropped atomic.Bool
	// startedMs is when the local log had been read, or 0. Until then, only a background job uses the Audit.
	startedMs int64
	*deletions.Audit
}

// readLocal reads the local log. It runs as a background job.
func (a *audit) readLocal(log *replica.CoordinatorLog, open []replica.Producer) error {
	for offset := log.StartOffset(); offset < a.End && !a.isDropped.Load(); {
		batches, err := log.Read(offset, maxPartitionBytes)
		if err != nil {
			return err
		}
		if len(batches) == 0 {
			break
		}
		if offset, err = a.ReadLocal(batches); err != nil {
			return err
		}
	}
	a.EndLocal(open)
	return nil
}

// restoration is the result of an audit.
type restoration struct {
	deletions.Restoration
	// checkedMs is the time before which the source has removed nothing that it lacks.
	checkedMs int64
}

// cleanupSettings are those of a topic at the source.
type cleanupSettings struct {
	isKnown bool // the source has responded
	values  map[string]string
}

// mayCrossGap reports whether the partition may append batches that lack offsets. If the source's cleaner has had the
// time to remove a tombstone or a marker there, it starts an audit instead.
func (p *partition) mayCrossGap(log replica.Log) bool {
	since := p.syncedMs
	if p.restoration != nil {
		since = max(since, p.restoration.checkedMs)
	}
	behindMs := p.m.s.nowMs() - since
	switch {
	case p.atSource == nil && behindMs >= pollInterval.Milliseconds():
		p.readCleanupSettings()
	case p.atSource != nil && !p.atSource.isKnown:
	case behindMs < p.deleteRetentionMs() || !strings.Contains(p.cleanupSetting("cleanup.policy"), "compact"):
		return true
	default:
		p.beginAudit(log)
	}
	return false
}

// readCleanupSettings asks the source, because the topic here gets the changes of a pause only after the copying has resumed.
func (p *partition) readCleanupSettings() {
	asked, name := new(cleanupSettings), p.name.Topic
	p.atSource = asked
	p.fetcher.markDirty(p)
	p.m.link.Settings(p.m.metadata, []string{name}, []string{"cleanup.policy", "delete.retention.ms"}, func(all map[string]source.Settings, err error) {
		if p.atSource != asked {
			return
		}
		if err = cmp.Or(err, all[name].Err); err != nil {
			p.fail(err)
			return
		}
		asked.isKnown, asked.values = true, all[name].Values
	})
}

func (p *partition) cleanupSetting(key string) string {
	if p.atSource != nil && p.atSource.values[key] != "" {
		return p.atSource.values[key]
	}
	return p.setting(key)
}

func (p *partition) deleteRetentionMs() int64 {
	ms, _ := strconv.ParseInt(p.cleanupSetting("delete.retention.ms"), 10, 64)
	return ms
}

// beginAudit stops the appends, and has the source's log read from its start.
func (p *partition) beginAudit(log replica.Log) {
	p.audit, p.restoration, p.failure.cause = &audit{Audit: deletions.NewAudit(p.end)}, nil, ""
	p.step, p.offset = auditing, max(p.sourceStart, log.StartOffset())
	p.fetcher.markDirty(p)
	p.m.waitingAudits = append(p.m.waitingAudits, p)
	p.m.startAudits()
}

// startAudits has the local logs of waiting partitions read.
func (m *mirror) startAudits() {
	for ; len(m.waitingAudits) > 0 && m.audits < auditsAtOnce; m.waitingAudits = m.waitingAudits[1:] {
		p := m.waitingAudits[0]
		a := p.audit
		if a == nil || a.isStarted {
			continue
		}
		a.isStarted, m.audits = true, m.audits+1
		m.s.Env.Go("read mirrored keys", func() {
			reader, err := m.s.Replicas.CoordinatorLog(p.name.Topic, p.name.Index)
			if log := p.replica.Log(); err == nil && log == nil {
				err = errors.New("it is offline")
			} else if err == nil {
				err = a.readLocal(reader, log.OpenTransactions())
			}
			m.s.queue.Post("mirrored keys read", func() {
				switch {
				case p.audit != a:
				case errors.Is(err, deletions.ErrTooManyKeys):
					p.stopAudit(err)
				case err != nil:
					p.fail(fmt.Errorf("cannot read the local log: %w", err))
				default:
					a.startedMs = m.s.nowMs()
				}
			})
		})
	}
}

// dropAudit frees the place of the partition's audit, if it has one.
func (p *partition) dropAudit() {
	a := p.audit
	if p.audit = nil; a == nil {
		return
	}
	if a.isDropped.Store(true); a.isStarted {
		p.m.audits--
		p.m.startAudits()
	}
}

func (p *partition) stopAudit(cause error) {
	p.stop("the mirror was behind for longer than delete.retention.ms, and cannot find the deletions that it has missed after offset %d: %v",
		p.end-1, cause)
}

// continueAudit takes the batches of a fetch at p.offset. Once it has all, the partition copies again.
func (p *partition) continueAudit(batches []byte) {
	a := p.audit
	if a.startedMs == 0 {
		return
	}
	if p.m.s.nowMs()-a.startedMs >= p.deleteRetentionMs() { // a value that was read may be deleted without a trace by now
		if p.overruns++; p.overruns >= maxOverruns {
			p.overruns = 0
			p.stopAudit(errors.New("reading the source's log takes longer than that too; raise it or the throttle, and run ottla mirror resume"))
		} else {
			p.fail(errors.New("reading the source's log for missed deletions took longer than delete.retention.ms"))
		}
		return
	}
	next, err := a.ReadSource(batches)
	if err != nil {
		p.stopAudit(err)
		return
	}
	if len(batches) > 0 {
		p.offset = next
	}
	if p.offset < p.sourceEnd {
		return
	}
	// The restored records get an old timestamp, so that a new leader audits again.
	planned, err := a.Plan(p.sourceStart, !p.topic.SourceID.IsZero(), p.syncedMs)
	if err != nil {
		p.stopAudit(err)
		return
	}
	p.dropAudit()
	p.restoration = &restoration{planned, a.startedMs}
	p.step, p.offset, p.overruns = copying, p.end, 0
	p.fetcher.markDirty(p)
	if keys, transactions := p.restoration.Missed(); keys+transactions > 0 {
		p.m.logger.Warn("The source has removed tombstones or transaction markers before the mirror could copy them; writing them again",
			"partition", p.name, "deletedKeys", keys, "abortedTransactions", transactions, "firstOffset", p.end)
	}
}
