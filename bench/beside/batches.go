package beside

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ErrNoSegment is also the state of a running node for a moment, while it replaces its log with a snapshot.
var ErrNoSegment = errors.New("the metadata log has no segment")

// Batches are the batches of the metadata log in a folder of logs, by their first offset.
func Batches(logDir string) (map[int64]string, error) {
	names, err := filepath.Glob(filepath.Join(logDir, "__cluster_metadata-0", "*.log"))
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%s: %w", logDir, ErrNoSegment)
	}
	batches := map[int64]string{}
	for _, name := range names {
		b, err := os.ReadFile(name)
		if errors.Is(err, os.ErrNotExist) { // a running node has deleted the segment
			continue
		}
		if err != nil {
			return nil, err
		}
		for len(b) >= 12 { // offset, and the length of the rest; what is behind the last batch is zero
			size := 12 + int(binary.BigEndian.Uint32(b[8:]))
			if size <= 12 || size > len(b) {
				break
			}
			batches[int64(binary.BigEndian.Uint64(b))] = string(b[:size])
			b = b[size:]
		}
	}
	return batches, nil
}
