package requests

import (
	"cmp"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

var recordTranscripts = flag.Bool("record", false, "with -kafka: write Kafka's responses to testdata")

// transcript collects the responses of a story. When the test ends they must equal those in
// testdata, which Apache Kafka 4.4.0 gave.
type transcript struct {
	*node
	conn  *peer
	names map[uuid.UUID]string // topic ids differ from run to run
	lines []string
}

func newTranscript(n *node) *transcript {
	s := &transcript{node: n, conn: n.dial(), names: map[uuid.UUID]string{}}
	n.t.Cleanup(s.compare)
	return s
}

func (s *transcript) compare() {
	file := filepath.Join("testdata", strings.ReplaceAll(strings.TrimPrefix(s.t.Name(), "Test"), "/", "-")+".txt")
	if *kafka && *recordTranscripts {
		if err := os.WriteFile(file, []byte(strings.Join(s.lines, "")), 0o644); err != nil {
			s.t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	want := slices.Collect(strings.Lines(string(text)))
	if !*kafka {
		want = s.applyDifferences(want, strings.TrimSuffix(file, ".txt")+".diff")
	}
	if slices.Equal(want, s.lines) {
		return
	}
	var report strings.Builder
	for i := range max(len(want), len(s.lines)) {
		if i < len(want) && !slices.Contains(s.lines, want[i]) {
			fmt.Fprintf(&report, "%d Kafka: %s", i+1, want[i])
		}
		if i < len(s.lines) && !slices.Contains(want, s.lines[i]) {
			fmt.Fprintf(&report, "%d here:  %s", i+1, s.lines[i])
		}
	}
	s.t.Errorf("the transcript differs from %s:\n%s", file, cmp.Or(report.String(), "in the order or number of its lines"))
}

// applyDifferences changes the lines in which Ottla is meant to differ from Kafka. The file, if there is one, is
// like a unified diff: a line starts with "-" for Kafka's, "+" for Ottla's, a space for context, or "#" for the reason.
func (s *transcript) applyDifferences(lines []string, file string) []string {
	text, err := os.ReadFile(file)
	if err != nil && !os.IsNotExist(err) {
		s.t.Fatal(err)
	}
	at := 0
	for line := range strings.Lines(string(text)) {
		skipped := slices.Index(lines[at:], line[1:])
		switch {
		case line[0] == '#':
		case line[0] == '+':
			lines = slices.Insert(lines, at, line[1:])
			at++
		case skipped < 0:
			s.t.Fatalf("%s has a line that Kafka's transcript lacks: %s", file, line)
		case line[0] == '-':
			at += skipped
			lines = slices.Delete(lines, at, at+1)
		default:
			at += skipped + 1
		}
	}
	return lines
}

// topic creates a topic, whose id the transcript then prints as its name.
func (s *transcript) topic(name string, partitions int32) uuid.UUID {
	id := s.create(name, partitions)
	s.names[id] = name
	return id
}

func (s *transcript) note(what, result string) { s.lines = append(s.lines, what+": "+result+"\n") }

// tell sends a request and notes its response.
func tell[P protocol.Response](s *transcript, what string, version int16, req protocol.Request) P {
	s.t.Helper()
	_ = s.conn.SetDeadline(time.Now().Add(patience / 2))
	resp := ask[P](s.conn, version, req)
	s.note(fmt.Sprintf("%s v%d, %s", protocol.Lookup(req.APIKey()).Name, version, what), s.format("", reflect.ValueOf(resp)))
	return resp
}

// format prints a message without its zero fields, error messages and times, and with lists sorted.
func (s *transcript) format(field string, v reflect.Value) string {
	var parts []string
	if id, ok := v.Interface().(uuid.UUID); ok {
		return "#" + s.names[id]
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		return s.format(field, v.Elem())
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && !v.Field(i).IsZero() && !strings.HasSuffix(f.Name, "ErrorMessage") && f.Name != "StatusDetail" {
				parts = append(parts, f.Name+"="+s.format(f.Name, v.Field(i)))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case field == "Records":
		return fmt.Sprint(v.Len(), " bytes")
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return hex.EncodeToString(v.Bytes())
	case kind == reflect.Slice:
		for i := range v.Len() {
			parts = append(parts, s.format(field, v.Index(i)))
		}
		slices.Sort(parts)
		return "[" + strings.Join(parts, " ") + "]"
	case strings.HasSuffix(field, "ErrorCode"):
		return kerr.Name(int16(v.Int()))
	case field == "MetadataHash", kind == reflect.Int64 && v.Int() > 1e12:
		return "*"
	}
	return memberSuffix.ReplaceAllString(fmt.Sprint(v), "-*")
}

// memberSuffix is the random part of the member ids of the classic protocol.
var memberSuffix = regexp.MustCompile(`-[0-9a-f-]{36}$`)

// noteLog notes the batches of a partition. describe prints a record, or "" to leave it out.
func (s *transcript) noteLog(topic string, partition int32, describe func(key, value []byte) string) {
	for b := s.readAll(topic, partition); len(b) > 0; {
		batch, rest, err := record.Next(b)
		if err != nil {
			s.t.Fatal(err)
		}
		var r record.Record
		for it := batch.Iter(nil); it.Next(&r); {
			what := topic
			if batch.IsTransactional() {
				what += fmt.Sprintf(" producer %d/%d", batch.ProducerID(), batch.ProducerEpoch())
			}
			if batch.IsControl() {
				s.note(what, fmt.Sprintf("marker %x %x", r.Key, r.Value))
			} else if text := describe(r.Key, r.Value); text != "" {
				s.note(what, text)
			}
		}
		b = rest
	}
}

// coordinatorRecords describes the records whose values have one of the given types.
func (s *transcript) coordinatorRecords(values ...coordinator.Message) func(key, value []byte) string {
	return func(key, value []byte) string {
		i := slices.IndexFunc(values, func(m coordinator.Message) bool { return m.RecordKey() == int16(key[1]) })
		if i < 0 {
			return ""
		}
		name := memberSuffix.ReplaceAllString(string(key[2:]), "-*")
		for id, topic := range s.names {
			name = strings.ReplaceAll(name, string(id[:]), "#"+topic)
		}
		if value == nil {
			return fmt.Sprintf("type %d %q tombstone", key[1], name)
		}
		v := reflect.New(reflect.TypeOf(values[i]).Elem())
		if err := coordinator.DecodeValue(v.Interface().(coordinator.Message), value); err != nil {
			s.t.Fatal(err)
		}
		return fmt.Sprintf("type %d %q v%d, %d bytes %s", key[1], name, value[1], len(value), s.format("", v))
	}
}
