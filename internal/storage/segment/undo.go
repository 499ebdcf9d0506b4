package segment

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/space"
)

// undoWrite returns the error for a failed write at position. If the disk was full, it first removes
// what was written. The removal is durable, because a crash must not bring back a whole batch of
// that write among later ones. The result wraps space.ErrFull only if the segment is as it was.
func (s *Segment) undoWrite(f env.File, position int64, err error) error {
	if errors.Is(err, space.ErrFull) {
		s.Reserved = 0
		if undoErr := errors.Join(f.Truncate(position), f.Sync()); undoErr != nil {
			err = undoErr
		}
	}
	return fmt.Errorf("write segment %s at %d: %w", s.Path(layout.LogSuffix), position, err)
}
