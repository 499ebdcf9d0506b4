package restore

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestPlan(t *testing.T) {
	c := &archive.Checkpoint{State: archive.State{}.Plus(archive.State{})}
	for i, name := range []string{"a", "b"} {
		id := uuid.UUID{byte(i + 1)}
		key := archive.PartitionKey(id, 0)
		c.State.Topics[name] = &archive.Topic{ID: id, Partitions: 1}
		c.State.Partitions[key] = &archive.Partition{Start: 2, Current: archive.Copy{End: 10, Open: make([]archive.Transaction, i)}}
		c.State.Groups["of-"+name] = &archive.Group{Offsets: map[string]archive.Offset{key: {}}}
	}
	re := regexp.MustCompile
	for want, o := range map[string]Options{
		"a=8 b=9 [of-a of-b]":                  {},
		"b=9 [of-b]":                           {Exclude: re("a")},
		"c=8 [of-a]":                           {Topics: re("a"), Rename: map[string]string{"a": "c"}},
		"a=8 b=9 [of-b]":                       {Groups: re("of-b")},
		"no topic matches":                     {Exclude: re(".")},
		"a part of --topics, c,":               {Required: []*regexp.Regexp{re("a"), re("c")}},
		"topics a and b would both be named b": {Rename: map[string]string{"a": "b"}},
		`--rename names topic "a"`:             {Exclude: re("a"), Rename: map[string]string{"a": "c"}},
	} {
		o.Topics, o.Groups = cmp.Or(o.Topics, re("")), cmp.Or(o.Groups, re(""))
		var got strings.Builder
		if p, err := o.plan(c); err != nil {
			fmt.Fprint(&got, err)
		} else {
			for _, topic := range p.Topics {
				fmt.Fprintf(&got, "%s=%d ", topic.Name, topic.Offsets)
			}
			fmt.Fprint(&got, slices.Sorted(maps.Keys(p.Groups)))
		}
		if !strings.HasPrefix(got.String(), want) {
			t.Errorf("got %q, want %q", got.String(), want)
		}
	}
}

func TestTheTimesThatACheckpointStandsFor(t *testing.T) {
	const minute, now = 60_000, 100 * 60_000
	for name, c := range map[string]struct {
		timeMs, intervalMs, atMs int64
		want                     bool
	}{
		"a minute later":           {minute, 0, 2 * minute, true},
		"later still":              {minute, 0, 2*minute + 1, false},
		"two long intervals later": {minute, 10 * minute, 21 * minute, true},
		"the future":               {now, 0, now + 1, false},
		"its own time, by a clock that was ahead": {2 * now, 0, 2 * now, true},
	} {
		if standsFor(&archive.Checkpoint{Header: archive.Header{TimeMs: c.timeMs, IntervalMs: c.intervalMs}}, c.atMs, now) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

func TestBytesPerBroker(t *testing.T) {
	topic := &Topic{Bytes: 120}
	for _, size := range []int64{50, 40, 30} {
		topic.partitions = append(topic.partitions, &partition{span: &archive.Span{Bytes: size}})
	}
	p := &Plan{byName: map[string]*Topic{"t": topic}}
	for _, c := range []struct {
		replicas int16
		brokers  int
		want     int64
	}{{1, 1, 120}, {3, 2, 120}, {3, 6, 60}, {1, 6, 50}} {
		if got := p.bytesPerBroker([]mirrorapi.PlannedTopic{{Name: "t", ReplicationFactor: c.replicas}}, c.brokers); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
