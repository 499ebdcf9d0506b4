//go:build !windows

package real

import (
	"errors"
	"syscall"
)

func (osFS) IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

func (osFS) IsNameTooLong(err error) bool { return errors.Is(err, syscall.ENAMETOOLONG) }

func (osFS) IsFileTooLarge(err error) bool { return errors.Is(err, syscall.EFBIG) }
