//go:build !linux

package real

import "errors"

func (f *osFile) Punch(int64, int64) error { return errors.ErrUnsupported }

func (f *osFile) NextData(from int64) int64 { return from }
