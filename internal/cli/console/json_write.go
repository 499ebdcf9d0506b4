package console

import (
	"io"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/record/jsonline"
)

// JSONWriter prints each record as one line of JSON, which jsonReader reads.
type JSONWriter struct {
	// OmitsTimestamp makes console-producer give each record the current time.
	OmitsTimestamp bool

	line    []byte
	headers []jsonline.Header
}

// Write prints one record.
func (j *JSONWriter) Write(w io.Writer, r *kgo.Record) error {
	j.headers = j.headers[:0]
	for _, h := range r.Headers {
		j.headers = append(j.headers, jsonline.Header(h))
	}
	j.line = jsonline.Append(j.line[:0], &jsonline.Record{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: millisOf(r.Timestamp), OmitsTimestamp: j.OmitsTimestamp,
		Key: r.Key, Value: r.Value, Headers: j.headers,
	})
	_, err := w.Write(j.line)
	return err
}

// millisOf returns the largest number for a time after maxTimestamp. franz-go has then overflowed, which shows in the nanoseconds.
func millisOf(t time.Time) int64 {
	if t.Nanosecond()%int(time.Millisecond) != 0 {
		return math.MaxInt64
	}
	return t.UnixMilli()
}
