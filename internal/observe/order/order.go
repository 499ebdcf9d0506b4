package order

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/observe/amount"
)

// By is the key of a column, with a minus in front for the descending order, such as "-size".
type By string

// Key returns the key of the column.
func (b By) Key() string { return strings.TrimPrefix(string(b), "-") }

// IsDescending reports whether the largest value comes first.
func (b By) IsDescending() bool { return strings.HasPrefix(string(b), "-") }

// Column compares one value of two rows.
type Column[T any] struct {
	Key string
	// IsQuantity is set if readers look for the largest value first.
	IsQuantity bool

	compare func(a, b *T) int
	isKnown func(*T) bool // nil if each value is known
}

// Name is a column of names or ids.
func Name[T any, V cmp.Ordered](key string, value func(*T) V) Column[T] {
	return Column[T]{Key: key, compare: func(a, b *T) int { return cmp.Compare(value(a), value(b)) }}
}

// Quantity is a column of numbers that are always known.
func Quantity[T any, V cmp.Ordered](key string, value func(*T) V) Column[T] {
	c := Name(key, value)
	c.IsQuantity = true
	return c
}

// Amount is a column of numbers that may be unknown.
func Amount[T any, N amount.Number](key string, value func(*T) amount.Of[N]) Column[T] {
	c := Func(key, func(a, b *T) int { return amount.Compare(value(a), value(b)) })
	c.IsQuantity = true
	c.isKnown = func(row *T) bool { return value(row).IsKnown() }
	return c
}

// Lag is a column in which an unknown number counts as the largest, because a failure has hidden it.
func Lag[T any](key string, value func(*T) amount.Count) Column[T] {
	return Quantity(key, func(row *T) int64 {
		if lag := value(row); lag.IsKnown() {
			return lag.Value()
		}
		return math.MaxInt64
	})
}

// Func is a column with a comparison of its own.
func Func[T any](key string, compare func(a, b *T) int) Column[T] {
	return Column[T]{Key: key, compare: compare}
}

// Columns are those of one list. Rows that are equal in the chosen column are in the ascending order of all columns, from the first on.
type Columns[T any] []Column[T]

func (all Columns[T]) comparison(by By) func(a, b *T) int {
	chosen := all[max(slices.IndexFunc(all, func(c Column[T]) bool { return c.Key == by.Key() }), 0)]
	sign := 1
	if by.IsDescending() {
		sign = -1
	}
	return func(a, b *T) int {
		if chosen.isKnown != nil && chosen.isKnown(a) != chosen.isKnown(b) {
			if chosen.isKnown(a) {
				return -1
			}
			return 1
		}
		result := sign * chosen.compare(a, b)
		for i := 0; result == 0 && i < len(all); i++ {
			result = all[i].compare(a, b)
		}
		return result
	}
}

// First returns the first rows in an order, at most limit. It sorts only a few times that many rows at once, and changes none.
func (all Columns[T]) First(rows []T, by By, limit int) []T {
	limit = max(min(limit, len(rows)), 0)
	compare := all.comparison(by)
	var best []*T
	var worst *T // no row after it is among the first
	for i := range rows {
		if worst != nil && compare(&rows[i], worst) >= 0 {
			continue
		}
		best = append(best, &rows[i])
		if len(best) > 2*limit {
			slices.SortFunc(best, compare)
			best, worst = best[:limit], best[limit]
		}
	}
	slices.SortFunc(best, compare)
	first := make([]T, limit)
	for i := range first {
		first[i] = *best[i]
	}
	return first
}
