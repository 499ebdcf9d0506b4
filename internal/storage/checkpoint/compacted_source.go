package checkpoint

import (
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// ReadCompactedSource reads the offset up to which the sources of a copied log were compacted. The file is
// in the partition's directory. It has the format of a checkpoint, with one entry.
func ReadCompactedSource(fsys env.FS, dir string) (int64, error) {
	path := filepath.Join(dir, layout.CompactedSourceFile)
	lines, err := readCheckpoint(fsys, path, 1)
	if err != nil {
		return 0, err
	}
	if len(lines) != 1 {
		return 0, fmt.Errorf("read %s: it has %d entries instead of one", path, len(lines))
	}
	offset, err := strconv.ParseInt(lines[0][0], 10, 64)
	if err != nil || offset < 0 {
		return 0, fmt.Errorf("read %s: %.20q is not an offset", path, lines[0][0])
	}
	return offset, nil
}

// WriteCompactedSource durably replaces the file in a partition's directory.
func WriteCompactedSource(fsys env.FS, dir string, offset int64) error {
	data := fmt.Appendf(nil, "%s\n1\n%d\n", checkpointVersion, offset)
	return env.WriteFileAtomic(fsys, filepath.Join(dir, layout.CompactedSourceFile), data, 0o644)
}
