package catalog

import (
	"encoding/binary"
	"hash/crc32"
)

// Notes are what Ottla records about an upload beyond Kafka's fields. They are the custom metadata of
// COPY_SEGMENT_FINISHED, as one tagged field in the format of Aiven's plugin, which skips unknown tags.
type Notes struct {
	// Neither index has a checksum of its own.
	TxnIndexCRC, LeaderEpochsCRC uint32
	// The segment's first OverlapBytes bytes, below offset OverlapTo, were in the remote tier already.
	OverlapTo, OverlapBytes int64
}

const (
	notesTag   = 10_405
	notesBytes = 24
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC of an index, as Notes hold it.
func Checksum(index []byte) uint32 { return crc32.Checksum(index, castagnoli) }

// smallNotes are the Notes of an upload without overlapping bytes.
type smallNotes struct {
	txnIndexCRC, leaderEpochsCRC uint32
	overlapTo                    int32 // relative to the segment's base offset
}

func (n smallNotes) expand(base int64) Notes {
	return Notes{TxnIndexCRC: n.txnIndexCRC, LeaderEpochsCRC: n.leaderEpochsCRC, OverlapTo: base + int64(n.overlapTo)}
}

// appendTo encodes the notes as custom metadata.
func (n Notes) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(append(b, 1), notesTag), notesBytes)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, n.TxnIndexCRC), n.LeaderEpochsCRC)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(n.OverlapTo)), uint64(n.OverlapBytes))
}

// WithNotes returns a copy of the segment whose update records carry the notes.
func (s *Segment) WithNotes(n Notes) *Segment {
	noted := *s
	noted.setCustom(n.appendTo(nil))
	return &noted
}

// Notes returns false for a segment that Kafka or an earlier version has uploaded.
func (s *Segment) Notes() (Notes, bool) {
	if s.hasSmallNotes {
		return s.notes.expand(s.Base), true
	}
	return parseNotes(s.custom())
}

func parseNotes(custom []byte) (Notes, bool) {
	b := taggedField(custom, notesTag)
	if len(b) < notesBytes {
		return Notes{}, false
	}
	return Notes{
		TxnIndexCRC: binary.BigEndian.Uint32(b), LeaderEpochsCRC: binary.BigEndian.Uint32(b[4:]),
		OverlapTo: int64(binary.BigEndian.Uint64(b[8:])), OverlapBytes: int64(binary.BigEndian.Uint64(b[16:])),
	}, true
}

// taggedField returns nil if the custom metadata lacks the tag or has another format.
func taggedField(b []byte, want uint64) []byte {
	uvarint := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			n = len(b)
		}
		b = b[n:]
		return v
	}
	for fields := uvarint(); fields > 0 && len(b) > 0; fields-- {
		tag, size := uvarint(), uvarint()
		if size > uint64(len(b)) {
			break
		}
		if tag == want {
			return b[:size]
		}
		b = b[size:]
	}
	return nil
}
