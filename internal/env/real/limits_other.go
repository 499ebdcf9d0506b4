//go:build !unix

package real

import (
	"errors"
	"net"
	"syscall"
)

// OpenFileLimit returns how many descriptors the process may have open; 0 if that is unknown.
func OpenFileLimit() int64 { return 0 }

func setBacklog(net.Listener, int) error { return errors.ErrUnsupported }

func setReceiveBuffer(net.Listener, int) error { return errors.ErrUnsupported }

func setSocketReceiveBuffer(fd uintptr, size int) error {
	return syscall.SetsockoptInt(syscall.Handle(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, size)
}
