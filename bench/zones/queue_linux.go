package zones

import (
	"encoding/binary"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The constants of linux/netfilter/nfnetlink_queue.h and linux/netfilter.h.
const (
	messagePacket  = unix.NFNL_SUBSYS_QUEUE << 8
	messageVerdict = unix.NFNL_SUBSYS_QUEUE<<8 | 1
	messageConfig  = unix.NFNL_SUBSYS_QUEUE<<8 | 2

	configCommand, configParams, configMaxLength, configMask, configFlags = 1, 2, 3, 4, 5

	attrPacketHeader, attrVerdict, attrPayload, attrFullLength = 1, 2, 10, 13

	commandBind, copyPacket, flagKeepGSO = 1, 2, 4

	verdictDrop, verdictAccept = 0, 1
)

const (
	headerBytes   = unix.NLMSG_HDRLEN + 4 // of netlink and of nfnetlink
	ipHeaderBytes = 20
	maxHeld       = 1 << 18 // packets
)

// packet is what the router knows about a packet.
type packet struct {
	id       uint32
	from, to byte // the last byte of each address
	size     uint32
}

// queue is netfilter queue 0. The kernel keeps each packet until the queue gives its verdict.
type queue struct {
	fd  int
	in  [4096]byte
	out []byte
}

func openQueue() (*queue, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("open a netfilter socket: %w", err)
	}
	for _, option := range []int{unix.SO_RCVBUFFORCE, unix.SO_SNDBUFFORCE} {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 64<<20); err != nil {
			return nil, fmt.Errorf("enlarge the netfilter socket's buffers: %w", err)
		}
	}
	q := &queue{fd: fd}
	number := func(n uint32) []byte { return binary.BigEndian.AppendUint32(nil, n) }
	q.add(messageConfig,
		attribute{configCommand, []byte{commandBind, 0, 0, 0}},
		attribute{configParams, append(number(ipHeaderBytes), copyPacket)},
		attribute{configMaxLength, number(maxHeld)},
		attribute{configMask, number(flagKeepGSO)},
		attribute{configFlags, number(flagKeepGSO)},
	)
	if err := q.flush(); err != nil {
		return nil, err
	}
	_, _, err = q.receive() // the kernel responds only if it rejects the configuration
	return q, err
}

type attribute struct {
	kind  uint16
	value []byte
}

func align(n int) int { return (n + 3) &^ 3 }

// add appends a message for the next flush.
func (q *queue) add(kind uint16, attributes ...attribute) {
	start := len(q.out)
	q.out = append(q.out, make([]byte, headerBytes)...)
	for _, a := range attributes {
		q.out = binary.NativeEndian.AppendUint16(q.out, uint16(4+len(a.value)))
		q.out = binary.NativeEndian.AppendUint16(q.out, a.kind)
		q.out = append(q.out, a.value...)
		q.out = append(q.out, make([]byte, align(len(a.value))-len(a.value))...)
	}
	binary.NativeEndian.PutUint32(q.out[start:], uint32(len(q.out)-start))
	binary.NativeEndian.PutUint16(q.out[start+4:], kind)
	binary.NativeEndian.PutUint16(q.out[start+6:], unix.NLM_F_REQUEST)
}

// decide forwards or drops a packet at the next flush.
func (q *queue) decide(id, verdict uint32) {
	var value [8]byte
	binary.BigEndian.PutUint32(value[:], verdict)
	binary.BigEndian.PutUint32(value[4:], id)
	q.add(messageVerdict, attribute{attrVerdict, value[:]})
}

func (q *queue) flush() error {
	if len(q.out) == 0 {
		return nil
	}
	_, errno := q.transfer(unix.SYS_WRITE, q.out)
	if q.out = q.out[:0]; errno != 0 {
		return fmt.Errorf("write to the netfilter queue: %w", errno)
	}
	return nil
}

// transfer reads or writes without the Go scheduler; see poll.
func (q *queue) transfer(call uintptr, b []byte) (int, unix.Errno) {
	n, _, errno := unix.RawSyscall(call, uintptr(q.fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	return int(n), errno
}

// receive returns the next packet, or false if there is none.
func (q *queue) receive() (p packet, ok bool, err error) {
	n, errno := q.transfer(unix.SYS_READ, q.in[:])
	if errno == unix.EAGAIN {
		return p, false, nil
	}
	if errno == 0 && binary.NativeEndian.Uint16(q.in[4:]) != messagePacket {
		errno = unix.Errno(-int32(binary.NativeEndian.Uint32(q.in[unix.NLMSG_HDRLEN:])))
	}
	if errno != 0 {
		return p, false, fmt.Errorf("read from the netfilter queue: %w", errno)
	}
	for rest := q.in[headerBytes:n]; len(rest) >= 4; {
		length := int(binary.NativeEndian.Uint16(rest))
		switch value := rest[4:length]; binary.NativeEndian.Uint16(rest[2:]) {
		case attrPacketHeader:
			p.id = binary.BigEndian.Uint32(value)
		case attrFullLength:
			p.size = binary.BigEndian.Uint32(value)
		case attrPayload:
			p.from, p.to = value[15], value[19]
		}
		rest = rest[min(align(length), len(rest)):]
	}
	return p, true, nil
}
