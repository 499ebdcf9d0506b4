package real

import (
	"bytes"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

// Uncork writes a small frame itself, and does not wait for a peer that does not read.
func TestUncork(t *testing.T) {
	accepted := make(chan env.Conn, 1)
	l, err := New(Options{}).Net().Listen("127.0.0.1:0", env.ListenOptions{}, func(c env.Conn) env.Handler {
		accepted <- c
		return newEcho()
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	peer, err := net.Dial("tcp", l.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	k := (<-accepted).(*conn)
	var done atomic.Int32
	frames := [][]byte{[]byte("small"), bytes.Repeat([]byte("large"), 8<<20), []byte("last")}
	for _, frame := range frames {
		k.Cork()
		k.Send(env.Outgoing{Parts: []env.Part{{Bytes: frame}}, Done: func() { done.Add(1) }})
		k.Uncork()
		if n := done.Load(); n != 1 && runtime.GOOS == "linux" {
			t.Fatalf("%d frames are written, want the first", n)
		}
	}
	for _, want := range frames {
		got := make([]byte, 4+len(want))
		if _, err := io.ReadFull(peer, got); err != nil || !bytes.Equal(got[4:], want) {
			t.Fatalf("the frame of %d bytes differs: %v", len(want), err)
		}
	}
}
