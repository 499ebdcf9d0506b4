package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/ottla-io/ottla/internal/uuid"
)

// The file is a header and two halves of equal size. The writer fills the halves in turn, and
// numbers each filling as a lap, from 1. A half holds frames, one for each fsync, and a frame holds
// entries. Numbers are big-endian, and checksums are CRC-32C.
//
//	header  magic (8), version (4), directory id (16), journal id (8), half size (8), checksum (4)
//	frame   journal id (8), checksum of the rest (4), size (4), lap (8), previous (4), entries
//	entry   token (8), position in the segment (8), size (4), bytes
//
// A frame starts at a sector boundary. The journal id is random, so the bytes of a record cannot
// pass for a frame. previous is the length of the lap before, or 0 once the segments hold all of
// that lap durably.
const (
	magic   = "OTTLAJNL"
	version = 1

	headerBytes      = 4096
	headerFieldBytes = 48
	frameHeaderBytes = 28
	entryHeaderBytes = 20
	sectorBytes      = 512
	maxFrameBytes    = 1 << 20
	maxEntryBytes    = 64 << 10

	// MinBytes and MaxBytes bound the size of a journal.
	MinBytes, MaxBytes = 16 << 10, 1 << 30
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type header struct {
	directory uuid.UUID
	id        uint64
	halfBytes int64
}

func (h header) fileBytes() int64 { return headerBytes + 2*h.halfBytes }

// start returns the file position of a lap's half.
func (h header) start(lap uint64) int64 { return headerBytes + int64((lap+1)%2)*h.halfBytes }

func (h header) encode() []byte {
	b := binary.BigEndian.AppendUint32([]byte(magic), version)
	b = append(b, h.directory[:]...)
	b = binary.BigEndian.AppendUint64(b, h.id)
	b = binary.BigEndian.AppendUint64(b, uint64(h.halfBytes))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// parseHeader decodes the start of a file, or says what is wrong with it.
func parseHeader(b []byte) (h header, problem string) {
	if len(b) < headerFieldBytes || string(b[:len(magic)]) != magic {
		return h, "it does not start with a journal's header"
	}
	if v := binary.BigEndian.Uint32(b[8:]); v != version {
		return h, fmt.Sprintf("it has the unknown version %d", v)
	}
	if binary.BigEndian.Uint32(b[44:]) != crc32.Checksum(b[:44], castagnoli) {
		return h, "its header fails its checksum"
	}
	h = header{uuid.UUID(b[12:28]), binary.BigEndian.Uint64(b[28:]), int64(binary.BigEndian.Uint64(b[36:]))}
	if h.halfBytes <= 0 || h.halfBytes > MaxBytes || h.halfBytes%sectorBytes != 0 {
		return h, "its header has an invalid size"
	}
	return h, ""
}

// frame is a decoded frame.
type frame struct {
	lap      uint64
	previous int64
	entries  []byte
}

// padded rounds a frame's size up to whole sectors.
func padded(n int) int { return (n + sectorBytes - 1) / sectorBytes * sectorBytes }

// sealFrame fills in the header at the start of b, and pads b to whole sectors.
func sealFrame(b []byte, id, lap uint64, previous int64) []byte {
	binary.BigEndian.PutUint64(b, id)
	binary.BigEndian.PutUint32(b[12:], uint32(len(b)))
	binary.BigEndian.PutUint64(b[16:], lap)
	binary.BigEndian.PutUint32(b[24:], uint32(previous))
	binary.BigEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return append(b, make([]byte, padded(len(b))-len(b))...)
}

// parseFrame decodes the frame at the start of b, which has at least a sector. n is the frame's padded
// size, or 0 if there is no valid frame.
func parseFrame(b []byte, id uint64) (f frame, n int) {
	size := int64(binary.BigEndian.Uint32(b[12:]))
	if binary.BigEndian.Uint64(b) != id || size < frameHeaderBytes || size > min(int64(len(b)), maxFrameBytes) ||
		binary.BigEndian.Uint32(b[8:]) != crc32.Checksum(b[12:size], castagnoli) {
		return f, 0
	}
	f = frame{binary.BigEndian.Uint64(b[16:]), int64(binary.BigEndian.Uint32(b[24:])), b[frameHeaderBytes:size]}
	return f, padded(int(size))
}

// entry says that the segment with the token has data at position.
type entry struct {
	token    uint64
	position int64
	data     []byte
}

func appendEntry(b []byte, e entry) []byte {
	b = binary.BigEndian.AppendUint64(b, e.token)
	b = binary.BigEndian.AppendUint64(b, uint64(e.position))
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.data)))
	return append(b, e.data...)
}

// nextEntry decodes the first entry of b. ok is false if b does not start with a whole one.
func nextEntry(b []byte) (e entry, rest []byte, ok bool) {
	if len(b) < entryHeaderBytes {
		return e, nil, false
	}
	e.token, e.position = binary.BigEndian.Uint64(b), int64(binary.BigEndian.Uint64(b[8:]))
	size := int64(binary.BigEndian.Uint32(b[16:]))
	if b = b[entryHeaderBytes:]; size > int64(len(b)) || e.position < 0 {
		return e, nil, false
	}
	e.data = b[:size]
	return e, b[size:], true
}
