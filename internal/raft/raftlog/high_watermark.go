package raftlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
)

// RecoveryEpochGap is how far the recovery of a quorum raises the epoch. An election takes about a second, so
// the lost voters would have needed eleven days of elections to close the gap.
const RecoveryEpochGap = 1_000_000

// HighWatermarkName is the name of a HighWatermarkFile.
const HighWatermarkName = "ottla-high-watermark"

// HighWatermarkFile stores a high watermark of the metadata log, with the epoch in which the node knew it. Kafka
// ignores the file. It is overwritten in place and fsynced only when it is closed, because any earlier value is
// true as well.
type HighWatermarkFile struct {
	fsys   env.FS
	path   string
	file   env.File // nil before the first Store
	stored OffsetAndEpoch
}

// LoadHighWatermark reads the file in the metadata log's directory. A missing or damaged one counts as offset 0.
func LoadHighWatermark(fsys env.FS, logDir string) *HighWatermarkFile {
	f := &HighWatermarkFile{fsys: fsys, path: filepath.Join(logDir, HighWatermarkName)}
	text, _ := env.ReadFile(fsys, f.path)
	var read OffsetAndEpoch
	if _, err := fmt.Sscanf(string(text), "%d %d", &read.Epoch, &read.Offset); err == nil && string(encodeHighWatermark(read)) == string(text) {
		f.stored = read
	}
	return f
}

// HasLost reports whether a log that ends at p has lost records below its stored high watermark. No crash
// causes that, because a node stores a high watermark only after it has fsynced the records below it.
// A record of a later epoch shows that the file is outdated, as after a recovery or a run of Kafka.
func (p OffsetAndEpoch) HasLost(stored OffsetAndEpoch) bool {
	return p.Offset < stored.Offset && p.Epoch <= stored.Epoch
}

// encodeHighWatermark returns a line of a fixed length: the epoch, the offset and their checksum.
func encodeHighWatermark(v OffsetAndEpoch) []byte {
	line := fmt.Appendf(nil, "%010d %020d", v.Epoch, v.Offset)
	return fmt.Appendf(line, " %08x\n", crc32.ChecksumIEEE(line))
}

// Stored returns the last value that was loaded or passed to Store.
func (f *HighWatermarkFile) Stored() OffsetAndEpoch { return f.stored }

// Store replaces the value.
func (f *HighWatermarkFile) Store(v OffsetAndEpoch) (err error) {
	f.stored = v
	if f.file == nil {
		if f.file, err = f.fsys.Open(f.path, os.O_CREATE|os.O_WRONLY, 0o644); err != nil {
			return err
		}
	}
	_, err = f.file.WriteAt(encodeHighWatermark(v), 0)
	return err
}

// Close makes the value durable.
func (f *HighWatermarkFile) Close() error {
	file := f.file
	if file == nil {
		return nil
	}
	f.file = nil
	return errors.Join(file.Sync(), file.Close(), f.fsys.SyncDir(filepath.Dir(f.path)))
}

// DeletionPause has the settings that keep a broker from deleting by metadata that has lost changes. A longer default
// retention would not do, because a topic's older value and the cluster's default override it.
const DeletionPause = "log.retention.check.interval.ms=9223372036854775807 and log.cleaner.enable=false"
