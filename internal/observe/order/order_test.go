package order

import (
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/observe/amount"
)

type row struct {
	id   int
	size amount.Count
}

var columns = Columns[row]{
	Name("id", func(r *row) int { return r.id }),
	Amount("size", func(r *row) amount.Count { return r.size }),
}

func ids(rows []row) (all []int) {
	for _, r := range rows {
		all = append(all, r.id)
	}
	return all
}

func TestUnknownComesLastAndTiesKeepTheFirstColumn(t *testing.T) {
	rows := []row{{4, amount.Exactly[int64](7)}, {1, amount.Count{}}, {3, amount.Exactly[int64](0)}, {2, amount.AtLeast[int64](7)}}
	for by, want := range map[By][]int{"id": {1, 2, 3, 4}, "-id": {4, 3, 2, 1}, "size": {3, 2, 4, 1}, "-size": {2, 4, 3, 1}} {
		if got := ids(columns.First(rows, by, 10)); !slices.Equal(got, want) {
			t.Errorf("by %s: %v, want %v", by, got, want)
		}
	}
}

func TestFirstIsThePrefixOfTheWholeOrder(t *testing.T) {
	var rows []row
	for id := range 500 {
		rows = append(rows, row{id * 7 % 500, amount.Exactly(int64(id*31%41 - 3))})
	}
	for _, by := range []By{"id", "-id", "size", "-size"} {
		whole := ids(columns.First(rows, by, len(rows)))
		for _, limit := range []int{0, 1, 50, 249, 499} {
			if got := ids(columns.First(rows, by, limit)); !slices.Equal(got, whole[:limit]) {
				t.Errorf("the first %d by %s are %v", limit, by, got)
			}
		}
	}
}
