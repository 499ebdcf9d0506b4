package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// Recovery ends a log at its first hole; see prefix.go. The later segments may have the only copy of their records,
// so they stay in the directory under other names. Package aside decides when they can go.

// SegmentsSetAside returns the paths of the segments that this or an earlier recovery has set aside, as of the load.
func (l *Log) SegmentsSetAside() []string { return l.loaded.setAside }

// loadPrefix runs before the segments are loaded. Of several prefix marks, the highest cuts the least.
func (ld *loader) loadPrefix() error {
	if len(ld.marks.prefixes) == 0 {
		return ld.cutAtNotedHole()
	}
	from := slices.Max(ld.marks.prefixes)
	ld.l.prefix.from = from
	return ld.l.keepOneMark(ld.marks.prefixes, from, layout.PrefixMark)
}

// cutAtNotedHole ends a log at the hole that its CompactedSource names. The replica that has stored the
// note has confirmed no record above it to a leader.
func (ld *loader) cutAtNotedHole() error {
	if !ld.hasFile(layout.CompactedSourceFile) {
		return nil
	}
	source, err := checkpoint.ReadCompactedSource(ld.l.fsys, ld.l.dir)
	hasNote := err == nil && source.HoleAt != checkpoint.NoHole // loadCompactedSource reports an error
	if !hasNote {
		return nil
	}
	ld.l.prefix.from = source.HoleAt
	ld.opts.Clean = false
	ld.opts.RecoveryPoint = min(ld.opts.RecoveryPoint, source.HoleAt)
	first := slices.IndexFunc(ld.segments, func(s *segment.Segment) bool { return s.Base > source.HoleAt })
	if first < 0 {
		return nil
	}
	return ld.setAsideFrom(first, source.HoleAt)
}

// isHole reports whether a crash has lost the offsets between a recovered segment that ends at end, and the one at next.
func (ld *loader) isHole(end, next int64) bool {
	if ld.opts.Gapless {
		return end < next
	}
	return ld.l.prefix.isHole(end, next)
}

// isObsoleteBelow reports whether the log needs no record below offset, because they are deleted or in a snapshot.
// A hole among those records costs only the segments before it.
func (ld *loader) isObsoleteBelow(offset int64) bool {
	if ld.opts.Gapless {
		return offset <= ld.opts.CoveredTo
	}
	return offset <= ld.opts.StartOffset
}

// isUnmarkedGap reports whether a gap that begins at offset, inside segment s, can only be the work of a crash.
func (ld *loader) isUnmarkedGap(s *segment.Segment, offset int64) bool {
	prefix := &ld.l.prefix
	isUnflushed := !ld.opts.Clean && offset >= max(ld.opts.RecoveryPoint, prefix.from)
	return isUnflushed && !prefix.mayHaveGaps(s.Base)
}

// setAsideFrom takes segment first and all later ones out of a log whose intact records end at end. A crash may
// undo some of the renames. The hole is then still there, and the next start repeats them.
func (ld *loader) setAsideFrom(first int, end int64) error {
	l := ld.l
	if first == len(ld.segments) {
		return nil
	}
	if err := ld.markRemovalPending(); err != nil {
		return err
	}
	later := ld.segments[first:]
	ld.segments = ld.segments[:first]
	var paths []string
	for _, s := range later {
		path := s.Path(layout.LogSuffix)
		info, err := l.fsys.Stat(path)
		if err != nil {
			return err
		}
		if info.Size() == 0 {
			continue
		}
		aside := l.path(layout.AsideName(s.Base, ld.nowMs))
		if err := l.fsys.Rename(path, aside); err != nil {
			return fmt.Errorf("set %s aside: %w", path, err)
		}
		paths = append(paths, aside)
	}
	if len(paths) > 0 {
		l.logger.Warn("A crash has left a hole, so the log ends there; its later segments are set aside until it has their records again",
			"partition", l.tp, "logEndOffset", end, "nextOffset", later[0].Base, "segments", len(paths), "firstFile", paths[0])
	}
	l.loaded.setAside = append(l.loaded.setAside, paths...)
	return ld.removeSegments(later)
}

// startPrefix ends loading. It gives the log a prefix mark, which the next flush or roll makes durable.
func (ld *loader) startPrefix() error {
	l := ld.l
	if l.gapless {
		return nil
	}
	if err := ld.forgetNotedHoles(); err != nil {
		return err
	}
	if len(ld.marks.prefixes) == 0 {
		l.prefix.from = ld.logEnd
		return l.changePrefix(func() error { return l.createMark(layout.PrefixMark(ld.logEnd)) })
	}
	if l.prefix.hasUnsyncedMark {
		l.flushing.dirChanges++
		l.prefix.durableAt = l.flushing.dirChanges
	}
	return nil
}

// forgetNotedHoles removes the note of cutAtNotedHole, once that cut is durable. The holes in layout.PossibleHolesFile
// have acknowledged records behind them, so they stay in the log as gaps.
func (ld *loader) forgetNotedHoles() error {
	l := ld.l
	if l.source().HoleAt != checkpoint.NoHole {
		if err := errors.Join(l.syncDir(), l.storeSource(l.source().CompactedTo)); err != nil {
			return err
		}
	}
	if !ld.hasFile(layout.PossibleHolesFile) {
		return nil
	}
	return l.unlinkFiles([]string{layout.PossibleHolesFile})
}
