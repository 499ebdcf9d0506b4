package sim_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// This file has the faults that change a broker's files while it is down.

// fileFaults have an effect only with certain topics and settings, so only the plans made for them draw them.
var fileFaults = []composedFault{
	{name: "damage the offsets", inject: func(r *composedRun, _ *Member, _ *partitionLedger) {
		r.RunFor(20 * time.Second) // for enough commits
		r.damageBytes(r.drawVictim(r.offsets), r.offsets)
	}},
	{name: "cut a segment between batches", inject: (*composedRun).cutBetweenBatches},
	{name: "kill all and cut a log", inject: (*composedRun).killAllAndCutLog},
	{name: "move a log by hand", inject: (*composedRun).moveLogByHand},
}

// currentSegments lists the segments of the log that a broker serves.
func (l *partitionLedger) currentSegments(m *Member) []string {
	return slices.DeleteFunc(l.segmentFiles(m), func(name string) bool { return path.Base(path.Dir(name)) != l.String() })
}

// stopForDamage stops a broker and draws one of its sealed segments. data is nil if there is none.
func (r *composedRun) stopForDamage(m *Member, l *partitionLedger) (name string, data []byte) {
	if !m.Broker {
		return "", nil
	}
	if r.shutDown(m, l); !r.RunUntil(r.Crashes.Between(0, 20*time.Second), func() bool { return !m.Machine.Alive() }) {
		r.Kill(m)
	}
	segments := l.currentSegments(m)
	if len(segments) < 3 {
		return "", nil
	}
	name = segments[r.Crashes.IntN(len(segments)-1)]
	data, err := m.Machine.Disk().ReadFile(name)
	if r.Fail(err); len(data) < record.BatchHeaderSize {
		return "", nil
	}
	return name, data
}

// noteDamage excuses what the damage of a segment has destroyed.
func (r *composedRun) noteDamage(m *Member, l *partitionLedger, kind, name string) {
	r.history = append(r.history, fmt.Sprintf("(%s %s:%s);", kind, m.Name, name))
	l.flushedTo[m], l.harmed[m] = "", true
	if _, err := m.Machine.Disk().ReadFile(path.Join(FirstDir, layout.CleanShutdownFile)); err == nil {
		segments := l.currentSegments(m)
		l.flushedTo[m] = path.Base(segments[len(segments)-1])
	} else {
		l.mayLookCompacted = true // a recovery rebuilds the indexes
	}
	r.excuseDestroyed()
}

// damageSegment stops a broker and damages one of its sealed segments. The scrub runs after the restart.
func (r *composedRun) damageSegment(m *Member, l *partitionLedger) {
	if r.Crashes.Chance(0.15) {
		l = r.offsets
		m = r.drawVictim(l)
	}
	r.damageBytes(m, l)
}

func (r *composedRun) damageBytes(m *Member, l *partitionLedger) {
	name, data := r.stopForDamage(m, l)
	if data == nil {
		return
	}
	disk, kind := m.Machine.Disk(), pick(r.Crashes, "flip", "zero", "cut", "remove")
	switch at := r.Crashes.IntN(len(data)); {
	case kind == "remove" && name != l.currentSegments(m)[0]: // a lost first segment looks like a deletion
		for _, file := range disk.Files() {
			if strings.HasPrefix(file, strings.TrimSuffix(name, "log")) {
				r.Fail(disk.RemoveFile(file))
			}
		}
	case kind == "cut":
		r.Fail(disk.WriteFile(name, data[:at], 0o644))
	case kind == "zero":
		clear(data[at:min(at+400, len(data))])
		r.Fail(disk.WriteFile(name, data, 0o644))
	default:
		data[min(record.BatchHeaderSize, len(data)-1)] ^= 1
		r.Fail(disk.WriteFile(name, data, 0o644))
	}
	l.mayLookCompacted = true
	r.noteDamage(m, l, kind, name)
}

// cutBetweenBatches removes the end of a sealed segment, so that only its index shows the loss.
func (r *composedRun) cutBetweenBatches(m *Member, l *partitionLedger) {
	name, data := r.stopForDamage(m, l)
	if data == nil {
		return
	}
	const entryBytes = 8
	index, err := m.Machine.Disk().ReadFile(strings.TrimSuffix(name, "log") + "index")
	if err != nil || len(index) < entryBytes {
		return
	}
	if at := int(binary.BigEndian.Uint32(index[entryBytes/2:])); at > 0 && at < len(data) {
		r.Fail(m.Machine.Disk().WriteFile(name, data[:at], 0o644))
		r.noteDamage(m, l, "cut", name)
	}
}

// killAllAndCutLog kills every process, and removes the last records of one replica, as a restore from a
// snapshot would. The kernels keep running.
func (r *composedRun) killAllAndCutLog(m *Member, l *partitionLedger) {
	for _, member := range r.Members {
		member.Machine.Kill()
	}
	segments := l.currentSegments(m)
	hasJournal := slices.Contains(r.plan.layout.Settings, recipe[1]) || r.Layout.Fsyncs != (Fsyncs{})
	if len(segments) == 0 || hasJournal { // a journal would restore them, or report that it cannot
		return
	}
	name := segments[len(segments)-1]
	data, err := m.Machine.Disk().ReadFile(name)
	r.Fail(errors.Join(err, m.Machine.Disk().WriteFile(name, data[:r.Crashes.IntN(len(data)+1)], 0o644)))
	l.harmed[m] = true
	r.excuseDestroyed()
}

// moveLogByHand cuts a broker's power, and moves a log to its other directory before it starts again.
func (r *composedRun) moveLogByHand(m *Member, l *partitionLedger) {
	segments := l.segmentFiles(m)
	if !r.isServing(m) || len(segments) == 0 || len(segments) != len(l.currentSegments(m)) {
		return
	}
	from, to := path.Join(FirstDir, l.String()), path.Join(SecondDir, l.String())
	if path.Dir(segments[0]) == to {
		from, to = to, from
	}
	m.Machine.Crash()
	r.onStop(m)
	m.Machine = m.Machine.Restart()
	fs, done := m.Machine.FS(), false
	m.Machine.Do("move a log", func() {
		if _, err := fs.ReadDir(from); err == nil {
			r.Fail(errors.Join(fs.Rename(from, to), fs.SyncDir(FirstDir), fs.SyncDir(SecondDir)))
		}
		done = true
	})
	r.RunUntil(time.Second, func() bool { return done })
	r.Kill(m)
	l.deletedTo, l.lostDisks = 0, l.lostDisks+1 // the checkpoint of the log start offset stays behind
}
