package storage_test

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/scrub"
	"github.com/ottla-io/ottla/internal/uuid"
)

// expectNoDamage surveys all segments of a log as the scrub does, and returns their number.
func expectNoDamage(t *testing.T, l *storage.Log) (segments int) {
	t.Helper()
	var open scrub.OpenTransactions
	for view, ok := l.SegmentAt(0); ok; view, ok = l.SegmentAt(view.Next) {
		s := scrub.NewSurvey(l, view, true /* uncached */, &open)
		for done := false; !done; {
			var err error
			if _, done, err = s.Step(); err != nil {
				t.Errorf("survey %s: %v", l.TopicPartition(), err)
				return segments
			}
		}
		if segments++; !s.IsClean() {
			t.Errorf("segment %d of %s has holes %v and index problem %q", view.Segment.Base, l.TopicPartition(), s.Holes, s.IndexProblem)
		}
	}
	return segments
}

func TestSurveyOfKafkasLogsFindsNothing(t *testing.T) {
	for _, name := range []string{"clean", "kill9"} {
		dir := unpack(t, name)
		m := openManager(t, dir)
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		segments := 0
		for _, e := range entries {
			topic, index, _ := strings.Cut(e.Name(), "-")
			if partition, err := strconv.ParseInt(index, 10, 32); err == nil {
				if l := m.Log(storage.TopicPartition{Topic: topic, Partition: int32(partition)}); l != nil {
					segments += expectNoDamage(t, l)
				}
			}
		}
		if err := m.Shutdown(-1); err != nil || segments < 10 {
			t.Errorf("%s: surveyed %d segments; shutdown: %v", name, segments, err)
		}
	}
}

func TestSurveyOfOldFormatsFindsNothing(t *testing.T) {
	m := newManaged(t, nil)
	m.do(func() {
		settings := indexedSettings(t)
		settings.Own["internal.segment.bytes"] = "1000"
		l, err := m.Open(storage.TopicPartition{Topic: "t"}, uuid.UUID{1}, uuid.UUID{1}, settings)
		m.must(err)
		m.must(l.AppendAsFollower(legacyFile(t, layout.OffsetName(0, layout.LogSuffix))))
		m.must(l.Flush())
		if expectNoDamage(t, l) == 0 {
			t.Error("no segment was surveyed")
		}
	})
}
