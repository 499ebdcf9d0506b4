package upkeep

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestSparedTopics(t *testing.T) {
	const firstMs, cutoffMs = 10, 50
	type topics = archive.Table[archive.Topic]
	id := uuid.UUID{1}
	lacking := func(wholeMs int64) topics { return topics{"t": {ID: id, Lacks: "a cause", WholeMs: wholeMs}} }
	deleted, excluded := &archive.Deleted{Name: "t", LastMs: 20}, &archive.Deleted{Name: "t", LastMs: 20, IsExcluded: true}
	for name, c := range map[string]struct {
		atCutoff, newest topics
		gone             *archive.Deleted
		want             bool
	}{
		"still incomplete":               {lacking(20), lacking(20), nil, true},
		"complete again":                 {lacking(20), topics{"t": {ID: id}}, nil, false},
		"complete after the cutoff":      {lacking(20), lacking(60), nil, false},
		"kept by an earlier run":         {lacking(3), lacking(3), nil, true},
		"never complete":                 {lacking(0), lacking(0), nil, false},
		"its complete state has expired": {lacking(5), lacking(5), nil, false},
		"deleted after the cutoff":       {lacking(20), nil, deleted, true},
		"deleted before the cutoff":      {nil, nil, deleted, false},
		"re-created before the cutoff":   {topics{"t": {}}, topics{"t": {}}, deleted, false},
		"excluded":                       {lacking(20), topics{"u": {}}, excluded, false},
		"excluded with all others":       {nil, nil, excluded, true},
	} {
		atCutoff := &archive.Checkpoint{Header: archive.Header{TimeMs: cutoffMs}, State: archive.State{Topics: c.atCutoff}}
		newest := &archive.Checkpoint{State: archive.State{Topics: c.newest}}
		if c.gone != nil {
			newest.State.Deleted = archive.Table[archive.Deleted]{id.String(): c.gone}
		}
		var want []LastState
		if c.want {
			want = []LastState{{"t", cmp.Or(c.newest["t"], lacking(20)["t"]).WholeMs}}
		}
		if got := spared(archive.Times{OldestMs: firstMs, KeptMs: []int64{3}}, atCutoff, newest); !slices.Equal(got, want) {
			t.Errorf("%s: the expiry spares %v, want %v", name, got, want)
		}
	}
}

func TestAFullCopyInProgressIsNeeded(t *testing.T) {
	kept := &archive.Checkpoint{State: archive.State{Partitions: archive.Table[archive.Partition]{
		"a": {Start: 5, Current: archive.Copy{ID: 1}, Next: &archive.Copy{ID: 2}},
		"b": {Current: archive.Copy{ID: 3}},
	}}}
	if got, want := neededOffsets(kept), (map[uint64]int64{1: 5, 2: 5, 3: 0}); !maps.Equal(got, want) {
		t.Errorf("the needed offsets are %v, want %v", got, want)
	}
}
