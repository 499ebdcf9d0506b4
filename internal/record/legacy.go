package record

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"iter"
	"math"
)

// Message formats 0 and 1 were written before Kafka 0.11, and until 3.0 on request. No producer may
// send them any more, but logs still hold them. A message is
//
//	offset int64, length int32, CRC-32 uint32, magic int8, attributes int8,
//	timestamp int64 (format 1 only), key bytes, value bytes
//
// A compressed message is a wrapper: its value holds further messages, and its offset is that of the
// last one. Inner offsets are absolute in format 0 and relative in format 1 (KIP-31, KIP-32).
const (
	posLegacyCRC        = 12
	posLegacyAttributes = 17
	posLegacyTimestamp  = 18
	legacyTimestampSize = 8
)

// NextStored is Next for bytes from a partition's log: it also accepts a message of format 0 or 1.
// The getters of Batch and Iter work on such a message; the setters, Payload and Validate do not.
func NextStored(b []byte) (batch Batch, rest []byte, err error) {
	size, err := StoredSize(b)
	if err != nil {
		return nil, b, err
	}
	if size > len(b) {
		return nil, b, ErrShort
	}
	return Batch(b[:size:size]), b[size:], nil
}

// StoredBatches yields the batches of b up to the first one that NextStored refuses, such as the cut one at the end of a
// response. Each comes with the bytes that follow it.
func StoredBatches(b []byte) iter.Seq2[Batch, []byte] {
	return func(yield func(Batch, []byte) bool) {
		for rest := b; len(rest) > 0; {
			batch, after, err := NextStored(rest)
			if err != nil || !yield(batch, after) {
				return
			}
			rest = after
		}
	}
}

// StoredSize is NextSize that also accepts a message of format 0 or 1.
func StoredSize(b []byte) (int, error) {
	size, err := NextSize(b)
	if err == nil || !errors.Is(err, ErrOldMagic) {
		return size, err
	}
	m := Batch(b)
	if n := m.i32(posLength); n < minLengthV0+int32(m.Magic())*legacyTimestampSize || n > math.MaxInt32-LogOverhead {
		return 0, corruptf("a message with magic %d cannot have length %d", m.Magic(), n)
	}
	return m.Length(), nil
}

// IsLegacy reports whether b is a message of format 0 or 1.
func (b Batch) IsLegacy() bool { return b[posMagic] < MagicV2 }

func (b Batch) legacyAttributes() int16 {
	if b.Magic() == 0 {
		return int16(b[posLegacyAttributes]) & CompressionMask
	}
	return int16(b[posLegacyAttributes]) & (CompressionMask | LogAppendTimeBit)
}

func (b Batch) legacyTimestamp() int64 {
	if b.Magic() == 0 {
		return NoTimestamp
	}
	return b.i64(posLegacyTimestamp)
}

func (b Batch) legacyChecksum() uint32 { return crc32.ChecksumIEEE(b[posMagic:]) }

// legacyRange returns the first offset and the number of records, for which it has to decompress a
// wrapper. An unreadable wrapper counts as one record; Iter reports what is wrong with it.
func (b Batch) legacyRange() (first int64, count int32) {
	if b.Compression() == None || len(b) < b.Length() {
		return b.LastOffset(), 1
	}
	dec := GetDecompressor()
	dec.pooled = false // the caller may hold a slot already
	defer dec.Release()
	set, count, err := b[:b.Length()].unwrap(dec)
	if err != nil {
		return b.LastOffset(), 1
	}
	return Batch(set).LastOffset(), count
}

// legacyFields returns the key and the value of a message.
func (b Batch) legacyFields() (key, value []byte, err error) {
	key, rest, keyOK := legacyField(b[posLegacyTimestamp+int(b.Magic())*legacyTimestampSize:])
	value, _, valueOK := legacyField(rest)
	if !keyOK || !valueOK {
		return nil, nil, invalidf("the message at offset %d is malformed", b.LastOffset())
	}
	return key, value, nil
}

func legacyField(b []byte) (field, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	n := int(int32(binary.BigEndian.Uint32(b)))
	switch b = b[4:]; {
	case n < 0:
		return nil, b, true
	case n > len(b):
		return nil, nil, false
	}
	return b[:n:n], b[n:], true
}

// unwrap decompresses a wrapper into dec's window and gives the inner messages absolute offsets.
func (b Batch) unwrap(dec *Decompressor) (set []byte, count int32, err error) {
	_, value, err := b.legacyFields()
	if err != nil {
		return nil, 0, err
	}
	dec.open(b.Compression(), value)
	defer dec.close()
	dec.lz4.anyHeaderSum = b.Magic() == 0
	if set, err = dec.readAll(dec.window[:0]); err != nil {
		return nil, 0, err
	}
	dec.window = set[:0]
	last, count, err := checkInnerMessages(set)
	switch {
	case err != nil:
		return nil, 0, err
	case last > b.LastOffset():
		return nil, 0, invalidf("the wrapper at offset %d holds offset %d", b.LastOffset(), last)
	case b.Magic() == 1:
		for m := Batch(set); len(m) > 0; m = m[m.Length():] {
			m.SetBaseOffset(m.LastOffset() + b.LastOffset() - last)
		}
	}
	return set, count, nil
}

// checkInnerMessages checks that set consists of uncompressed messages with rising offsets.
func checkInnerMessages(set []byte) (last int64, count int32, err error) {
	for last = -1; len(set) > 0 || count == 0; count++ {
		m, rest, err := NextStored(set)
		if err != nil || !m.IsLegacy() || m.Compression() != None || m.LastOffset() <= last {
			return 0, 0, invalidf("message %d inside a compressed wrapper is malformed", count)
		}
		set, last = rest, m.LastOffset()
	}
	return last, count, nil
}

func (b Batch) legacyIter(dec *Decompressor) Iter {
	it := Iter{legacy: true, win: b, logAppendTime: b.TimestampType() == LogAppendTime, maxTimestamp: b.MaxTimestamp()}
	if b.Compression() != None {
		if dec == nil {
			dec = new(Decompressor)
		}
		it.win, _, it.err = b.unwrap(dec)
	}
	return it
}

func (it *Iter) nextLegacy(r *Record) bool {
	it.win, it.pos = it.win[it.pos:], 0
	if len(it.win) == 0 {
		return false
	}
	it.pos = Batch(it.win).Length()
	m := it.LegacyMessage()
	*r = Record{Offset: m.LastOffset(), Timestamp: m.legacyTimestamp(), Headers: r.Headers[:0]}
	if it.logAppendTime {
		r.Timestamp = it.maxTimestamp
	}
	r.Key, r.Value, it.err = m.legacyFields()
	return it.err == nil
}

// LegacyMessage returns the message that Next read last from a batch of format 0 or 1. Each has a
// CRC of its own.
func (it *Iter) LegacyMessage() Batch { return it.win[:it.pos] }
