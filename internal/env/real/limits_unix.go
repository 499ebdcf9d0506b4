//go:build unix

package real

import (
	"errors"
	"math"
	"net"
	"syscall"

	"github.com/ottla-io/ottla/internal/env/bind"
)

// OpenFileLimit returns how many descriptors the process may have open; 0 if that is unknown.
func OpenFileLimit() int64 {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 0
	}
	return int64(min(limit.Cur, math.MaxInt32))
}

// setBacklog changes the length of a listener's accept queue by calling listen(2) again.
func setBacklog(l net.Listener, backlog int) error {
	return controlListener(l, func(fd int) error { return syscall.Listen(fd, backlog) })
}

// setReceiveBuffer sets the receive buffer size on a listener, from which accepted sockets inherit
// it. Setting it after accept is too late: the kernel derives a connection's largest TCP window
// from the size during the handshake.
func setReceiveBuffer(l net.Listener, size int) error {
	return controlListener(l, func(fd int) error { return setSocketReceiveBuffer(uintptr(fd), size) })
}

func setSocketReceiveBuffer(fd uintptr, size int) error {
	return syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, size)
}

func controlListener(l net.Listener, call func(fd int) error) error {
	var errs []error
	for _, socket := range bind.Sockets(l) {
		errs = append(errs, controlListeningSocket(socket, call))
	}
	return errors.Join(errs...)
}

func controlListeningSocket(l net.Listener, call func(fd int) error) error {
	socket, ok := l.(syscall.Conn)
	if !ok {
		return errors.ErrUnsupported
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = call(int(fd)) })
	return errors.Join(controlErr, err)
}
