package search

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/record/jsonline"
	"github.com/ottla-io/ottla/internal/storage"
)

// These bound a Detail and a Piece.
const (
	maxValueBytes  = 1 << 20
	maxKeyBytes    = 128 << 10
	maxHeaderBytes = 128 << 10 // of all headers; further ones get lineBytes
	maxHeaders     = 1000
	pieceBytes     = 1 << 20
)

// Detail is a record with the facts of its batch.
type Detail struct {
	Missing string // why there is no record to show
	Facts
	Key, Value Excerpt
	Headers    []Header
}

// Facts is what is known about a record apart from its bytes.
type Facts struct {
	Timestamp               int64
	TimestampType, Codec    string
	HeaderCount, BatchBytes int
	BaseOffset, LastOffset  int64
	LeaderEpoch             int32
	ProducerID              int64
	ProducerEpoch           int16
	Transaction             Transaction
	Control                 string // the type of a control record
}

// Header is a header of a record.
type Header struct{ Key, Value Excerpt }

// Describe returns the record at an offset.
func Describe(log *storage.Log, offset int64) (Detail, error) {
	var d Detail
	header, missing, err := lookUp(log, offset, d.setRecord)
	if header == nil {
		return Detail{Missing: missing}, err
	}
	d.Transaction = transactionOf(log, header)
	return d, nil
}

func (d *Detail) setRecord(b record.Batch, r *record.Record) {
	d.Facts = Facts{
		Timestamp: r.Timestamp, TimestampType: b.TimestampType().String(), Codec: b.Compression().String(),
		HeaderCount: len(r.Headers), BatchBytes: len(b), BaseOffset: b.BaseOffset(), LastOffset: b.LastOffset(),
		LeaderEpoch: b.LeaderEpoch(), ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(),
	}
	if kind, err := record.ParseControlKey(r.Key); b.IsControl() && err == nil {
		d.Control = kind.String()
	}
	d.Key.set(r.Key, 0, maxKeyBytes)
	d.Value.set(r.Value, 0, maxValueBytes)
	d.Headers = make([]Header, min(len(r.Headers), maxHeaders))
	left := maxHeaderBytes
	for i := range d.Headers {
		h := &d.Headers[i]
		h.Key.set(r.Headers[i].Key, 0, max(left, lineBytes))
		left -= len(h.Key.Bytes)
		h.Value.set(r.Headers[i].Value, 0, max(left, lineBytes))
		left -= len(h.Value.Bytes)
	}
}

// Piece is a part of a download.
type Piece struct {
	Missing string // why there is nothing to download
	Bytes   []byte
	// Size and Checksum are those of the whole field. They show whether two pieces belong together.
	Size     int
	Checksum uint32
}

// ReadPiece returns bytes of the field "key", "value" or "header-N", or of the record's "line" of JSON, from a position on.
func ReadPiece(log *storage.Log, partition storage.TopicPartition, offset int64, name string, from int) (Piece, error) {
	p := Piece{Missing: fmt.Sprintf("The record's field %.50q is null or does not exist.", name)}
	header, missing, err := lookUp(log, offset, func(_ record.Batch, r *record.Record) {
		if field := fieldOf(partition, r, name); field != nil {
			rest := field[min(max(from, 0), len(field)):]
			p = Piece{Bytes: bytes.Clone(rest[:min(len(rest), pieceBytes)]), Size: len(field), Checksum: crc32.ChecksumIEEE(field)}
		}
	})
	if header == nil {
		return Piece{Missing: missing}, err
	}
	return p, nil
}

func fieldOf(partition storage.TopicPartition, r *record.Record, name string) []byte {
	number, isHeader := strings.CutPrefix(name, "header-")
	index, err := strconv.Atoi(number)
	switch {
	case name == "line":
		return lineOf(partition, r)
	case name == "key":
		return r.Key
	case name == "value":
		return r.Value
	case isHeader && err == nil && index >= 0 && index < len(r.Headers):
		return r.Headers[index].Value
	}
	return nil
}

func lineOf(partition storage.TopicPartition, r *record.Record) []byte {
	line := jsonline.Record{Topic: partition.Topic, Partition: partition.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		line.Headers = append(line.Headers, jsonline.Header{Key: string(h.Key), Value: h.Value})
	}
	return jsonline.Append(nil, &line)
}

// Outside says why an offset is not in the readable part of the local log. It is empty if it is.
func (p *Position) Outside(offset int64) string {
	switch {
	case offset >= p.HighWatermark && offset < p.LogEnd:
		return fmt.Sprintf("Offset %d is in the leader's log, but waits for replication: the high watermark is %d.", offset, p.HighWatermark)
	case offset >= p.HighWatermark:
		return fmt.Sprintf("Offset %d does not exist yet: the high watermark is %d.", offset, p.HighWatermark)
	case offset < p.LogStart:
		return fmt.Sprintf("Offset %d has been deleted: the log starts at %d.", offset, p.LogStart)
	case offset < p.LocalStart:
		return fmt.Sprintf("Offset %d is in remote storage. The command below reads it.", offset)
	}
	return ""
}

// lookUp visits the record at an offset. It returns the header of its batch, or why the record is missing.
func lookUp(log *storage.Log, offset int64, visit func(record.Batch, *record.Record)) (header record.Batch, missing string, _ error) {
	bounds := Position{LogStart: log.StartOffset(), LocalStart: log.LocalStartOffset(), HighWatermark: log.HighWatermark(), LogEnd: log.EndOffset()}
	if why := bounds.Outside(offset); why != "" {
		return nil, why, nil
	}
	compacted := fmt.Sprintf("The log has no record at offset %d. Compaction leaves such gaps.", offset)
	region, err := log.Read(offset, 1, true, offset+1)
	if err != nil || region.Len == 0 {
		return nil, compacted, err
	}
	defer region.Release()
	header, err = readHeader(region)
	if err != nil {
		return nil, "", err
	}
	if region.Len > MaxBatchBytes {
		return nil, unreadable(header, tooLarge(region)), nil
	}
	buf := env.NewBuffer(region.Len)
	defer buf.Release()
	b := record.Batch(buf.B[:region.Len])
	if _, err := region.File.ReadAt(b, region.Pos); err != nil {
		return nil, "", err
	}
	found := false
	err = eachRecord(b, func(r *record.Record) {
		if r.Offset == offset {
			found = true
			visit(b, r)
		}
	})
	switch {
	case found:
		return header, "", nil
	case err != nil:
		return nil, unreadable(header, err), nil
	}
	return nil, compacted, nil
}
