package console

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/record/jsonline"
)

const (
	// maxTimestamp lies in the year 2262. franz-go counts nanoseconds, and would send a later time wrongly.
	maxTimestamp = jsonline.MaxTimestamp
	noTimestamp  = -1
	// maxEscapeBytes is the longest spelling of a byte in a string, as in \u0000.
	maxEscapeBytes = 6
)

var (
	errNoObject = errors.New("each line must be one whole JSON object; jq prints such lines with -c")
	errNoBytes  = errors.New(`write a string, null or {"base64":"..."}; jq's tojson makes a string of any other value`)
	errNoValue  = errors.New(`"value" is missing; write "value":null if there is none, as in a tombstone`)
)

// jsonReader reads the lines of JSONWriter. It refuses whatever it would have to guess at or leave out.
type jsonReader struct {
	// checkAge refuses a timestamp that the topic would not keep.
	checkAge func(time.Time) error

	in      bytes.Buffer
	decoder jsontext.Decoder
}

// parse fills a new record from a line.
func (j *jsonReader) parse(line string, r *kgo.Record) error {
	j.in.Reset()
	j.in.WriteString(line)
	j.decoder.Reset(&j.in)
	l := jsonLine{Record: r, partition: anyPartition, timestamp: r.Timestamp.UnixMilli()}
	err := j.readObject(errNoObject, func(name []byte) error { return j.readField(name, &l) })
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errNoObject
	} else if err != nil {
		return err
	}
	if _, err := j.decoder.ReadToken(); !errors.Is(err, io.EOF) {
		return errNoObject
	}
	if !l.hasValue {
		return errNoValue
	}
	if l.topic == nil || string(l.topic) == r.Topic {
		originOf(r).partition = int32(l.partition)
	}
	if l.timestamp == r.Timestamp.UnixMilli() {
		return nil
	}
	r.Timestamp = time.UnixMilli(l.timestamp)
	if l.timestamp == noTimestamp {
		return nil
	}
	return j.checkAge(r.Timestamp)
}

// jsonLine is a record, with the fields of its line that are not simply copied.
type jsonLine struct {
	*kgo.Record
	topic                        []byte
	partition, offset, timestamp int64
	hasValue                     bool
}

func (j *jsonReader) readField(name []byte, l *jsonLine) error {
	switch string(name) {
	case "topic":
		return inField("topic", j.readBytes(&l.topic))
	case "partition":
		return inField("partition", j.readNumber(&l.partition, 0, math.MaxInt32))
	case "offset": // the broker gives the copy its own
		return inField("offset", j.readNumber(&l.offset, 0, math.MaxInt64))
	case "timestamp":
		return inField("timestamp", j.readNumber(&l.timestamp, noTimestamp, maxTimestamp))
	case "key":
		return inField("key", j.readBytes(&l.Key))
	case "value":
		l.hasValue = true
		return inField("value", j.readBytes(&l.Value))
	case "headers":
		return inField("headers", j.readHeaders(&l.Headers))
	}
	return fmt.Errorf("the field %.40q is unknown; a record has topic, partition, offset, timestamp, key, value and headers", name)
}

func inField(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%q: %w", name, err)
}

// readObject calls readValue for each field. The name is valid until the next read.
func (j *jsonReader) readObject(errOtherKind error, readValue func(name []byte) error) error {
	if j.decoder.PeekKind() != '{' {
		return errOtherKind
	}
	_, _ = j.decoder.ReadToken() // PeekKind has seen it
	for j.decoder.PeekKind() != '}' {
		name, err := j.decoder.ReadValue()
		if err != nil {
			return err
		}
		if err := readValue(name[1 : len(name)-1]); err != nil {
			return err
		}
	}
	_, err := j.decoder.ReadToken()
	return err
}

// readNumber leaves the number as it is for null.
func (j *jsonReader) readNumber(number *int64, lowest, highest int64) error {
	text, err := j.decoder.ReadValue()
	if err != nil || text.Kind() == 'n' {
		return err
	}
	*number, err = strconv.ParseInt(string(text), 10, 64)
	if err != nil || *number < lowest || *number > highest {
		return fmt.Errorf("%.40s is not a whole number from %d to %d", text, lowest, highest)
	}
	return nil
}

func (j *jsonReader) readBytes(value *[]byte) error {
	if j.decoder.PeekKind() != '{' {
		return j.readString(value)
	}
	var encoded []byte
	err := j.readObject(errNoBytes, func(name []byte) error {
		if string(name) != "base64" {
			return errNoBytes
		}
		return j.readString(&encoded)
	})
	if err != nil {
		return err
	} else if encoded == nil {
		return errNoBytes
	}
	*value, err = base64.StdEncoding.AppendDecode([]byte{}, encoded)
	return err
}

// readString leaves the value as it is for null.
func (j *jsonReader) readString(value *[]byte) error {
	text, err := j.decoder.ReadValue()
	switch {
	case err != nil, text.Kind() == 'n':
		return err
	case text.Kind() != '"':
		return errNoBytes
	case bytes.IndexByte(text, '\\') < 0: // the decoder has checked it, and nothing is escaped
		*value = append([]byte{}, text[1:len(text)-1]...)
		return nil
	}
	*value, err = jsontext.AppendUnquote(make([]byte, 0, len(text)), text)
	return err
}

var errNoHeaders = errors.New(`write a list such as [{"key":"trace","value":"1"}], with a key and a value in each header`)

func (j *jsonReader) readHeaders(headers *[]kgo.RecordHeader) error {
	first, err := j.decoder.ReadToken()
	switch {
	case err != nil, first.Kind() == 'n':
		return err
	case first.Kind() != '[':
		return errNoHeaders
	}
	for j.decoder.PeekKind() != ']' {
		h, err := j.readHeader()
		if err != nil {
			return err
		}
		*headers = append(*headers, h)
	}
	_, err = j.decoder.ReadToken()
	return err
}

func (j *jsonReader) readHeader() (h kgo.RecordHeader, err error) {
	var key []byte
	hasValue := false
	err = j.readObject(errNoHeaders, func(name []byte) error {
		switch string(name) {
		case "key":
			return j.readBytes(&key)
		case "value":
			hasValue = true
			return j.readBytes(&h.Value)
		}
		return errNoHeaders
	})
	if err == nil && (key == nil || !hasValue) {
		return h, errNoHeaders
	}
	h.Key = string(key)
	return h, err
}
