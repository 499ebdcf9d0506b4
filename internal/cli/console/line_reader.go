package console

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// lineReader turns lines of text into records: headers, key and value where its properties ask for them.
type lineReader struct {
	topic                                       string
	parseKey, parseHeaders, ignoreError         bool
	keySeparator                                string
	headersDelimiter, headersSep, headersKeySep string
	headersPattern                              *regexp.Regexp // of headersSep, which Kafka takes for a regular expression
	nullMarker                                  *string
	json                                        *jsonReader // nil for lines of text
	partition                                   int32       // of all records, or anyPartition
	in                                          *bufio.Reader
	prompt                                      io.Writer // nil without a terminal
	isTyped                                     bool      // the input is a terminal
	line                                        int
	buffer                                      []byte // of readLine
	skipLF                                      bool
	maxLineBytes                                int64
}

var readerProperties = []string{
	"parse.key", "parse.headers", "ignore.error", "null.marker",
	"key.separator", "headers.delimiter", "headers.separator", "headers.key.separator",
}

// newLineReader reads the properties of Kafka's LineMessageReader.
func newLineReader(topic string, props map[string]string, in io.Reader) (*lineReader, error) {
	r := &lineReader{topic: topic, keySeparator: "\t", headersDelimiter: "\t", headersSep: ",", headersKeySep: ":",
		in: bufio.NewReaderSize(in, 1<<16), maxLineBytes: math.MaxInt64, partition: anyPartition}
	for _, key := range []string{"parse.key", "parse.headers", "ignore.error"} {
		if value := strings.ToLower(strings.TrimSpace(props[key])); value != "" && value != "true" && value != "false" {
			return nil, fmt.Errorf("%s=%.40s is invalid; use true or false", key, props[key])
		}
	}
	isTrue := func(key string) bool { return strings.EqualFold(strings.TrimSpace(props[key]), "true") }
	r.parseKey, r.parseHeaders, r.ignoreError = isTrue("parse.key"), isTrue("parse.headers"), isTrue("ignore.error")
	for key, field := range map[string]*string{"key.separator": &r.keySeparator, "headers.delimiter": &r.headersDelimiter,
		"headers.separator": &r.headersSep, "headers.key.separator": &r.headersKeySep} {
		if v, ok := props[key]; ok {
			*field = v
		}
	}
	var err error
	if r.headersPattern, err = regexp.Compile(r.headersSep); err != nil {
		return nil, fmt.Errorf("headers.separator: %w", err)
	}
	marker, hasMarker := props["null.marker"]
	if hasMarker {
		r.nullMarker = &marker
	}
	for _, pair := range []struct {
		a, b  string
		equal bool
	}{
		{"headers.delimiter", "headers.separator", r.headersDelimiter == r.headersSep},
		{"headers.delimiter", "headers.key.separator", r.headersDelimiter == r.headersKeySep},
		{"headers.separator", "headers.key.separator", r.headersSep == r.headersKeySep},
		{"null.marker", "key.separator", hasMarker && r.keySeparator == marker},
		{"null.marker", "headers.separator", hasMarker && r.headersSep == marker},
		{"null.marker", "headers.delimiter", hasMarker && r.headersDelimiter == marker},
		{"null.marker", "headers.key.separator", hasMarker && r.headersKeySep == marker},
	} {
		if pair.equal {
			return nil, fmt.Errorf("%s and %s must differ", pair.a, pair.b)
		}
	}
	return r, nil
}

// next returns the record of the next line; io.EOF after the last one. For a line above maxLineBytes, the record is empty.
func (r *lineReader) next() (*kgo.Record, error) {
	for {
		r.line++
		if r.prompt != nil {
			fmt.Fprint(r.prompt, ">")
		}
		line, size, err := r.readLine()
		if err != nil {
			return nil, err
		}
		if size > r.maxLineBytes {
			rec := newRecord(r.topic)
			originOf(rec).droppedBytes = size
			return rec, nil
		}
		if r.line == 1 && r.hasFields() {
			if strings.HasPrefix(line, "\xff\xfe") || strings.HasPrefix(line, "\xfe\xff") {
				return nil, errors.New("the input is encoded as UTF-16; save it as UTF-8")
			}
			line = strings.TrimPrefix(line, "\ufeff") // which would become a part of the first key
		}
		if !r.isBlank(line) {
			return r.parse(line)
		}
	}
}

func (r *lineReader) hasFields() bool { return r.parseKey || r.parseHeaders || r.json != nil }

// isBlank reports whether a line of keyed input has neither text nor a separator, and so is no record.
func (r *lineReader) isBlank(line string) bool {
	if !r.hasFields() || r.ignoreError || strings.TrimSpace(line) != "" {
		return false
	}
	if r.json != nil {
		return true
	}
	if r.parseHeaders {
		return !strings.Contains(line, r.headersDelimiter)
	}
	return !strings.Contains(line, r.keySeparator)
}

func (r *lineReader) parse(line string) (*kgo.Record, error) {
	parse := r.parseText
	if r.json != nil {
		parse = r.parseJSON
	}
	rec, err := parse(line)
	if err == nil && r.partition != anyPartition {
		originOf(rec).partition = r.partition
	}
	return rec, err
}

func (r *lineReader) parseJSON(line string) (*kgo.Record, error) {
	rec := newRecord(r.topic)
	if err := r.json.parse(line, rec); err != nil {
		return nil, fmt.Errorf("line %d and the lines after it were not sent: %w", r.line, err)
	}
	return rec, nil
}

func (r *lineReader) parseText(line string) (_ *kgo.Record, err error) {
	rec := newRecord(r.topic)
	rest := line
	headers, hasHeaders := "", false
	if r.parseHeaders {
		if headers, rest, hasHeaders, err = r.cut(line, rest, r.headersDelimiter, "headers delimiter"); err != nil {
			return nil, err
		}
	}
	if r.parseKey {
		key, after, ok, err := r.cut(line, rest, r.keySeparator, "key separator")
		if err != nil {
			return nil, err
		}
		rest = after
		if ok {
			rec.Key = r.bytes(key)
		}
	}
	rec.Value = r.bytes(rest)
	if hasHeaders && !r.isNull(headers) {
		if rec.Headers, err = r.splitHeaders(headers); err != nil {
			return nil, err
		}
	}
	return rec, nil
}

// interrupted returns the error for a signal before the end of the input. Nobody can tell whether a pipe would have
// had more. At a terminal, a signal is a usual way to end.
func (r *lineReader) interrupted() error {
	if r.isTyped {
		return nil
	}
	return errInputLeft
}

// cut splits rest at a separator. Without one it is an error, unless errors are ignored.
func (r *lineReader) cut(line, rest, sep, name string) (before, after string, ok bool, err error) {
	before, after, ok = strings.Cut(rest, sep)
	if ok {
		return before, after, true, nil
	}
	if r.ignoreError {
		return "", rest, false, nil
	}
	return "", "", false, fmt.Errorf("line %d has no %s: '%.200s'; add it, or set ignore.error=true", r.line, name, line)
}

func (r *lineReader) isNull(s string) bool { return r.nullMarker != nil && s == *r.nullMarker }

// bytes is a field's value: null where it equals the null marker.
func (r *lineReader) bytes(s string) []byte {
	if r.isNull(s) {
		return nil
	}
	return []byte(s)
}

func (r *lineReader) splitHeaders(text string) ([]kgo.RecordHeader, error) {
	pairs := r.headersPattern.Split(text, -1)
	for len(pairs) > 1 && pairs[len(pairs)-1] == "" {
		pairs = pairs[:len(pairs)-1] // trailing empty pieces do not count
	}
	var headers []kgo.RecordHeader
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, r.headersKeySep)
		switch {
		case !ok && r.ignoreError:
			headers = append(headers, kgo.RecordHeader{Key: pair})
			continue
		case !ok:
			return nil, fmt.Errorf("line %d: header '%s' has no key separator", r.line, pair)
		case r.isNull(key):
			return nil, fmt.Errorf("line %d: a header key equals null.marker '%s', but only values can be null",
				r.line, *r.nullMarker)
		}
		headers = append(headers, kgo.RecordHeader{Key: key, Value: r.bytes(value)})
	}
	return headers, nil
}

// readLine reads up to a line end, which is LF, CR or CR LF. A last line needs none. Of a line with more than
// maxLineBytes, it keeps only a part, and counts the rest.
func (r *lineReader) readLine() (text string, size int64, err error) {
	r.buffer = r.buffer[:0]
	for {
		if _, err := r.in.Peek(1); errors.Is(err, io.EOF) && size > 0 {
			return string(r.buffer), size, nil
		} else if err != nil {
			return "", 0, err
		}
		if r.skipLF {
			r.discardLF()
			continue
		}
		chunk, _ := r.in.Peek(r.in.Buffered()) // neither this nor Discard can fail for buffered bytes
		end := lineEnd(chunk)
		size += int64(end)
		if size <= r.maxLineBytes {
			r.buffer = append(r.buffer, chunk[:end]...)
		}
		if end == len(chunk) {
			_, _ = r.in.Discard(end)
			continue
		}
		r.skipLF = chunk[end] == '\r'
		_, _ = r.in.Discard(end + 1)
		if r.skipLF && r.in.Buffered() > 0 {
			r.discardLF()
		}
		return string(r.buffer), size, nil
	}
}

// discardLF drops the buffered byte after a CR if it is a LF, which belongs to the same line end.
func (r *lineReader) discardLF() {
	r.skipLF = false
	if next, _ := r.in.Peek(1); next[0] == '\n' {
		_, _ = r.in.Discard(1)
	}
}

// lineEnd returns the position of the first CR or LF, or the length of a chunk without one.
func lineEnd(chunk []byte) int {
	for _, c := range []byte("\n\r") {
		if i := bytes.IndexByte(chunk, c); i >= 0 {
			chunk = chunk[:i]
		}
	}
	return len(chunk)
}
