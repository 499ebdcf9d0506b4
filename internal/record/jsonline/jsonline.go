package jsonline

import (
	"encoding/base64"
	"math"
	"strconv"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// MaxTimestamp lies in the year 2262. The tools' client counts nanoseconds, so a line has null for a later time.
const MaxTimestamp = math.MaxInt64 / int64(time.Millisecond)

// Record is what a line has.
type Record struct {
	Topic             string
	Partition         int32
	Offset, Timestamp int64
	OmitsTimestamp    bool
	Key, Value        []byte
	Headers           []Header
}

// Header is a header of a Record.
type Header struct {
	Key   string
	Value []byte
}

// Append appends a record's line, with its line break.
func Append(b []byte, r *Record) []byte {
	b = append(b, `{"topic":`...)
	b = appendText(b, r.Topic)
	b = append(b, `,"partition":`...)
	b = strconv.AppendInt(b, int64(r.Partition), 10)
	b = append(b, `,"offset":`...)
	b = strconv.AppendInt(b, r.Offset, 10)
	if !r.OmitsTimestamp {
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
	return append(b, "]}\n"...)
}

func appendTimestamp(b []byte, ms int64) []byte {
	if ms > MaxTimestamp || ms < -MaxTimestamp {
		return append(b, "null"...)
	}
	return strconv.AppendInt(b, ms, 10)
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
