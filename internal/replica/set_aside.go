package replica

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica/unmirrored"
)

// A leader that was elected uncleanly may lack committed records, of which a follower has the last copy.
// That follower must truncate them to get in sync, so it first copies them to a directory of their own. It
// makes no copy for a topic that allows unclean elections.
//
// The copy can take minutes, and runs as a background job. Meanwhile the fetcher goes on with its other
// partitions, and keeps repeating the fetch that leads to the truncation. The log stays whole and online,
// so it can still win an election, and a crash only makes the follower begin again.

// ErrSettingAside means that a follower cannot truncate yet. The fetcher should repeat its fetch later.
var ErrSettingAside = errors.New("the follower first sets aside the records that its leader lacks")

// setAsideRetryDelay is the pause after a failed copy.
const setAsideRetryDelay = 5 * time.Second

// tail identifies the last records of a log.
type tail struct {
	log       Log
	from, end int64
	lastEpoch int32
}

// lostTail is the state of a follower that sets records aside.
type lostTail struct {
	isBusy atomic.Bool          // a job copies, or pauses after a failure
	saved  atomic.Pointer[tail] // what the last job has copied
}

// awaitSetAside returns ErrSettingAside as long as a truncation to offset may destroy the last copy of a
// committed record. Only the partition's fetcher calls it, and holds mu for reading.
func (p *Partition) awaitSetAside(log Log, offset int64) error {
	t := tail{log: log, from: max(offset, log.StartOffset(), log.LocalStartOffset()), end: log.EndOffset(), lastEpoch: log.LatestEpoch()}
	if t.from >= t.end || !p.mayBeCommitted(log, t.from) {
		return nil
	}
	state := &p.ext.lostTail
	if state.isBusy.Load() {
		return ErrSettingAside
	}
	if prefersAvailability(p.m.Image(), p.Topic) {
		p.clearBlockedTruncation()
		return nil
	}
	if saved := state.saved.Load(); saved != nil && saved.covers(t) {
		return nil
	}
	state.isBusy.Store(true)
	s := p.state
	p.m.env.Go("set records aside", func() { p.saveTail(t, s) })
	return ErrSettingAside
}

// prefersAvailability reports whether the metadata log allows unclean elections for a topic, whose owner has so given
// up these records. A follower's own settings do not count, because they order no election.
func prefersAvailability(img *image.Image, topic string) bool {
	const key = "unclean.leader.election.enable"
	value, isOwn := img.Configs.Get(image.ResourceTopic, topic)[key]
	if !isOwn {
		value = img.Configs.Get(image.ResourceBroker, "")[key]
	}
	return strings.EqualFold(config.Trim(value), "true")
}

func (t *tail) covers(other tail) bool {
	return t.log == other.log && t.from <= other.from && t.end == other.end && t.lastEpoch == other.lastEpoch
}

// mayBeCommitted reports whether a record that the leader lacks may have been committed. The follower's high
// watermark can prove that, but lags behind, by seconds after a crash. So it is enough that an unclean election
// has followed the record. After any other election, the leader has every committed record.
func (p *Partition) mayBeCommitted(log Log, offset int64) bool {
	election := p.m.Image().Topics.ByID(p.ID).UncleanElection(p.Index)
	return offset < log.HighWatermark() || (election.LeaderEpoch > 0 && log.EpochAt(offset) < election.LeaderEpoch)
}

// saveTail is the job of awaitSetAside, for a follower in the state s. The caller holds no lock.
func (p *Partition) saveTail(t tail, s State) {
	m, state := p.m, &p.ext.lostTail
	isObsolete := func() bool { return p.isStopped() || p.State().LeaderEpoch != s.LeaderEpoch || p.Log() != t.log }
	m.setAsideMu.Lock()
	dir, err := p.setAside(&unmirrored.Copy{
		Env: m.env, Log: t.log, From: t.from, End: t.end, Cause: unmirrored.Truncation, IsCancelled: isObsolete,
	})
	m.setAsideMu.Unlock()
	logger := m.env.Logger().With("partition", p.Name(), "firstOffset", t.from, "lastOffset", t.end-1, "leader", s.Leader)
	if err != nil && !isObsolete() {
		if isNew := m.cfg.Conditions.Raise(condition.TruncationBlocked, p.subject(), err.Error()); isNew {
			logger.Warn("Follower stays out of sync, because it cannot set aside the records that its leader lacks; "+
				"free space or check the disk, and it continues by itself", "error", err)
		}
		m.env.AfterFunc(setAsideRetryDelay, func() { state.isBusy.Store(false) })
		return
	}
	defer state.isBusy.Store(false)
	p.clearBlockedTruncation()
	if err != nil {
		return
	}
	state.saved.Store(&t)
	logger.Warn("Set aside records that may have been committed, because the leader lacks them; read them with ottla dump-log "+
		"before retention deletes them, or move the directory elsewhere", "highWatermark", t.log.HighWatermark(), "dir", dir)
}

func (p *Partition) clearBlockedTruncation() {
	p.m.cfg.Conditions.Clear(condition.TruncationBlocked, p.subject())
}

// setAside runs a copy if it fits on the disk, and returns its directory. The caller holds Manager.setAsideMu.
func (p *Partition) setAside(c *unmirrored.Copy) (dir string, err error) {
	if c.IsCancelled() {
		return "", unmirrored.ErrCancelled
	}
	if err := p.CheckSpaceToSetAside(c.Log, c.From); err != nil {
		return "", err
	}
	dir, err = c.Run()
	p.m.logs.NoteStray(dir)
	return dir, err
}

// CheckSpaceToSetAside returns an error if a copy of the records from an offset on would fill the disk.
func (p *Partition) CheckSpaceToSetAside(log Log, from int64) error {
	if from = max(from, log.StartOffset()); from >= log.EndOffset() {
		return nil
	}
	if bytes := unmirrored.Bytes(log, from); !p.m.logs.HasSpaceToStartOver(log, bytes) {
		return fmt.Errorf("the disk of %s lacks the space to set aside %d bytes", log.Dir(), bytes)
	}
	return nil
}
