//go:build !linux

package beside

// populate touches every page of a mapping.
func populate(all []byte) { clear(all) }
