package codec

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/record"
)

// Batch is a decoded batch of the metadata log or of a snapshot. A control batch has no Records.
type Batch struct {
	BaseOffset int64
	LastOffset int64
	Epoch      int32
	AppendTime int64                // milliseconds
	Bytes      int                  // size of the encoded batch
	Records    []metadata.Versioned // shared by all listeners, which must not modify them
}

// MaxBatchBytes is the default of internal.metadata.max.batch.size.in.bytes.
const MaxBatchBytes = 8 << 20

// ControlRecord is a decoded control record. Message is a *protocol.LeaderChangeMessage,
// KRaftVersionRecord, VotersRecord, SnapshotHeaderRecord or SnapshotFooterRecord.
type ControlRecord struct {
	Offset  int64
	Message protocol.Message
}

// AppendControl adds a control record to a batch, always in version 0.
func AppendControl(b *record.Builder, timestamp int64, m protocol.Message) error {
	var t record.ControlType
	switch m.(type) {
	case *protocol.LeaderChangeMessage:
		t = record.LeaderChange
	case *protocol.SnapshotHeaderRecord:
		t = record.SnapshotHeader
	case *protocol.SnapshotFooterRecord:
		t = record.SnapshotFooter
	case *protocol.KRaftVersionRecord:
		t = record.KRaftVersion
	case *protocol.VotersRecord:
		t = record.KRaftVoters
	default:
		panic(fmt.Sprintf("raft: %T is not a control record", m))
	}
	value, err := m.Encode(nil, 0)
	if err != nil {
		return err
	}
	b.AppendControl(timestamp, t, value)
	return nil
}

// ControlBatch builds one batch of control records.
func ControlBatch(baseOffset int64, epoch int32, timestamp int64, messages ...protocol.Message) (record.Batch, error) {
	b := record.NewBuilder(baseOffset, record.None)
	b.SetLeaderEpoch(epoch)
	for _, m := range messages {
		if err := AppendControl(b, timestamp, m); err != nil {
			return nil, fmt.Errorf("build control batch at %d: %w", baseOffset, err)
		}
	}
	return b.Build()
}

// Decode decodes a batch of metadata records or of control records. It skips control records of
// unknown types.
func Decode(b record.Batch) (Batch, []ControlRecord, error) {
	out := Batch{
		BaseOffset: b.BaseOffset(), LastOffset: b.LastOffset(), Epoch: b.LeaderEpoch(),
		AppendTime: b.MaxTimestamp(), Bytes: len(b),
	}
	var controls []ControlRecord
	var rec record.Record
	it := b.Iter(nil)
	for it.Next(&rec) {
		if !b.IsControl() {
			r, version, err := metadata.ParseRecord(rec.Value)
			if err != nil {
				return out, nil, fmt.Errorf("record at offset %d: %w", rec.Offset, err)
			}
			out.Records = append(out.Records, metadata.Versioned{Record: r, Version: version})
			continue
		}
		m, err := decodeControl(&rec)
		if err != nil {
			return out, nil, fmt.Errorf("control record at offset %d: %w", rec.Offset, err)
		}
		if m != nil {
			controls = append(controls, ControlRecord{rec.Offset, m})
		}
	}
	if err := it.Err(); err != nil {
		return out, nil, fmt.Errorf("batch at offset %d: %w", out.BaseOffset, err)
	}
	return out, controls, nil
}

func decodeControl(rec *record.Record) (protocol.Message, error) {
	t, err := record.ParseControlKey(rec.Key)
	if err != nil {
		return nil, err
	}
	var m protocol.Message
	maxVersion := int16(0)
	switch t {
	case record.LeaderChange:
		m, maxVersion = protocol.NewLeaderChangeMessage(), 1
	case record.SnapshotHeader:
		m = protocol.NewSnapshotHeaderRecord()
	case record.SnapshotFooter:
		m = protocol.NewSnapshotFooterRecord()
	case record.KRaftVersion:
		m = protocol.NewKRaftVersionRecord()
	case record.KRaftVoters:
		m = protocol.NewVotersRecord()
	default:
		return nil, nil
	}
	// A control record starts with its own version, as a big-endian int16. A version that this code
	// does not know is decoded as the nearest known one.
	version := int16(0)
	if len(rec.Value) >= 2 && maxVersion > 0 {
		version = min(max(int16(rec.Value[0])<<8|int16(rec.Value[1]), 0), maxVersion)
	}
	if err := m.Decode(wire.NewDecoder(rec.Value), version); err != nil {
		return nil, err
	}
	return m, nil
}

// ReadAt reads the batch at position pos of a file of the given size, and checks its CRC. It
// returns record.ErrShort if the batch extends past the end of the file.
func ReadAt(f env.File, pos, size int64) (record.Batch, error) {
	var header [record.HeaderSizeUpToMagic]byte
	if size-pos < int64(len(header)) {
		return nil, fmt.Errorf("at position %d: %w", pos, record.ErrShort)
	}
	if _, err := f.ReadAt(header[:], pos); err != nil {
		return nil, fmt.Errorf("at position %d: %w", pos, err)
	}
	n, err := record.NextSize(header[:])
	if err != nil {
		return nil, fmt.Errorf("at position %d: %w", pos, err)
	}
	if int64(n) > size-pos {
		return nil, fmt.Errorf("at position %d: %w", pos, record.ErrShort)
	}
	buf := make([]byte, n)
	if _, err := f.ReadAt(buf, pos); err != nil {
		return nil, fmt.Errorf("at position %d: %w", pos, err)
	}
	batch, _, err := record.Next(buf)
	if err == nil {
		err = batch.CheckCRC()
	}
	if err != nil {
		return nil, fmt.Errorf("at position %d: %w", pos, err)
	}
	return batch, nil
}

// Each calls fn for every whole batch of b, in order. It ignores a partial batch at the end.
func Each(b []byte, fn func(record.Batch) error) error {
	for len(b) > 0 {
		batch, rest, err := record.Next(b)
		if errors.Is(err, record.ErrShort) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := fn(batch); err != nil {
			return err
		}
		b = rest
	}
	return nil
}
