package wire

// ElementBudget decides how many array elements a message may have in total. An element can take
// one byte on the wire and hundreds in memory, so the size of the input is not a useful bound.
type ElementBudget interface {
	// MoreElements returns the new allowance. Less than need makes the decoder fail.
	MoreElements(need int) int
}

// LimitElements lets d decode free elements, and makes it ask budget for more, until Reset.
func (d *Decoder) LimitElements(free int, budget ElementBudget) { d.allowance, d.budget = free, budget }

// Elements is the number of array elements and kept tagged fields that the input has announced.
func (d *Decoder) Elements() int { return d.elements }

// count adds n elements before they are allocated; false if that made the decoder fail.
func (d *Decoder) count(n int) bool {
	if d.elements += n; d.budget == nil || d.elements <= d.allowance {
		return true
	}
	if d.err == nil {
		d.allowance = d.budget.MoreElements(d.elements)
	}
	if d.elements > d.allowance {
		d.Fail("too many array elements")
	}
	return d.err == nil
}

// FixedBudget is an ElementBudget with a constant allowance.
type FixedBudget int

// MoreElements implements ElementBudget.
func (b FixedBudget) MoreElements(int) int { return int(b) }
