package simtest

import (
	"errors"
	"strings"

	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// CutPowerWithHole cuts a member's power as if none of a log's segments had been flushed. Segment i and the producer
// snapshots from there on come back empty, and all else whole. It returns the hole's offset, and leaves the member
// ready for Cluster.Start.
func CutPowerWithHole(m *sim.Member, log replica.Log, i int) (hole int64, err error) {
	lost, dir := log.Segments()[i], log.Dir()
	err = log.Flush()
	m.Running = false
	m.Machine.Crash()
	m.Machine = m.Machine.Restart()
	disk := m.Machine.Disk()
	for _, name := range disk.Files() {
		offset, isSnapshot := layout.ParseOffsetName(strings.TrimPrefix(name, dir+"/"), layout.SnapshotSuffix)
		isOfSegment := strings.HasPrefix(name, lost.Path("")) && !isSnapshot
		if isOfSegment || (isSnapshot && offset > lost.Base) {
			err = errors.Join(err, disk.WriteFile(name, nil, 0o644))
		}
	}
	return lost.Base, errors.Join(err, ForgetRecoveryPoints(m), ForgetFlushes(m, dir, lost.Base))
}

// ForgetFlushes puts the prefix mark of a stopped member's log back to where it was before the flushes above offset.
func ForgetFlushes(m *sim.Member, dir string, offset int64) (err error) {
	disk := m.Machine.Disk()
	for _, name := range disk.Files() {
		if _, isMark := layout.ParsePrefixMark(strings.TrimPrefix(name, dir+"/")); isMark {
			err = errors.Join(err, disk.RemoveFile(name), disk.WriteFile(dir+"/"+layout.PrefixMark(offset), nil, 0o644))
		}
	}
	return err
}

// ForgetRecoveryPoints makes the next start of a stopped member recover all its segments.
func ForgetRecoveryPoints(m *sim.Member) (err error) {
	for _, dir := range m.Config.LogDirs {
		err = errors.Join(err, m.Machine.Disk().WriteFile(dir+"/"+layout.RecoveryPointCheckpoint, []byte("0\n0\n"), 0o644))
	}
	return err
}
