package snapshot

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/record"
)

// Writer is Kafka's RecordsSnapshotWriter. It touches only its own file, and is not safe for
// concurrent use.
type Writer struct {
	clock         func() int64 // milliseconds
	fsys          env.FS
	dir           string
	id            ID
	partPath      string
	file          env.File
	pos           int64
	builder       *record.Builder
	batchTime     int64 // timestamp of the batch being built
	maxBatchBytes int
	value         []byte // scratch space for one encoded record
	frozen        bool   // Freeze has succeeded, so the file is complete and has its final name
	writeErr      error  // the first write error; the file has a gap after it and must never be frozen
	onFrozen      func(ID)
	nextOffset    int64 // offset of the next record
}

// WriterOptions configures a Writer.
type WriterOptions struct {
	Tag           string // part of the temporary file name; see PartPath
	MaxBatchBytes int
	Clock         func() int64 // milliseconds
	OnFrozen      func(ID)     // called when Freeze has completed the snapshot; may be nil
}

// Create starts a snapshot under its temporary name and writes the header.
func Create(fsys env.FS, logDir string, id ID, header Header, o WriterOptions) (*Writer, error) {
	w := &Writer{
		clock: o.Clock, fsys: fsys, dir: logDir, id: id, maxBatchBytes: o.MaxBatchBytes, onFrozen: o.OnFrozen,
		partPath: PartPath(logDir, id, o.Tag),
		builder:  record.NewBuilder(0, record.None),
	}
	f, err := fsys.Open(w.partPath, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o400)
	if err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	w.file = f
	headerRecord := protocol.NewSnapshotHeaderRecord()
	headerRecord.LastContainedLogTimestamp = header.LastContainedLogTime
	messages := []protocol.Message{headerRecord}
	if header.KRaftVersion > 0 {
		m := protocol.NewKRaftVersionRecord()
		m.KRaftVersion = header.KRaftVersion
		messages = append(messages, m)
		if header.Voters != nil {
			messages = append(messages, header.Voters.Record())
		}
	}
	if err := w.writeControl(messages...); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// ID returns the snapshot's id.
func (w *Writer) ID() ID { return w.id }

// Append adds metadata records, in batches of at most MaxBatchBytes.
func (w *Writer) Append(records []metadata.Versioned) error {
	for _, v := range records {
		value, err := metadata.AppendRecord(w.value[:0], v.Record, v.Version)
		if err != nil {
			return fmt.Errorf("write snapshot %s: %w", w.id, err)
		}
		w.value = value
		if w.builder.Count() > 0 && w.builder.SizeWith(w.batchTime, nil, value, nil) > w.maxBatchBytes {
			if err := w.flush(); err != nil {
				return err
			}
		}
		if w.builder.Count() == 0 {
			w.batchTime = w.clock()
			w.builder.Reset(w.nextOffset, record.None)
			w.builder.SetLeaderEpoch(w.id.Epoch)
		}
		w.builder.Append(w.batchTime, nil, value)
	}
	return nil
}

func (w *Writer) flush() error {
	if w.builder.Count() == 0 {
		return nil
	}
	b, err := w.builder.Build()
	if err == nil {
		err = w.write(b)
	}
	w.builder.Reset(w.nextOffset, record.None)
	return err
}

func (w *Writer) writeControl(messages ...protocol.Message) error {
	b, err := codec.ControlBatch(w.nextOffset, w.id.Epoch, w.clock(), messages...)
	if err != nil {
		return err
	}
	return w.write(b)
}

func (w *Writer) write(b record.Batch) error {
	if w.file == nil {
		return fmt.Errorf("write snapshot %s: %w", w.id, fs.ErrClosed)
	}
	if w.writeErr != nil {
		return w.writeErr
	}
	if err := writeInSteps(w.file, b, w.pos); err != nil {
		w.writeErr = fmt.Errorf("write snapshot %s: %w", w.partPath, err)
		return w.writeErr
	}
	w.pos += int64(len(b))
	w.nextOffset = b.NextOffset()
	return nil
}

// syncStep is how much of a snapshot is written between two fsyncs. One fsync of a whole large
// snapshot would make the metadata log's own fsyncs wait behind it.
const syncStep = 2 << 20

// writeInSteps writes b, and fsyncs at each multiple of syncStep.
func writeInSteps(f env.File, b []byte, pos int64) error {
	for len(b) > 0 {
		n, err := f.WriteAt(b[:min(int64(len(b)), syncStep-pos%syncStep)], pos)
		b, pos = b[n:], pos+int64(n)
		if err == nil && pos%syncStep == 0 {
			err = f.Sync()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Freeze writes the footer, syncs the file and renames it. The snapshot exists once Freeze has
// returned nil.
func (w *Writer) Freeze() error {
	if err := w.flush(); err != nil {
		return err
	}
	if err := w.writeControl(protocol.NewSnapshotFooterRecord()); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return fmt.Errorf("sync snapshot %s: %w", w.partPath, err)
	}
	if err := w.fsys.Rename(w.partPath, Path(w.dir, w.id)); err != nil {
		return fmt.Errorf("freeze snapshot: %w", err)
	}
	if err := w.fsys.SyncDir(w.dir); err != nil {
		return fmt.Errorf("freeze snapshot: %w", err)
	}
	w.frozen = true
	if w.onFrozen != nil {
		w.onFrozen(w.id)
	}
	return nil
}

// Close closes the file, and removes it unless it was frozen.
func (w *Writer) Close() error {
	if w.file == nil {
		return nil
	}
	f := w.file
	w.file = nil
	err := f.Close()
	if !w.frozen {
		err = errors.Join(err, w.fsys.Remove(w.partPath))
	}
	return err
}

// WriteBootstrap creates the metadata log's directory and writes the bootstrap snapshot, from which
// a new cluster starts.
func WriteBootstrap(fsys env.FS, logDir string, header Header, records []metadata.Versioned, nowMs int64) error {
	if err := fsys.MkdirAll(logDir, 0o755); err != nil {
		return fmt.Errorf("create metadata log directory: %w", err)
	}
	const tag = "bootstrap"
	if err := fsys.Remove(PartPath(logDir, BootstrapID, tag)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove unfinished bootstrap snapshot: %w", err)
	}
	w, err := Create(fsys, logDir, BootstrapID, header, WriterOptions{
		Tag: tag, MaxBatchBytes: codec.MaxBatchBytes, Clock: func() int64 { return nowMs },
	})
	if err != nil {
		return err
	}
	if err = w.Append(records); err == nil {
		err = w.Freeze()
	}
	return errors.Join(err, w.Close())
}

// RemoveBootstrapVoters atomically replaces the bootstrap snapshot by one without a voter set.
func RemoveBootstrapVoters(fsys env.FS, logDir string) error {
	return SetBootstrapVoters(fsys, logDir, nil)
}

// SetBootstrapVoters rewrites the bootstrap snapshot with other voters.
func SetBootstrapVoters(fsys env.FS, logDir string, voters *voterset.Set) error {
	r, err := Open(fsys, logDir, BootstrapID)
	if err != nil {
		return err
	}
	records, err := r.ReadAll()
	if err != nil {
		return err
	}
	header := r.Header()
	header.Voters = voters
	return WriteBootstrap(fsys, logDir, header, records, header.LastContainedLogTime)
}
