package real

import "golang.org/x/sys/unix"

// HasPeerClosed implements env.HangupDetector.
func (k *conn) HasPeerClosed() (isClosed bool) {
	if k.buffers.raw == nil {
		return false
	}
	k.buffers.control(func(fd int) {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		isClosed = err == nil && info.State != unix.BPF_TCP_ESTABLISHED
	})
	return isClosed
}
