package real

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

// A name is looked up at each dial: a node that came back with another address is found.
func TestNamesAreResolvedAgain(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has the loopback address 127.0.0.2 by default")
	}
	e := New(Options{})
	accepted := make(chan string, 1)
	port := "0"
	for _, ip := range []string{"127.0.0.1", "127.0.0.2"} {
		l, err := e.Net().Listen(net.JoinHostPort(ip, port), env.ListenOptions{MaxMessage: 1000}, func(env.Conn) env.Handler {
			accepted <- ip
			return newEcho()
		})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		_, port, _ = net.SplitHostPort(l.Addr())
	}
	former, address := net.DefaultResolver, byte(1)
	defer func() { net.DefaultResolver = former }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go answerName(server, [4]byte{127, 0, 0, address})
		return client, nil
	}}
	for _, want := range []string{"127.0.0.1", "127.0.0.2"} {
		client := collect{newEcho()}
		c := e.Net().Dial("controller.test.:"+port, env.DialOptions{}, client)
		select {
		case got := <-accepted:
			if got != want {
				t.Errorf("connected to %s, want %s", got, want)
			}
		case err := <-client.closed:
			t.Fatalf("dial %s: %v", want, err)
		}
		c.Close()
		<-client.closed
		address = 2
	}
}

// answerName is a name server that has one address for every name.
func answerName(c net.Conn, ip [4]byte) {
	defer c.Close()
	var size [2]byte
	for {
		if _, err := io.ReadFull(c, size[:]); err != nil {
			return
		}
		q := make([]byte, binary.BigEndian.Uint16(size[:]))
		if _, err := io.ReadFull(c, q); err != nil {
			return
		}
		end := 12
		for q[end] != 0 {
			end += int(q[end]) + 1
		}
		end += 5 // the last label, type and class
		isA := binary.BigEndian.Uint16(q[end-4:]) == 1
		r := append([]byte{0, 0, q[0], q[1], 0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, q[12:end]...)
		if isA {
			r[9] = 1 // answers
			r = append(r, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ip[0], ip[1], ip[2], ip[3])
		}
		binary.BigEndian.PutUint16(r, uint16(len(r)-2))
		if _, err := c.Write(r); err != nil {
			return
		}
	}
}
