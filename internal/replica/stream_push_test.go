package replica

import (
	"slices"
	"testing"
)

func TestWhichPartitionsKeepTheirPlaceAfterAPush(t *testing.T) {
	type read struct {
		bytes   int
		hasMore bool
	}
	for _, c := range []struct {
		name     string
		maxBytes int
		reads    []read
		keep     []bool
	}{
		{"a small one before a burst", 10 << 20, []read{{100, false}, {1 << 20, true}}, []bool{true, false}},
		{"a small one after a burst", 10 << 20, []read{{900 << 10, true}, {100, false}}, []bool{false, true}},
		{"a few bytes of a backlog", 10 << 20, []read{{100, true}}, []bool{false}},
		{"more than a quarter of the push", 10 << 20, []read{{200 << 10, false}, {200 << 10, false}, {100, false}}, []bool{true, false, true}},
		{"more than a quarter of a small push", 600, []read{{200, false}}, []bool{false}},
		{"before a batch above the limits", 10 << 20, []read{{100, false}, {0, true}}, []bool{false, true}},
		{"before a partition without news", 10 << 20, []read{{100, false}, {0, false}}, []bool{true, true}},
	} {
		f := &Fetch{MaxBytes: c.maxBytes}
		for _, r := range c.reads {
			var result FetchResult
			result.Records.Len, result.Records.Next, result.logEnd = r.bytes, int64(r.bytes), int64(r.bytes)
			if r.hasMore {
				result.logEnd++
			}
			f.Parts, f.Results = append(f.Parts, FetchPart{entry: new(sessionPartition)}), append(f.Results, result)
		}
		(&stream{session: new(session)}).takeTurns(f)
		var kept []bool
		for _, part := range f.Parts {
			kept = append(kept, part.entry.turn == 0)
		}
		if !slices.Equal(kept, c.keep) {
			t.Errorf("%s: the partitions keep their place: %v, want %v", c.name, kept, c.keep)
		}
	}
}
