package real

import (
	"cmp"
	"math"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	// The kernel holds the bytes in flight, and at most this many that it has not sent yet
	// (TCP_NOTSENT_LOWAT). A client that stops reading has nothing in flight.
	minUnsentBytes, maxUnsentBytes = 128 << 10, 1 << 20
	// A fast connection may queue unsentTime of its rate, so that it does not run dry while the
	// writer waits for a CPU. The rate is measured over rateBytes.
	unsentTime = 5 * time.Millisecond
	rateBytes  = 4 << 20
	// maxSendBufferBytes bounds what largestSendBuffer returns.
	maxSendBufferBytes = 64 << 20
)

// socketBuffers manages the buffers of an accepted socket that the operator has left to the kernel.
// Sizes are as the kernel counts them: twice the value of SO_SNDBUF or SO_RCVBUF.
type socketBuffers struct {
	raw       syscall.RawConn
	automatic [2]bool // by env.Direction
	largeSend int     // see largestSendBuffer

	// Used only by the goroutine that owns the writer.
	written     int64 // bytes since rateSince
	rateSince   time.Duration
	unsentLimit int

	mu       sync.Mutex
	enlarged bool     // the send buffer has the size largeSend
	limit    [2]int64 // the size that fit has imposed, or 0
	previous [2]int64 // the size before that
	// The receive buffer's limits from the node's budget and from limitReceive, or 0.
	budgeted, slowed int64
}

// largestSendBuffer returns the size that net.core.wmem_max lets a program set, if that is more than
// autotuning reaches (net.ipv4.tcp_wmem). Otherwise it returns 0.
func largestSendBuffer() int {
	explicit := 2 * min(lastNumber("/proc/sys/net/core/wmem_max"), maxSendBufferBytes/2)
	if automatic := lastNumber("/proc/sys/net/ipv4/tcp_wmem"); automatic > 0 && explicit > automatic {
		return explicit
	}
	return 0
}

// lastNumber returns the last number of a sysctl, or 0. It runs for each accepted connection, and
// os.ReadFile would make three times as many system calls.
func lastNumber(path string) int {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	var text [64]byte
	size, _ := unix.Read(fd, text[:])
	fields := strings.Fields("0 " + string(text[:max(size, 0)]))
	n, _ := strconv.Atoi(fields[len(fields)-1])
	return n
}

func (b *socketBuffers) attach(c net.Conn, o env.ListenOptions, largeSend int) {
	if b.raw = rawConn(c); b.raw == nil {
		return
	}
	b.automatic[env.Receive], b.automatic[env.Send], b.largeSend = o.ReceiveBuffer <= 0, o.SendBuffer <= 0, largeSend
	if b.automatic[env.Send] {
		b.limitUnsent(minUnsentBytes)
	}
}

// control calls f with the socket, unless that is closed. The socket options that f sets are
// optimizations or fail only on a broken connection, so their errors are dropped.
func (b *socketBuffers) control(f func(fd int)) { _ = b.raw.Control(func(fd uintptr) { f(int(fd)) }) }

func (b *socketBuffers) limitUnsent(bytes int) {
	if bytes != b.unsentLimit {
		b.unsentLimit = bytes
		b.control(func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
	}
}

// sent counts written bytes, and adapts the send buffer to a connection that moves many.
func (b *socketBuffers) sent(bytes int64, now time.Duration) {
	if b.written += bytes; !b.automatic[env.Send] || b.written < rateBytes {
		return
	}
	unsent := b.written * int64(unsentTime) / int64(max(now-b.rateSince, 1))
	b.written, b.rateSince = 0, now
	b.limitUnsent(int(min(max(unsent, minUnsentBytes), maxUnsentBytes)))
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.largeSend > 0 && !b.enlarged && b.limit[env.Send] == 0 {
		b.enlarged = true
		b.control(func(fd int) { setBuffer(fd, env.Send, int64(b.largeSend)) })
	}
}

// fit implements env.Controls.FitBuffer.
func (b *socketBuffers) fit(d env.Direction, allowed int64) (bytes int64, limited bool) {
	if !b.automatic[d] {
		return 0, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if d == env.Receive {
		if b.budgeted = allowed; b.slowed > 0 && b.slowed < allowed {
			return b.resize(d, b.slowed), false
		}
	}
	return b.resize(d, allowed), b.limit[d] > 0
}

// limitReceive implements env.ReceiveBuffer.LimitReceiveBuffer.
func (b *socketBuffers) limitReceive(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.automatic[env.Receive] {
		return
	}
	if bytes > 0 {
		bytes = max(bytes, b.promised())
	}
	if bytes != b.slowed {
		b.slowed = bytes
		b.resize(env.Receive, min(cmp.Or(b.slowed, math.MaxInt32), cmp.Or(b.budgeted, math.MaxInt32)))
	}
}

// promised returns the size below which the receive buffer would drop what the peer may still send. TCP cannot
// take an advertised window back, and each drop doubles the peer's pause. So a buffer with unread bytes keeps
// room for its window, and shrinks freely once that has closed. Kernels before 6.2 report no window.
func (b *socketBuffers) promised() (bytes int64) {
	b.control(func(fd int) {
		memory := memoryInfo(fd)
		unread, size := int64(memory[unix.SK_MEMINFO_RMEM_ALLOC]), int64(memory[unix.SK_MEMINFO_RCVBUF])
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && unread > 0 && info.Rcv_wnd > 0 {
			bytes = min(unread+2*int64(info.Rcv_wnd), size) // a byte takes up to two in the buffer
		}
	})
	return bytes
}

// unread returns the bytes in the receive buffer.
func (b *socketBuffers) unread() (bytes int64) {
	if b.raw != nil {
		b.control(func(fd int) {
			n, _ := unix.IoctlGetInt(fd, unix.SIOCINQ)
			bytes = int64(n)
		})
	}
	return bytes
}

// resize keeps a buffer within allowed bytes, and returns the memory that it can hold. The caller holds mu.
func (b *socketBuffers) resize(d env.Direction, allowed int64) (bytes int64) {
	b.control(func(fd int) {
		var size int64
		size, bytes = measureBuffer(fd, d)
		switch limit := b.limit[d]; {
		case limit == 0 && bytes <= allowed:
			return
		case limit == 0:
			b.previous[d], b.limit[d] = size, min(allowed, size)
			setBuffer(fd, d, b.limit[d])
		case allowed >= b.previous[d]:
			b.limit[d] = 0
			b.restore(fd, d)
		case allowed < limit || allowed > limit+limit/4:
			b.limit[d] = allowed
			setBuffer(fd, d, allowed)
		default:
			return
		}
		_, bytes = measureBuffer(fd, d)
	})
	return bytes
}

// restore returns a buffer to autotuning, which needs Linux 5.14. It first sets the previous size,
// because the kernel enlarges a receive buffer only when the connection exceeds its best rate so far.
func (b *socketBuffers) restore(fd int, d env.Direction) {
	setBuffer(fd, d, b.previous[d])
	if d == env.Send && b.enlarged {
		return
	}
	lock := [...]int{env.Receive: unix.SOCK_RCVBUF_LOCK, env.Send: unix.SOCK_SNDBUF_LOCK}[d]
	if locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK); err == nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks&^lock)
		if size, _ := measureBuffer(fd, d); d == env.Receive && size < b.previous[d] {
			growReceiveBuffer(fd, b.previous[d])
		}
	}
}

// growReceiveBuffer gives an autotuned buffer at least half of size, even where net.core.rmem_max clips
// SO_RCVBUF. The kernel makes room for SO_RCVLOWAT bytes, within net.ipv4.tcp_rmem. Lowering that mark
// again keeps the room, and wakes a reader for what has arrived in between.
func growReceiveBuffer(fd int, size int64) {
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, int(size/2))
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, 1)
}

func setBuffer(fd int, d env.Direction, size int64) {
	option := [...]int{env.Receive: unix.SO_RCVBUF, env.Send: unix.SO_SNDBUF}[d]
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, int(size/2))
}

// measureBuffer returns the size of a buffer, and the memory that it can hold without a further read
// or write: the peer can fill a receive buffer, but a send buffer only drains.
func measureBuffer(fd int, d env.Direction) (size, bytes int64) {
	info := memoryInfo(fd)
	if d == env.Send {
		return int64(info[unix.SK_MEMINFO_SNDBUF]), int64(info[unix.SK_MEMINFO_WMEM_QUEUED])
	}
	size = int64(info[unix.SK_MEMINFO_RCVBUF])
	return size, max(size, int64(info[unix.SK_MEMINFO_RMEM_ALLOC]))
}

// memoryInfo returns the counters of SO_MEMINFO up to SK_MEMINFO_BACKLOG, or zeros. x/sys has no getter for
// them, so it uses one that reads a struct of the same size.
func memoryInfo(fd int) (info [8]uint32) {
	if raw, err := unix.GetsockoptICMPv6Filter(fd, unix.SOL_SOCKET, unix.SO_MEMINFO); err == nil {
		info = raw.Data
	}
	return info
}
