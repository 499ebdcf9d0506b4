package checkpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// checkpointVersion is the first line of all checkpoint files.
const checkpointVersion = "0"

// firstEntryLine is the line number of the first entry, which follows the version and the count.
const firstEntryLine = 3

// readCheckpoint reads a file in Kafka's CheckpointFile format: a line with the version, a line
// with the number of entries, and one line for each entry. It returns the entries, each split into
// the given number of fields. A file that is missing or empty, or has only the version line, has no
// entries.
func readCheckpoint(fsys env.FS, path string, fields int) ([][]string, error) {
	data, err := env.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(data) == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return parseCheckpoint(path, data, fields)
}

func parseCheckpoint(path string, data []byte, fields int) ([][]string, error) {
	lines := strings.Split(strings.TrimSuffix(strings.ReplaceAll(string(data), "\r\n", "\n"), "\n"), "\n")
	malformed := func(line int) error { return fmt.Errorf("read %s: malformed line %d", path, line+1) }
	if lines[0] != checkpointVersion {
		return nil, fmt.Errorf("read %s: checkpoint version %.20q is unknown", path, lines[0])
	}
	if len(lines) < 2 {
		return nil, nil
	}
	count, err := strconv.Atoi(lines[1])
	if err != nil || count < 0 {
		return nil, malformed(1)
	}
	if count != len(lines)-2 {
		return nil, fmt.Errorf("read %s: the header counts %d entries, but %d follow", path, count, len(lines)-2)
	}
	out := make([][]string, 0, count)
	for i, line := range lines[2:] {
		f := strings.Fields(line)
		if len(f) != fields {
			return nil, malformed(i + 2)
		}
		out = append(out, f)
	}
	return out, nil
}

// ReadOffsets reads a checkpoint file that holds one offset for each partition of a log directory:
// the recovery points, log start offsets, high watermarks or cleaned offsets.
func ReadOffsets(fsys env.FS, path string) (map[layout.TopicPartition]int64, error) {
	lines, err := readCheckpoint(fsys, path, 3) // topic, partition, offset
	if err != nil {
		return nil, err
	}
	out := make(map[layout.TopicPartition]int64, len(lines))
	for i, fields := range lines {
		partition, err1 := strconv.ParseInt(fields[1], 10, 32)
		offset, err2 := strconv.ParseInt(fields[2], 10, 64)
		if err := errors.Join(err1, err2); err != nil {
			return nil, fmt.Errorf("read %s: malformed line %d: %w", path, firstEntryLine+i, err)
		}
		out[layout.TopicPartition{Topic: fields[0], Partition: int32(partition)}] = offset
	}
	return out, nil
}

// WriteOffsets durably replaces an offset checkpoint.
func WriteOffsets(fsys env.FS, path string, offsets map[layout.TopicPartition]int64) error {
	var o Offsets
	for _, tp := range slices.SortedFunc(maps.Keys(offsets), layout.TopicPartition.Compare) {
		o.Add(tp, offsets[tp])
	}
	return o.Write(fsys, path)
}

// Offsets builds an offset checkpoint in a reusable buffer.
type Offsets struct {
	lines []byte
	count int
}

// Reset removes all entries.
func (o *Offsets) Reset() { o.lines, o.count = o.lines[:0], 0 }

// Add appends an entry.
func (o *Offsets) Add(tp layout.TopicPartition, offset int64) {
	b := append(append(o.lines, tp.Topic...), ' ')
	b = append(strconv.AppendInt(b, int64(tp.Partition), 10), ' ')
	o.lines, o.count = append(strconv.AppendInt(b, offset, 10), '\n'), o.count+1
}

// Write replaces the file durably.
func (o *Offsets) Write(fsys env.FS, path string) error {
	header := fmt.Appendf(nil, "%s\n%d\n", checkpointVersion, o.count)
	return env.WriteFileAtomic(fsys, path, append(header, o.lines...), 0o644)
}
