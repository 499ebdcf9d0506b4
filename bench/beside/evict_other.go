//go:build !linux

package beside

import "errors"

func Evict(string) error { return errors.New("dropping a file from the page cache needs Linux") }
