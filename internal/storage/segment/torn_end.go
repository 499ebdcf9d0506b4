package segment

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
)

// CheckTornEnd succeeds if a file has at most one batch from position on, and then only zeros. A power cut leaves
// such an end, and no record can be read from it.
func CheckTornEnd(f env.File, position, size int64) error {
	header := make(record.Batch, record.HeaderSizeUpToMagic)
	if size-position < int64(len(header)) {
		return nil
	}
	if err := ReadAt(f, header, position); err != nil {
		return err
	}
	buf := make([]byte, 64<<10)
	for at := position + int64(max(header.Length(), len(header))); at < size; at += int64(len(buf)) {
		chunk := buf[:min(int64(len(buf)), size-at)]
		if err := ReadAt(f, chunk, at); err != nil {
			return err
		}
		if slices.ContainsFunc(chunk, func(c byte) bool { return c != 0 }) {
			return fmt.Errorf("it has data behind an unreadable batch at position %d", position)
		}
	}
	return nil
}
