package zones

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func init() {
	if os.Getenv(routerVariable) == "" {
		return
	}
	if err := route(); !errors.Is(err, io.EOF) {
		fmt.Fprintln(os.Stderr, "router:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

const (
	// Above busyPackets in a millisecond, the router wakes once per tick and not for each packet.
	// A packet is then up to one tick early or late, and on time on average.
	busyPackets = 24
	tick        = 100 * time.Microsecond
	// minBuffer is the least time that packets may queue for a link's rate before they are dropped.
	// A link with a longer round trip buffers that much.
	minBuffer = 20 * time.Millisecond
)

// heldPacket is a packet that waits in the kernel.
type heldPacket struct {
	id  uint32
	due time.Duration
}

// schedule decides the fate of packets.
type schedule struct {
	link Link
	// busyUntil is when the link from one host to another has sent what it has accepted.
	busyUntil [maxHosts + 1][maxHosts + 1]time.Duration
	held      []heldPacket // ordered by due, then by arrival
}

// add holds a packet that arrived at the given time. It returns false if the packet is lost.
func (s *schedule) add(p packet, at time.Duration) bool {
	if p.from > maxHosts || p.to > maxHosts || s.link.Loss > 0 && rand.Float64() < s.link.Loss {
		return false
	}
	if s.link.Rate > 0 {
		busyUntil := &s.busyUntil[p.from][p.to]
		if *busyUntil-at > max(s.link.RoundTrip, minBuffer) {
			return false
		}
		*busyUntil = max(*busyUntil, at) + time.Duration(int64(p.size)*int64(time.Second)/s.link.Rate)
		at = *busyUntil
	}
	due, i := at+s.link.RoundTrip/2, len(s.held)
	for i > 0 && s.held[i-1].due > due {
		i--
	}
	s.held = slices.Insert(s.held, i, heldPacket{p.id, due})
	return true
}

// takeDue removes the packets that are due by the given time.
func (s *schedule) takeDue(by time.Duration) (due []heldPacket) {
	n := 0
	for n < len(s.held) && s.held[n].due <= by {
		n++
	}
	due, s.held = s.held[:n], s.held[n:]
	return due
}

// route forwards packets until standard input ends. It reads each new Link from there, and
// acknowledges it with one byte on standard output.
func route() error {
	q, err := openQueue()
	if err != nil {
		return err
	}
	if err := raisePriority(); err != nil {
		fmt.Fprintln(os.Stderr, "router: no real-time priority, so delays grow while the CPUs are busy:", err)
	}
	var (
		s                    schedule
		start                = time.Now()
		lastRead, countStart time.Duration
		count                int // of packets since countStart
		busy                 bool
		fds                  = []unix.PollFd{{Fd: 0, Events: unix.POLLIN}, {Fd: int32(q.fd), Events: unix.POLLIN}}
	)
	for {
		switch {
		case busy:
			poll(fds[:1], tick)
		case len(s.held) > 0:
			poll(fds, s.held[0].due-time.Since(start))
		default:
			poll(fds, time.Second)
		}
		if fds[0].Revents != 0 {
			if err := binary.Read(os.Stdin, binary.NativeEndian, &s.link); err != nil {
				return err
			}
			if _, err := os.Stdout.Write([]byte{0}); err != nil {
				return err
			}
		}
		now := time.Since(start)
		arrival, horizon := now, now
		if busy {
			arrival, horizon = (lastRead+now)/2, now+tick/2
		}
		lastRead = now
		for {
			p, ok, err := q.receive()
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			if count++; !s.add(p, arrival) {
				q.decide(p.id, verdictDrop)
			}
		}
		for _, p := range s.takeDue(horizon) {
			q.decide(p.id, verdictAccept)
		}
		if err := q.flush(); err != nil {
			return err
		}
		if span := now - countStart; span >= time.Millisecond {
			busy = time.Duration(count)*time.Millisecond >= busyPackets*span
			count, countStart = 0, now
		}
	}
}

// poll waits for events or the timeout. It bypasses the Go scheduler, which would wake further
// threads for each call. A signal ends the wait early.
func poll(fds []unix.PollFd, timeout time.Duration) {
	for i := range fds {
		fds[i].Revents = 0
	}
	t := unix.NsecToTimespec(int64(max(timeout, 0)))
	_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&fds[0])), uintptr(len(fds)), uintptr(unsafe.Pointer(&t)), 0, 0, 0)
}

// raisePriority lets the process preempt all ordinary ones, as a network card does. Real-time
// threads also have no timer slack.
func raisePriority() error {
	threads, err := os.ReadDir("/proc/self/task")
	for _, t := range threads {
		id, _ := strconv.Atoi(t.Name())
		if err := unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0); err != nil {
			return err
		}
	}
	return err
}
