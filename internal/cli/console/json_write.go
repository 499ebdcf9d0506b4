package console

import (
	"encoding/base64"
	"io"
	"strconv"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/twmb/franz-go/pkg/kgo"
)

// JSONWriter prints each record as one line of JSON, which jsonReader reads.
type JSONWriter struct {
	// OmitsTimestamp makes console-producer give each record the current time.
	OmitsTimestamp bool

	line []byte
}

// Write prints one record.
func (j *JSONWriter) Write(w io.Writer, r *kgo.Record) error {
	b := append(j.line[:0], `{"topic":`...)
	b = appendText(b, r.Topic)
	b = append(b, `,"partition":`...)
	b = strconv.AppendInt(b, int64(r.Partition), 10)
	b = append(b, `,"offset":`...)
	b = strconv.AppendInt(b, r.Offset, 10)
	if !j.OmitsTimestamp {
		b = append(b, `,"timestamp":`...)
		b = appendTimestamp(b, r.Timestamp)
	}
	b = append(b, `,"key":`...)
	b = appendBytes(b, r.Key)
	b = append(b, `,"value":`...)
	b = appendBytes(b, r.Value)
	b = append(b, `,"headers":[`...)
	for i, h := range r.Headers {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, `{"key":`...)
		b = appendText(b, h.Key)
		b = append(b, `,"value":`...)
		b = appendBytes(b, h.Value)
		b = append(b, '}')
	}
	j.line = append(b, "]}\n"...)
	_, err := w.Write(j.line)
	return err
}

// appendTimestamp appends null for a time after maxTimestamp. franz-go has then overflowed, which shows in the nanoseconds.
func appendTimestamp(b []byte, t time.Time) []byte {
	if t.Nanosecond()%int(time.Millisecond) != 0 {
		return append(b, "null"...)
	}
	return strconv.AppendInt(b, t.UnixMilli(), 10)
}

func appendBytes(b, value []byte) []byte {
	if value == nil {
		return append(b, "null"...)
	}
	return appendText(b, value)
}

// appendText appends a string if the text is UTF-8, and otherwise its base64 in an object.
func appendText[T string | []byte](b []byte, text T) []byte {
	if quoted, err := jsontext.AppendQuote(b, text); err == nil {
		return quoted
	}
	b = append(b, `{"base64":"`...)
	b = base64.StdEncoding.AppendEncode(b, []byte(text))
	return append(b, `"}`...)
}
