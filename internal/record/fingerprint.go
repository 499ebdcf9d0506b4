package record

import (
	"encoding/binary"
	"hash/crc32"
	"hash/maphash"
)

// Fingerprint stands for a record where records are only compared.
type Fingerprint struct {
	Offset, Timestamp int64
	// Checksum is the CRC-32 of the key and the value, starting from the timestamp's low 32 bits.
	// Backups store it, so it never changes.
	Checksum uint32
	// content is a hash of the key, the value and the headers that is valid within this process.
	content uint64
}

var contentSeed = maphash.MakeSeed()

// Fingerprints walks the records of a batch like Iter, but streams a compressed record of format 2,
// so MaxBuffered does not limit its size.
type Fingerprints struct {
	it     Iter
	record Record
	sums   fingerprinter
}

// Fingerprints starts at the first record. dec is as for Iter.
func (b Batch) Fingerprints(dec *Decompressor) *Fingerprints {
	f := &Fingerprints{it: b.Iter(dec)}
	f.sums.it = &f.it
	f.sums.content.SetSeed(contentSeed)
	return f
}

// Err is what ended the iteration early, nil if nothing did.
func (f *Fingerprints) Err() error { return f.it.err }

// Next reads the next record's fingerprint into out. It returns false at the end and on an error.
func (f *Fingerprints) Next(out *Fingerprint) bool {
	read := f.readWhole
	if f.it.err == nil && f.it.dec != nil && f.it.index < f.it.count {
		read = f.readStreamed
	}
	offset, ok := read()
	if ok {
		*out = Fingerprint{offset, f.sums.timestamp, f.sums.checksum, f.sums.content.Sum64()}
	}
	return ok
}

func (f *Fingerprints) readWhole() (offset int64, ok bool) {
	r := &f.record
	if !f.it.Next(r) {
		return 0, false
	}
	f.sums.begin(r.Timestamp - f.it.baseTimestamp)
	f.sums.writeField(r.Key)
	f.sums.writeField(r.Value)
	for _, h := range r.Headers {
		f.sums.writeField(h.Key)
		f.sums.writeField(h.Value)
	}
	return r.Offset, true
}

func (f *Fingerprints) readStreamed() (offset int64, ok bool) {
	it := &f.it
	c := cursor{win: it.win, dec: it.dec, sums: &f.sums}
	m, err := c.record(it.index)
	it.win = c.win
	it.err = err
	it.index++
	return it.baseOffset + int64(m.offsetDelta), err == nil
}

// fingerprinter sums up the fields of one record, which may arrive in pieces.
type fingerprinter struct {
	it        *Iter
	timestamp int64
	fields    int // begun so far; the key and the value come first
	checksum  uint32
	content   maphash.Hash
}

func (s *fingerprinter) begin(timestampDelta int64) {
	s.timestamp = s.it.baseTimestamp + timestampDelta
	if s.it.logAppendTime {
		s.timestamp = s.it.maxTimestamp
	}
	s.fields = 0
	s.checksum = uint32(s.timestamp)
	s.content.Reset()
}

// beginField starts a field of so many bytes. Any negative size means null.
func (s *fingerprinter) beginField(size int32) {
	s.fields++
	var prefix [4]byte
	binary.BigEndian.PutUint32(prefix[:], uint32(max(size, -1)))
	_, _ = s.content.Write(prefix[:]) // it never fails
}

func (s *fingerprinter) write(piece []byte) {
	if s.fields <= 2 {
		s.checksum = crc32.Update(s.checksum, crc32.IEEETable, piece)
	}
	_, _ = s.content.Write(piece) // it never fails
}

func (s *fingerprinter) writeField(field []byte) {
	if field == nil {
		s.beginField(-1)
		return
	}
	s.beginField(int32(len(field)))
	s.write(field)
}
