package console

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// showRecord is a record on one line: null, or the text in quotes.
func showRecord(r *kgo.Record) string {
	show := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%q", b)
	}
	text := show(r.Key) + " " + show(r.Value)
	for _, h := range r.Headers {
		text += " " + h.Key + "=" + show(h.Value)
	}
	return text
}

func TestLineReader(t *testing.T) {
	for _, tc := range []struct{ name, props, in, want string }{
		{"lines", "", "a\nb\r\nc\rd", `null "a";null "b";null "c";null "d"`},
		{"empty lines are records", "", "\n\na\n", `null "";null "";null "a"`},
		{"CR before the end", "", "a\r", `null "a"`},
		{"keys", "parse.key=true", "k\tv\n\tv\nk\t\nk\tv\tw", `"k" "v";"" "v";"k" "";"k" "v\tw"`},
		{"blank lines among keys", "parse.key=true", "\ufeffk\tv\n \n\t\nl\tw\r\n\r\n", `"k" "v";"" "";"l" "w"`},
		{"keys in UTF-16", "parse.key=true", "\xff\xfek\x00\t\x00", `the input is encoded as UTF-16; save it as UTF-8`},
		{"own separator", "parse.key=true key.separator=::", "k::v:w", `"k" "v:w"`},
		{"no separator", "parse.key=true", "k\tv\nkv", `"k" "v";line 2 has no key separator: 'kv'; add it, or set ignore.error=true`},
		{"errors ignored", "parse.key=true ignore.error=true", "kv\nk\tv", `null "kv";"k" "v"`},
		{"headers", "parse.headers=true", "a:1,b:2\tv\n", `null "v" a="1" b="2"`},
		{"headers and key", "parse.headers=true parse.key=true", "a:1\tk\tv", `"k" "v" a="1"`},
		{"header without colon", "parse.headers=true", "a\tv", `line 1: header 'a' has no key separator`},
		{"null marker", "parse.headers=true parse.key=true null.marker=-", "a:-\t-\t-\n-\tk\tv", `null null a=null;"k" "v"`},
		{"null header key", "parse.headers=true null.marker=-", "-:1\tv", `line 1: a header key equals null.marker '-', but only values can be null`},
		{"equal separators", "headers.delimiter=,", "", "headers.delimiter and headers.separator must differ"},
		{"marker as separator", "null.marker=: ", "", "null.marker and headers.key.separator must differ"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var got []string
			r, err := newLineReader("t", keyValues(t, tc.props), strings.NewReader(tc.in))
			for err == nil {
				var rec *kgo.Record
				if rec, err = r.next(); err == nil {
					got = append(got, showRecord(rec))
				}
			}
			if !errors.Is(err, io.EOF) {
				got = append(got, err.Error())
			}
			if diff := cmp.Diff(tc.want, strings.Join(got, ";")); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// A line longer than any buffer is one record.
func TestLineReaderLongLine(t *testing.T) {
	long := strings.Repeat("x", 300_000)
	r, err := newLineReader("t", nil, strings.NewReader(long+"\r\n"+long))
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		rec, err := r.next()
		if err != nil || string(rec.Value) != long {
			t.Fatalf("%d bytes, %v; want %d", len(rec.Value), err, len(long))
		}
	}
}

func TestRecordFormat(t *testing.T) {
	rec := &kgo.Record{Topic: "t", Partition: 3, Offset: 42, Timestamp: time.UnixMilli(1234), Value: []byte("v"),
		Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "b"}}}
	for _, tc := range []struct{ props, want string }{
		{"", "v\n"},
		{"print.key=true", "null\tv\n"},
		{"print.key=true null.literal=NIL key.separator=|", "NIL|v\n"},
		{"print.value=false print.key=true", "null\n"},
		{"print.timestamp=true print.partition=true print.offset=true print.epoch=true print.headers=true print.key=TRUE",
			"CreateTime:1234\tPartition:3\tOffset:42\tEpoch:NOT_PRESENT\ta:1,b:null\tnull\tv\n"},
		{"print.headers=true headers.separator=; line.separator=.", "a:1;b:null\tv."},
		{"print.value=false", ""},
		{"value.deserializer=org.apache.kafka.common.serialization.BytesDeserializer", "v\n"},
		{"value.deserializer=org.apache.kafka.common.serialization.LongDeserializer", "LongDeserializer needs 8 bytes, not 1"},
		{"value.deserializer=com.example.Avro", "deserializer com.example.Avro is unknown; use a class of org.apache.kafka.common.serialization"},
	} {
		var out strings.Builder
		f, err := newRecordFormat(keyValues(t, tc.props))
		if err == nil {
			err = f.write(&out, rec)
		}
		got := out.String()
		if err != nil {
			got = err.Error()
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.props, diff)
		}
	}
}

func TestLineReaderDoesNotKeepALineThatIsTooLong(t *testing.T) {
	r, err := newLineReader("t", nil, iotest.HalfReader(strings.NewReader(strings.Repeat("x", 300_000)+"\r\nnext")))
	if err != nil {
		t.Fatal(err)
	}
	r.maxLineBytes = 1000
	long, err := r.next()
	if err != nil {
		t.Fatal(err)
	}
	if size := originOf(long).droppedBytes; size != 300_000 || long.Value != nil {
		t.Errorf("it counts %d bytes, and keeps %d", size, len(long.Value))
	}
	if next, err := r.next(); err != nil || string(next.Value) != "next" {
		t.Errorf("the next line is %v, %v", next, err)
	}
}

func keyValues(t *testing.T, pairs string) map[string]string {
	values, err := command.KeyValues(new(cobra.Command), strings.Fields(pairs))
	if err != nil {
		t.Fatal(err)
	}
	return values
}
