//go:build !linux

package beside

import "errors"

// CountSystemCalls needs Linux.
func CountSystemCalls([]*Node, func() error) (calls uint64, err error) {
	return 0, errors.ErrUnsupported
}
