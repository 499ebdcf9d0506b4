package real

import (
	"errors"
	"io"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func socketOption(t *testing.T, k *conn, option int) (value int) {
	var err error
	controlErr := rawConn(k.socket).Control(func(fd uintptr) { value, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, option) })
	if errors.Is(err, unix.ENOPROTOOPT) {
		thorough.Lacks(t, "this kernel lacks socket option %d", option)
	} else if err != nil || controlErr != nil {
		t.Fatal(err, controlErr)
	}
	return value
}

func TestStalledClientHoldsLittleOfTheSendBuffer(t *testing.T) {
	_, k := acceptedPair(t, env.ListenOptions{})
	k.buffers.control(func(fd int) {
		for chunk := make([]byte, 64<<10); ; {
			if _, err := unix.Write(fd, chunk); err != nil {
				return
			}
		}
	})
	// The client's initial window may still be in flight.
	if bytes, _ := k.FitBuffer(env.Send, 1<<30); bytes < minUnsentBytes/2 || bytes > 3*minUnsentBytes {
		t.Errorf("the full socket holds %d bytes, want about %d", bytes, minUnsentBytes)
	}
}

func TestFitBufferLimitsAndRestoresAutotuning(t *testing.T) {
	_, k := acceptedPair(t, env.ListenOptions{})
	initial, limited := k.FitBuffer(env.Receive, 1<<30)
	if locks := socketOption(t, k, unix.SO_BUF_LOCK); limited || locks != 0 || initial != int64(socketOption(t, k, unix.SO_RCVBUF)) {
		t.Fatalf("a new socket has %d bytes, limited %t, locks %d", initial, limited, locks)
	}
	for _, step := range []struct {
		allowed, want int64
		locks         int
	}{
		{initial / 4, initial / 4, unix.SOCK_RCVBUF_LOCK},
		{initial / 2, initial / 2, unix.SOCK_RCVBUF_LOCK},
		{initial / 8, initial / 8, unix.SOCK_RCVBUF_LOCK},
		{1 << 30, initial, 0},
	} {
		bytes, limited := k.FitBuffer(env.Receive, step.allowed)
		if locks := socketOption(t, k, unix.SO_BUF_LOCK); bytes != step.want || locks != step.locks || limited != (locks != 0) {
			t.Errorf("with %d allowed: %d bytes, limited %t, locks %d; want %d bytes, locks %d", step.allowed, bytes, limited, locks, step.want, step.locks)
		}
	}
}

func TestARestoredReceiveBufferExceedsTheCapOfFixedOnes(t *testing.T) {
	_, fixed := acceptedPair(t, env.ListenOptions{ReceiveBuffer: 1 << 29})
	_, k := acceptedPair(t, env.ListenOptions{})
	socketOption(t, k, unix.SO_BUF_LOCK)
	k.buffers.control(func(fd int) { // grows the buffer as far as autotuning goes
		for _, mark := range []int{1 << 28, 1} {
			if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, mark); err != nil {
				t.Error(err)
			}
		}
	})
	grown := socketOption(t, k, unix.SO_RCVBUF)
	if grown/2 <= socketOption(t, fixed, unix.SO_RCVBUF) {
		t.Skip("net.core.rmem_max allows about as much as autotuning")
	}
	k.FitBuffer(env.Receive, 64<<10)
	if bytes, limited := k.FitBuffer(env.Receive, 1<<31); limited || bytes < int64(grown/2) {
		t.Errorf("a buffer of %d bytes was restored to %d, limited %t", grown, bytes, limited)
	}
	if mark := socketOption(t, k, unix.SO_RCVLOWAT); mark != 1 {
		t.Errorf("the reader waits for %d bytes, want 1", mark)
	}
}

func TestFitBufferKeepsConfiguredSizes(t *testing.T) {
	_, k := acceptedPair(t, env.ListenOptions{ReceiveBuffer: 50_000, SendBuffer: 60_000})
	k.FitBuffer(env.Receive, 8192)
	k.buffers.sent(rateBytes, 0)
	if receive, send := socketOption(t, k, unix.SO_RCVBUF), socketOption(t, k, unix.SO_SNDBUF); receive != 100_000 || send != 120_000 {
		t.Errorf("the buffers have %d and %d bytes, want twice the configured sizes", receive, send)
	}
}

func TestBusyConnectionGetsTheLargestSendBuffer(t *testing.T) {
	want := largestSendBuffer()
	if want == 0 {
		t.Skip("net.core.wmem_max allows no more than autotuning")
	}
	client, k := acceptedPair(t, env.ListenOptions{})
	done := make(chan struct{})
	k.Send(env.Outgoing{Parts: []env.Part{{Bytes: make([]byte, rateBytes)}}, Done: func() { close(done) }})
	if _, err := io.CopyN(io.Discard, client, rateBytes); err != nil {
		t.Fatal(err)
	}
	<-done
	if got := socketOption(t, k, unix.SO_SNDBUF); got != want {
		t.Errorf("the send buffer has %d bytes, want %d", got, want)
	}
}

func TestTheSmallerOfTheTwoLimitsOfAReceiveBufferApplies(t *testing.T) {
	_, k := acceptedPair(t, env.ListenOptions{})
	initial := int64(socketOption(t, k, unix.SO_RCVBUF))
	for i, step := range []struct{ slowed, budgeted, want int64 }{
		{initial / 2, 1 << 30, initial / 2}, {initial / 2, initial / 4, initial / 4}, {0, initial / 4, initial / 4}, {0, 1 << 30, initial},
	} {
		k.LimitReceiveBuffer(step.slowed)
		_, limited := k.FitBuffer(env.Receive, step.budgeted)
		if size := int64(socketOption(t, k, unix.SO_RCVBUF)); size != step.want || limited != (step.budgeted < initial) {
			t.Errorf("step %d: the buffer has %d bytes, want %d; limited by the budget: %t", i, size, step.want, limited)
		}
	}
}

func TestAReceiveBufferShrinksOnlyOnceItsWindowHasClosed(t *testing.T) {
	handler := stuckHandler{newEcho(), make(chan struct{}, 1), t.Context().Done()}
	client, k := acceptedWith(t, env.ListenOptions{MaxMessage: 1}, handler)
	if _, err := client.Write([]byte{0, 0, 0, 1, 0}); err != nil {
		t.Fatal(err)
	}
	<-handler.entered
	window := func() (bytes uint32) {
		k.buffers.control(func(fd int) {
			if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				bytes = info.Rcv_wnd
			}
		})
		return bytes
	}
	if window() == 0 {
		thorough.Lacks(t, "this kernel does not report the receive window")
	}
	const limit = 16 << 10
	if _, err := client.Write(make([]byte, 2*limit)); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, time.Minute, "the bytes", func() bool { return k.buffers.unread() == 2*limit })
	k.LimitReceiveBuffer(limit)
	if size := socketOption(t, k, unix.SO_RCVBUF); size < 2*limit+int(window()) {
		t.Fatalf("a buffer of %d bytes has %d unread ones and a window of %d", size, 2*limit, window())
	}
	go client.Write(make([]byte, 1<<20)) //nolint:errcheck // it ends with the connection
	poll.Until(t, time.Minute, "a closed window", func() bool { return window() == 0 })
	k.LimitReceiveBuffer(limit)
	if size := socketOption(t, k, unix.SO_RCVBUF); size != limit {
		t.Errorf("the full buffer has a size of %d, want %d", size, limit)
	}
}

// stuckHandler keeps a connection from reading beyond its first frame.
type stuckHandler struct {
	env.Handler
	entered chan struct{}
	until   <-chan struct{}
}

func (h stuckHandler) Message(c env.Conn, _ *env.Buffer) {
	select {
	case h.entered <- struct{}{}:
		<-h.until
	case <-h.until:
	}
	c.Close()
}
