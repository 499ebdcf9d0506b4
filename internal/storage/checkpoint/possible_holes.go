package checkpoint

import (
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// PossibleHoles spans the offsets [From, To), among which a crash may have lost records in the middle of a
// log. The zero value describes a log that has lost nothing.
type PossibleHoles struct{ From, To int64 }

// IsEmpty reports whether h spans no offset.
func (h PossibleHoles) IsEmpty() bool { return h.From >= h.To }

// Merge returns the smallest span that covers both h and other.
func (h PossibleHoles) Merge(other PossibleHoles) PossibleHoles {
	switch {
	case other.IsEmpty():
		return h
	case h.IsEmpty():
		return other
	}
	return PossibleHoles{From: min(h.From, other.From), To: max(h.To, other.To)}
}

// Below returns the part of h below end.
func (h PossibleHoles) Below(end int64) PossibleHoles {
	if end <= h.From {
		return PossibleHoles{}
	}
	return PossibleHoles{From: h.From, To: min(h.To, end)}
}

// ReadPossibleHoles reads the file in a partition's directory. It has the format of a checkpoint, with one entry.
func ReadPossibleHoles(fsys env.FS, dir string) (PossibleHoles, error) {
	path := filepath.Join(dir, layout.PossibleHolesFile)
	lines, err := readCheckpoint(fsys, path, 2)
	if err != nil {
		return PossibleHoles{}, err
	}
	if len(lines) != 1 {
		return PossibleHoles{}, fmt.Errorf("read %s: it has %d entries instead of one", path, len(lines))
	}
	from, err := strconv.ParseInt(lines[0][0], 10, 64)
	to, toErr := strconv.ParseInt(lines[0][1], 10, 64)
	if err != nil || toErr != nil || from < 0 || to < from {
		return PossibleHoles{}, fmt.Errorf("read %s: %.20q are not two ascending offsets", path, lines[0])
	}
	return PossibleHoles{From: from, To: to}, nil
}

// WritePossibleHoles durably replaces the file in a partition's directory.
func WritePossibleHoles(fsys env.FS, dir string, h PossibleHoles) error {
	data := fmt.Appendf(nil, "%s\n1\n%d %d\n", checkpointVersion, h.From, h.To)
	return env.WriteFileAtomic(fsys, filepath.Join(dir, layout.PossibleHolesFile), data, 0o644)
}
