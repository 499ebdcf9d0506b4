package console

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func jsonLines(t *testing.T, text string) *lineReader {
	t.Helper()
	r, err := newLineReader("t", nil, strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	r.json = &jsonReader{checkAge: func(time.Time) error { return nil }}
	return r
}

// awkwardBytes are null, empty, or pieces that JSON, UTF-8 or a reader of lines could change.
func awkwardBytes(random *rand.Rand) []byte {
	pieces := []string{"a", "null", "\n", "\r", "\x00", `"`, `\`, "\u2028", "\ufeff", "\ufffd", "😀", "\xff", "\xed\xa0\x80", "\xc3", `{"base64":""}`, "<&>", "\x7f"}
	count := random.IntN(6) - 1
	if count < 0 {
		return nil
	}
	b := []byte{}
	for range count {
		b = append(b, pieces[random.IntN(len(pieces))]...)
	}
	return b
}

func TestAnyRecordSurvivesItsJSONLine(t *testing.T) {
	checkRoundTrip(t, func(lines string) string { return lines })
}

// checkRoundTrip writes awkward records as lines, and reads them back after a filter.
func checkRoundTrip(t *testing.T, filter func(lines string) string) {
	random := rand.New(rand.NewPCG(1, 2))
	var records []*kgo.Record
	var out bytes.Buffer
	var writer JSONWriter
	for i := range 5000 {
		r := &kgo.Record{Topic: "t", Partition: random.Int32(), Offset: int64(i), Key: awkwardBytes(random), Value: awkwardBytes(random)}
		r.Timestamp = time.UnixMilli([]int64{noTimestamp, 0, maxTimestamp, random.Int64N(maxTimestamp)}[i%4])
		for range random.IntN(3) {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(awkwardBytes(random)), Value: awkwardBytes(random)})
		}
		if err := writer.Write(&out, r); err != nil {
			t.Fatal(err)
		}
		records = append(records, r)
	}
	reader := jsonLines(t, filter(out.String()))
	for _, want := range records {
		got, err := reader.next()
		if err != nil {
			t.Fatal(err)
		}
		got.Partition, got.Offset = originOf(got).partition, want.Offset
		got.Context = nil
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got %#v, want %#v", got, want)
		}
	}
}

func TestATimestampThatTheClientCannotHoldIsUnknown(t *testing.T) {
	microseconds := int64(1_799_000_000_000_000)
	var line strings.Builder
	if err := new(JSONWriter).Write(&line, &kgo.Record{Timestamp: time.Unix(0, microseconds*1e6)}); err != nil || !strings.Contains(line.String(), `"timestamp":null`) {
		t.Errorf("the line is %s, with %v", &line, err)
	}
}

func TestADoubtfulJSONLineIsRefused(t *testing.T) {
	for line, cause := range map[string]string{
		`{"key":"k"}`:                           `"value" is missing`,
		`{"key":"k","Value":"v"}`:               `"Value" is unknown`,
		`{"value":"a","value":null}`:            `duplicate`,
		`{"value":"\ud800"}`:                    `surrogate`,
		"{\"value\":\"\xff\"}":                  `UTF-8`,
		`{"value":{"id":1}}`:                    `tojson`,
		`{"value":7}`:                           `tojson`,
		`{"value":{}}`:                          `tojson`,
		`{"value":{"base64":null}}`:             `tojson`,
		`{"value":{"base64":"?"}}`:              `base64`,
		`{`:                                     `with -c`,
		`[{"value":"v"}]`:                       `with -c`,
		`{"value":"a"}{"value":"b"}`:            `with -c`,
		`{"value":"v","partition":-1}`:          `not a whole number`,
		`{"value":"v","partition":"1"}`:         `not a whole number`,
		`{"value":"v","timestamp":1.5}`:         `not a whole number`,
		`{"value":"v","timestamp":1e15}`:        `not a whole number`,
		`{"value":"v","headers":{"a":"b"}}`:     `write a list`,
		`{"value":"v","headers":["a","b"]}`:     `write a list`,
		`{"value":"v","headers":[{"key":"a"}]}`: `write a list`,
	} {
		reader := jsonLines(t, "\ufeff{\"value\":null}\r\n \r\n"+line+"\n")
		if _, err := reader.next(); err != nil {
			t.Fatal(err)
		}
		if _, err := reader.next(); err == nil || !strings.HasPrefix(err.Error(), "line 3 ") || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: want an error about line 3 with %q, got %v", line, cause, err)
		}
	}
}
