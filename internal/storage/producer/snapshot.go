package producer

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
)

// A producer snapshot consists of a header and one entry for each producer.
const (
	producerSnapshotVersion = 1
	// The header has the version, a CRC-32C of everything after the CRC, and the number of entries.
	producerSnapshotHeader = 2 + 4 + 4
	snapshotCRCAt          = 2
	snapshotCountAt        = 6
	// An entry has the producer id, epoch, last sequence, last offset, offset delta, timestamp,
	// coordinator epoch and the first offset of the open transaction.
	producerSnapshotEntry = 8 + 2 + 4 + 8 + 4 + 8 + 4 + 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrBadSnapshot reports a snapshot with a wrong version, CRC or length.
var ErrBadSnapshot = errors.New("the producer snapshot is damaged")

// EncodeSnapshot returns the contents of an <offset>.snapshot file, which keeps only each
// producer's last batch.
func (s *State) EncodeSnapshot() []byte {
	entries := make([]*Entry, 0, len(s.Entries))
	for _, e := range s.Entries {
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b *Entry) int { return cmp.Compare(a.ID, b.ID) })
	b := make([]byte, producerSnapshotHeader, producerSnapshotHeader+len(entries)*producerSnapshotEntry)
	binary.BigEndian.PutUint16(b, producerSnapshotVersion)
	binary.BigEndian.PutUint32(b[snapshotCountAt:], uint32(len(entries)))
	for _, e := range entries {
		last := Batch{lastSequence: record.NoSequence, LastOffset: -1}
		if e.BatchCount > 0 {
			last = e.last
		}
		b = binary.BigEndian.AppendUint64(b, uint64(e.ID))
		b = binary.BigEndian.AppendUint16(b, uint16(e.Epoch))
		b = binary.BigEndian.AppendUint32(b, uint32(last.lastSequence))
		b = binary.BigEndian.AppendUint64(b, uint64(last.LastOffset))
		b = binary.BigEndian.AppendUint32(b, uint32(last.offsetDelta))
		b = binary.BigEndian.AppendUint64(b, uint64(e.lastTimestamp))
		b = binary.BigEndian.AppendUint32(b, uint32(e.CoordinatorEpoch))
		b = binary.BigEndian.AppendUint64(b, uint64(e.TxnStart))
	}
	binary.BigEndian.PutUint32(b[snapshotCRCAt:], crc32.Checksum(b[snapshotCountAt:], castagnoli))
	return b
}

// LoadSnapshot replaces the state with a snapshot's, without the producers that have expired.
func (s *State) LoadSnapshot(b []byte, nowMs int64) error {
	s.Reset()
	if len(b) < producerSnapshotHeader || binary.BigEndian.Uint16(b) != producerSnapshotVersion ||
		binary.BigEndian.Uint32(b[snapshotCRCAt:]) != crc32.Checksum(b[snapshotCountAt:], castagnoli) {
		return ErrBadSnapshot
	}
	count := int(binary.BigEndian.Uint32(b[snapshotCountAt:]))
	b = b[producerSnapshotHeader:]
	if len(b) != count*producerSnapshotEntry {
		return ErrBadSnapshot
	}
	s.Entries = make(map[int64]*Entry, count)
	for ; len(b) > 0; b = b[producerSnapshotEntry:] {
		if e := parseSnapshotEntry(b); !s.expired(e, nowMs) {
			if s.Entries[e.ID] == nil {
				s.Ledger.add(e.ID, false /* admitted */)
			}
			s.Entries[e.ID] = e
			if e.TxnStart >= 0 {
				s.openTxns = append(s.openTxns, e)
			}
		}
	}
	slices.SortFunc(s.openTxns, func(a, b *Entry) int { return cmp.Compare(a.TxnStart, b.TxnStart) })
	return nil
}

func parseSnapshotEntry(b []byte) *Entry {
	e := &Entry{
		ID:               int64(binary.BigEndian.Uint64(b)),
		Epoch:            int16(binary.BigEndian.Uint16(b[8:])),
		lastTimestamp:    int64(binary.BigEndian.Uint64(b[26:])),
		CoordinatorEpoch: int32(binary.BigEndian.Uint32(b[34:])),
		TxnStart:         max(-1, int64(binary.BigEndian.Uint64(b[38:]))),
	}
	last := Batch{
		lastSequence: int32(binary.BigEndian.Uint32(b[10:])),
		LastOffset:   int64(binary.BigEndian.Uint64(b[14:])),
		offsetDelta:  max(0, int32(binary.BigEndian.Uint32(b[22:]))),
		Timestamp:    e.lastTimestamp,
	}
	if last.LastOffset >= 0 {
		e.add(last)
	}
	return e
}
