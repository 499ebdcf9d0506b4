package real

import (
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

func TestReceiveBufferAppliesBeforeAccept(t *testing.T) {
	const size = 50_000
	l, err := New(Options{}).Net().Listen("127.0.0.1:0", env.ListenOptions{ReceiveBuffer: size}, func(env.Conn) env.Handler { return nil })
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var got int
	err = controlListener(l.(*listener).l, func(fd int) (err error) {
		got, err = syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUF)
		return err
	})
	if err != nil || got != 2*size { // Linux doubles it for its bookkeeping
		t.Errorf("the listener's SO_RCVBUF is %d (%v), want %d", got, err, 2*size)
	}
}
