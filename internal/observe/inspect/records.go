package inspect

import (
	"context"
	"fmt"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/observe/search"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

const (
	// RecordsPerPage bounds the result of Records.
	RecordsPerPage = 25

	maxText, maxHex = 1024, 64 // bytes shown of a key, a value or a name
	maxHeaders      = 10
	// maxBatch bounds a batch that is opened, as stored and as decompressed, and what a page reads.
	maxBatch = 16 << 20
)

// Records reads committed records from a replica's local log.
var Records = defineOnBroker("records", (*Inspector).records)

// RecordRange selects the page that starts at Offset, or the last page if that is negative. With Before, it selects the
// page that ends below that offset.
type RecordRange struct {
	Place
	Before int64 `json:",omitempty"`
}

// Place is an offset in a partition.
type Place struct {
	replica.TopicPartition
	Offset int64
}

// RecordPage is the result of Records. It covers the offsets from First to before Next.
type RecordPage struct {
	LogStart, HighWatermark, First, Next int64
	Remote                               int64 // offsets before LogStart that are only in remote storage
	Records                              []Record
}

// Record is the beginning of a record. Without Value it is a marker or a batch, as Note says.
type Record struct {
	Offset, Timestamp int64
	Key, Value        *Payload
	Headers           []Header
	MoreHeaders       int
	Note              string
}

// Header is a header of a record.
type Header struct{ Key, Value *Payload }

// Payload is the beginning of some bytes: as text if they are text, else in hex.
type Payload struct {
	Text                    string
	Size                    int
	Null, Binary, Truncated bool
}

func payload(b []byte) *Payload {
	n := min(len(b), maxText)
	for n < len(b) && n > maxText-utf8.UTFMax && !utf8.RuneStart(b[n]) {
		n--
	}
	p := &Payload{Text: string(b[:n]), Size: len(b), Null: b == nil}
	control := func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune("\t\r\n", r) }
	if p.Binary = !utf8.ValidString(p.Text) || strings.ContainsFunc(p.Text, control); p.Binary {
		n = min(len(b), maxHex)
		p.Text = fmt.Sprintf("% x", b[:n])
	}
	p.Truncated = n < len(b)
	return p
}

// Clip shortens text whose length a client has chosen.
func Clip(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.ToValidUTF8(s[:maxText], "") + "…"
}

func (i *Inspector) records(ctx context.Context, at RecordRange) (RecordPage, error) {
	_, log := i.replica(at.Topic, at.Partition)
	if log == nil {
		return RecordPage{}, kerr.NotLeaderOrFollower
	}
	return readPage(ctx, log, at)
}

func readPage(ctx context.Context, log replica.Log, at RecordRange) (RecordPage, error) {
	p := RecordPage{LogStart: log.LocalStartOffset(), HighWatermark: log.HighWatermark()}
	p.Remote = max(p.LogStart-log.StartOffset(), 0)
	end := p.HighWatermark
	if at.Before > 0 {
		end = min(end, at.Before)
	}
	budget := maxBatch
	if at.Offset < 0 || at.Before > 0 {
		budget = math.MaxInt // StartBefore has its own. A page that ended early would leave records out between it and the newer one.
		var err error
		if at.Offset, err = search.StartBefore(log, end, RecordsPerPage); err != nil {
			return p, err
		}
	}
	p.First = max(min(at.Offset, end), p.LogStart)
	p.Next = p.First
	for read := 0; p.Next < end && len(p.Records) < RecordsPerPage && read < budget && ctx.Err() == nil; {
		batch, size, err := readBatch(log, p.Next, maxBatch)
		if err != nil {
			return p, err
		}
		if batch == nil || (!batch.IsLegacy() && batch.BaseOffset() >= end) { // compaction has removed the rest of the page
			p.Next = end
			break
		}
		read += len(batch) + p.add(batch, size, end, aborted(log, batch))
	}
	return p, nil
}

// readBatch returns the committed batch at an offset, or nil. Of a batch that is larger than limit
// it reads only the header.
func readBatch(log replica.Log, offset int64, limit int) (_ record.Batch, size int, _ error) {
	region, err := log.Read(offset, 1, true, log.HighWatermark())
	if err != nil || region.Len == 0 {
		return nil, 0, err
	}
	defer region.Release()
	if region.Len > max(limit, record.BatchHeaderSize) {
		header := make(record.Batch, record.BatchHeaderSize)
		_, err := region.File.ReadAt(header, region.Pos)
		return header, region.Len, err
	}
	b, err := region.Bytes()
	if err != nil {
		return nil, 0, err
	}
	batch, _, err := record.NextStored(b)
	return batch, len(batch), err
}

func aborted(log replica.Log, b record.Batch) bool {
	if b.IsLegacy() || !b.IsTransactional() {
		return false
	}
	for _, t := range log.AbortedTxns(b.BaseOffset(), b.NextOffset()) {
		if t.ProducerID == b.ProducerID() {
			return true
		}
	}
	return false
}

// add takes records of a batch until the page is full or has reached end, and returns the bytes that it decompressed.
func (p *RecordPage) add(b record.Batch, size int, end int64, aborted bool) (decompressed int) {
	skip := func(why string) {
		p.Records = append(p.Records, Record{Offset: p.Next, Timestamp: b.MaxTimestamp(), Note: fmt.Sprintf("The batch of %d bytes up to offset %d %s", size, b.LastOffset(), why)})
		p.Next = b.NextOffset()
	}
	if len(b) < size {
		skip("is too large to show.")
		return 0
	}
	decompressor := record.GetDecompressor()
	defer decompressor.Release()
	decompressor.SetLimit(maxBatch)
	var r record.Record
	it := b.Iter(decompressor)
	for it.Next(&r) {
		if b.Compression() != record.None {
			decompressed += len(r.Key) + len(r.Value)
		}
		if r.Offset >= end {
			p.Next = end
			return decompressed
		}
		if len(p.Records) == RecordsPerPage {
			return decompressed
		}
		if r.Offset >= p.Next {
			p.Records, p.Next = append(p.Records, describeRecord(b, &r, aborted)), r.Offset+1
		}
	}
	if err := it.Err(); err != nil {
		skip("cannot be shown: " + err.Error())
		return maxBatch
	}
	p.Next = b.NextOffset()
	return decompressed
}

func describeRecord(b record.Batch, r *record.Record, aborted bool) Record {
	out := Record{Offset: r.Offset, Timestamp: r.Timestamp}
	if b.IsControl() {
		switch marker, ok, _ := r.EndTxn(); {
		case !ok:
			out.Note = "control record"
		case marker.Commit:
			out.Note = fmt.Sprintf("COMMIT marker of producer %d", b.ProducerID())
		default:
			out.Note = fmt.Sprintf("ABORT marker of producer %d", b.ProducerID())
		}
		return out
	}
	if aborted {
		out.Note = "aborted"
	}
	out.Key, out.Value, out.MoreHeaders = payload(r.Key), payload(r.Value), max(len(r.Headers)-maxHeaders, 0)
	for _, h := range r.Headers[:len(r.Headers)-out.MoreHeaders] {
		out.Headers = append(out.Headers, Header{payload(h.Key), payload(h.Value)})
	}
	return out
}
