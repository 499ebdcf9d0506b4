package sasl

import "slices"

// BelongsToOther reports whether a class is a built-in callback handler or login of some mechanism,
// but not of the given one.
func BelongsToOther(class, mechanism string) bool {
	for _, m := range mechanisms {
		if slices.Contains(m.handlers, class) {
			return !slices.Contains(mechanisms[mechanism].handlers, class)
		}
	}
	return false
}
