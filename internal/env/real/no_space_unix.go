//go:build !windows

package real

import (
	"errors"
	"syscall"
)

func (osFS) IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
