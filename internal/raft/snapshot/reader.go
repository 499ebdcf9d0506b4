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

// Reader is Kafka's RecordsSnapshotReader. It keeps the file open, and is not safe for concurrent
// use.
type Reader struct {
	id        ID
	file      env.File
	size      int64
	pos       int64
	header    Header
	sawFooter bool
}

// Open opens a snapshot in the metadata log's directory and reads its header.
func Open(fsys env.FS, logDir string, id ID) (*Reader, error) {
	name := Path(logDir, id)
	f, err := fsys.Open(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("open snapshot: %w", err)
	}
	r := &Reader{id: id, file: f}
	if r.size, err = f.Size(); err == nil {
		err = r.readHeader()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshot %s: %w", name, err), f.Close())
	}
	return r, nil
}

// ID returns the snapshot's id.
func (r *Reader) ID() ID { return r.id }

// LastContainedLogTime returns the append time of the last covered record, in milliseconds.
func (r *Reader) LastContainedLogTime() int64 { return r.header.LastContainedLogTime }

// Header returns the content of the first batch.
func (r *Reader) Header() Header { return r.header }

// Close closes the file. It does nothing once Next has returned false.
func (r *Reader) Close() error {
	if r.file == nil {
		return nil
	}
	f := r.file
	r.file = nil
	return f.Close()
}

// Next returns the next batch of metadata records. After the footer it closes the file and returns
// false. A damaged batch or a missing footer is an error.
func (r *Reader) Next() (codec.Batch, bool, error) {
	for !r.sawFooter {
		b, controls, err := r.nextBatch()
		if err != nil {
			return codec.Batch{}, false, errors.Join(fmt.Errorf("read snapshot %s: %w", r.id, err), r.Close())
		}
		for _, c := range controls {
			if _, ok := c.Message.(*protocol.SnapshotFooterRecord); ok {
				r.sawFooter = true
			}
		}
		if len(b.Records) > 0 {
			return b, true, nil
		}
	}
	if r.file != nil && r.pos != r.size {
		err := fmt.Errorf("read snapshot %s: %d bytes follow the footer", r.id, r.size-r.pos)
		return codec.Batch{}, false, errors.Join(err, r.Close())
	}
	return codec.Batch{}, false, r.Close()
}

// ReadAll returns the remaining metadata records, and closes the file.
func (r *Reader) ReadAll() (records []metadata.Versioned, err error) {
	for {
		b, ok, err := r.Next()
		if !ok {
			return records, err
		}
		records = append(records, b.Records...)
	}
}

func (r *Reader) nextBatch() (codec.Batch, []codec.ControlRecord, error) {
	if r.file == nil {
		return codec.Batch{}, nil, fs.ErrClosed
	}
	if r.pos == r.size {
		return codec.Batch{}, nil, fmt.Errorf("no footer: %w", record.ErrShort)
	}
	batch, err := codec.ReadAt(r.file, r.pos, r.size)
	if err != nil {
		return codec.Batch{}, nil, err
	}
	r.pos += int64(len(batch))
	return codec.Decode(batch)
}

func (r *Reader) readHeader() error {
	_, controls, err := r.nextBatch()
	if err != nil {
		return err
	}
	if len(controls) == 0 {
		return errors.New("the first batch has no control records")
	}
	for i, c := range controls {
		switch m := c.Message.(type) {
		case *protocol.SnapshotHeaderRecord:
			r.header.LastContainedLogTime = m.LastContainedLogTimestamp
		case *protocol.KRaftVersionRecord:
			r.header.KRaftVersion = m.KRaftVersion
		case *protocol.VotersRecord:
			r.header.Voters = voterset.FromRecord(m)
		}
		if _, ok := c.Message.(*protocol.SnapshotHeaderRecord); ok != (i == 0) {
			return errors.New("the first record is not a snapshot header")
		}
	}
	return nil
}

// Verify reads all batches of an open snapshot file to check them, and leaves the file open. A
// follower calls it on a downloaded snapshot before that snapshot replaces its log.
func Verify(file env.File, id ID, size int64) error {
	r := &Reader{id: id, file: keepOpen{file}, size: size}
	if err := r.readHeader(); err != nil {
		return err
	}
	for {
		if _, ok, err := r.Next(); !ok || err != nil {
			return err
		}
	}
}

// keepOpen wraps a file so that the Reader's Close does not close it.
type keepOpen struct{ env.File }

func (keepOpen) Close() error { return nil }
