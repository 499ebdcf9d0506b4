package amount

import (
	"cmp"
	"encoding/json"
)

// Number is what an amount can hold. It includes time.Duration.
type Number interface{ ~int64 | ~float64 }

// Of is a number that is not negative, a lower bound of such a number, or unknown.
// In JSON these are 12, {"AtLeast":12} and null.
type Of[N Number] struct {
	value            N
	isKnown, isExact bool
}

// Count is an amount of records, offsets, bytes or rows.
type Count = Of[int64]

// Exactly returns n, or unknown if n is negative, which is how Kafka's protocol says that.
func Exactly[N Number](n N) Of[N] {
	if n < 0 {
		return Of[N]{}
	}
	return Of[N]{n, true, true}
}

// AtLeast returns a lower bound. A bound of zero says nothing, so it is unknown.
func AtLeast[N Number](n N) Of[N] {
	if n <= 0 {
		return Of[N]{}
	}
	return Of[N]{n, true, false}
}

// Value returns the number or its lower bound, which is 0 for an unknown amount.
func (a Of[N]) Value() N { return a.value }

// IsKnown reports whether there is a number or a lower bound.
func (a Of[N]) IsKnown() bool { return a.isKnown }

// IsExact reports whether Value is the number itself.
func (a Of[N]) IsExact() bool { return a.isExact }

// Plus adds two amounts. The sum is exact only if both are, so a sum starts from Exactly(0).
func (a Of[N]) Plus(b Of[N]) Of[N] {
	return Exactly(a.value + b.value).PartialIf(!a.isExact || !b.isExact)
}

// PartialIf turns the amount into a lower bound if something is missing from it.
func (a Of[N]) PartialIf(isPartial bool) Of[N] {
	if isPartial {
		return AtLeast(a.value)
	}
	return a
}

// Compare orders amounts by their values.
func Compare[N Number](a, b Of[N]) int { return cmp.Compare(a.value, b.value) }

type lowerBound[N Number] struct{ AtLeast N }

// MarshalJSON implements json.Marshaler.
func (a Of[N]) MarshalJSON() ([]byte, error) {
	switch {
	case a.isExact:
		return json.Marshal(a.value)
	case a.isKnown:
		return json.Marshal(lowerBound[N]{a.value})
	}
	return []byte("null"), nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (a *Of[N]) UnmarshalJSON(text []byte) error {
	if text[0] == '{' {
		var bound lowerBound[N]
		err := json.Unmarshal(text, &bound)
		*a = AtLeast(bound.AtLeast)
		return err
	}
	n := N(-1) // null leaves it so
	err := json.Unmarshal(text, &n)
	*a = Exactly(n)
	return err
}
