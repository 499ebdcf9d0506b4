package coordinator

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"regexp"
	"unicode/utf16"

	"github.com/ottla-io/ottla/internal/limits/pattern"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// Message is the key or the value of a coordinator record.
type Message interface {
	Encode(b []byte, version int16) ([]byte, error)
	Decode(d *wire.Decoder, version int16) error
	RecordKey() int16
}

// EncodeKey is the record type, then the key. It panics on a string of 32 KiB or more, which no
// request can carry.
func EncodeKey(m Message) []byte { return encode(m, m.RecordKey(), 0) }

// EncodeValue is the version, then the value.
func EncodeValue(m Message, version int16) []byte { return encode(m, version, version) }

func encode(m Message, prefix, version int16) []byte {
	b, err := m.Encode(binary.BigEndian.AppendUint16(make([]byte, 0, 64), uint16(prefix)), version)
	if err != nil {
		panic(fmt.Sprintf("encode %T version %d: %v", m, version, err))
	}
	return b
}

// NewRecord is a record with a value of version 0.
func NewRecord(key, value Message) Record { return Record{EncodeKey(key), EncodeValue(value, 0)} }

// Tombstone deletes a key.
func Tombstone(key Message) Record { return Record{Key: EncodeKey(key)} }

// SplitKey returns the record type of a key and a decoder of its fields.
func SplitKey(key []byte) (recordType int16, fields *wire.Decoder, err error) {
	if len(key) < 2 {
		return 0, nil, errors.New("coordinator record has no record type in its key")
	}
	return int16(binary.BigEndian.Uint16(key)), wire.NewDecoder(key[2:]), nil
}

// DecodeValue reads what EncodeValue wrote. Byte fields of m point into b.
func DecodeValue(m Message, b []byte) error {
	if len(b) < 2 {
		return fmt.Errorf("value has %d bytes", len(b))
	}
	return m.Decode(wire.NewDecoder(b[2:]), int16(binary.BigEndian.Uint16(b)))
}

// ReplayValue decodes a copy of a record's value and passes it to replay. It passes nil for a
// tombstone.
func ReplayValue[V any, P interface {
	*V
	Message
	SetDefaults()
}](value []byte, replay func(*V)) error {
	if value == nil {
		replay(nil)
		return nil
	}
	v := P(new(V))
	v.SetDefaults()
	if err := DecodeValue(v, bytes.Clone(value)); err != nil {
		return err
	}
	replay(v)
	return nil
}

// PartitionFor is the partition of a coordinator's topic that holds a key, of numPartitions > 0.
func PartitionFor(key string, numPartitions int32) int32 {
	h := JavaHash(key)
	if h == math.MinInt32 {
		return 0 // Kafka's Utils.abs
	}
	return max(h, -h) % numPartitions
}

// JavaHash is Java's String.hashCode: over UTF-16 code units, wrapping.
func JavaHash(s string) int32 {
	var h int32
	for _, r := range s {
		if r < 0x10000 {
			h = 31*h + r
			continue
		}
		hi, lo := utf16.EncodeRune(r)
		h = 31*(31*h+hi) + lo
	}
	return h
}

// CompilePattern compiles an RE2 expression that has to match a whole name. It refuses one that is too large.
func CompilePattern(expr string) (matches func(name string) bool, err error) {
	if _, err := pattern.Size(expr); err != nil {
		return nil, err
	}
	re, err := regexp.Compile(expr)
	if err != nil {
		return nil, err
	}
	re.Longest()
	return func(name string) bool {
		at := re.FindStringIndex(name)
		return at != nil && at[0] == 0 && at[1] == len(name)
	}, nil
}
