package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/pacing"
)

// This file connects a client's acks=all append to package pacing, which delays it while its followers are
// seconds behind.

// Admit reports whether a may be appended now. Otherwise the caller calls AwaitAdmission, or gives a up.
func (m *Manager) Admit(a *Append) bool {
	if a.Acks != AcksAll {
		return true
	}
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Err == nil {
			a.paced.Add(&e.Partition.paced, len(e.Records))
		} else {
			a.paced.Add(nil, 0)
		}
	}
	if m.Pacer.Admit(&a.paced) {
		return true
	}
	if slices.ContainsFunc(a.Entries, func(e AppendEntry) bool { return e.Err == nil && e.Partition.hasBacklog() }) {
		return false
	}
	a.paced.NoteNoBacklog()
	return m.Pacer.Admit(&a.paced)
}

// LatestWriteTime returns how long the slowest of a's partitions has taken for its latest write with acks=all.
func (a *Append) LatestWriteTime() (took time.Duration) {
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Err == nil && a.Acks == AcksAll {
			took = max(took, e.Partition.paced.LatestWriteTime())
		}
	}
	return took
}

// hasBacklog reports whether a write would wait behind many uncommitted bytes. It may read the log's index.
func (p *Partition) hasBacklog() bool {
	log := p.Log()
	if log == nil {
		return false
	}
	bytes, err := log.BytesBetween(log.HighWatermark(), log.EndOffset())
	return err != nil || bytes >= pacing.SmallBytes
}

// AwaitAdmission calls resume in a job, once a may be appended or the monotonic deadline has passed.
func (m *Manager) AwaitAdmission(a *Append, deadline time.Duration, resume func(admitted bool)) {
	m.Pacer.Await(&a.paced, deadline, func(admitted bool) {
		for i := range a.Entries {
			if e := &a.Entries[i]; !admitted && e.Err == nil {
				e.Partition.noteRefusedWrite()
			}
		}
		resume(admitted)
	})
}

// Refuse fails the entries of an append that was not admitted with err, and calls done as Append does.
func (m *Manager) Refuse(a *Append, err error, done func(*Append)) {
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Err == nil {
			e.Err = err
		}
	}
	m.Append(a, done)
}

// updatePacing tells the pacer whom an append waits for. That is nobody if the append would be rejected, which
// the client must learn at once. The caller holds mu, and has changed the role, the ISR or the min ISR.
func (p *Partition) updatePacing() {
	var followers pacing.Followers
	if p.isLeader && len(p.state.ISR) >= p.effectiveMinISR() {
		for _, id := range p.state.ISR {
			if id != p.m.cfg.NodeID {
				followers = followers.With(id)
			}
		}
	}
	p.paced.SetFollowers(followers)
}

// finishPacing tells the pacer what a complete append has meant for the followers. A duplicate has cost them nothing.
func (a *Append) finishPacing() {
	outcome := pacing.Failed
	for i := range a.Entries {
		switch e := &a.Entries[i]; {
		case errors.Is(e.Err, kerr.RequestTimedOut):
			outcome = pacing.TimedOut
		case e.Err != nil || e.Info.Duplicate:
			a.paced.SkipPart(i)
		case outcome == pacing.Failed:
			outcome = pacing.Committed
		}
	}
	a.m.Pacer.Finish(&a.paced, outcome)
}
