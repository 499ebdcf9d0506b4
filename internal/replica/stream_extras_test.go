package replica

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestTheExtrasAreThePartitionsWithTheFewestUnsentRecords(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for n := range 4 * maxExtraParts {
		parts, unsent := make([]FetchPart, n), make([]int64, n)
		var want, got []int32
		for i := range parts {
			parts[i].Index, parts[i].class.isCopy, unsent[i] = int32(i), random.IntN(8) == 0, random.Int64N(12)-1
			if unsent[i] > 0 && !parts[i].class.isCopy {
				want = append(want, int32(i))
			}
		}
		slices.SortStableFunc(want, func(a, b int32) int { return cmp.Compare(unsent[a], unsent[b]) })
		want = want[:min(len(want), maxExtraParts)]

		count := chooseExtras(parts, func(p *FetchPart) int64 { return unsent[p.Index] })
		for i := range parts {
			got = append(got, parts[i].Index)
		}
		if !slices.Equal(got[:count], want) {
			t.Fatalf("of %d parts, the extras are %v, want %v", n, got[:count], want)
		}
		if slices.Sort(got); len(slices.Compact(got)) != n {
			t.Fatalf("one of %d parts has replaced another", n)
		}
	}
}
