package real

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// The test changes a sysctl, so it runs itself again in a network namespace of its own.
func TestARaisedTCPWmemAppliesToNewConnections(t *testing.T) {
	const isolated = "OTTLA_TEST_ISOLATED"
	if os.Getenv(isolated) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env, cmd.SysProcAttr = append(os.Environ(), isolated+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if out, err := cmd.CombinedOutput(); errors.Is(err, syscall.EPERM) {
			thorough.Lacks(t, "a network namespace needs root")
		} else if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	raiseLoopback(t)
	setLargest := func(bytes int) {
		if err := os.WriteFile("/proc/sys/net/ipv4/tcp_wmem", []byte("4096 16384 "+strconv.Itoa(bytes)), 0); err != nil {
			thorough.Lacks(t, "cannot set the sysctl: %v", err)
		}
	}
	setLargest(1 << 16)
	accepted := make(chan env.Conn, 1)
	l, err := New(Options{}).Net().Listen("127.0.0.1:0", env.ListenOptions{}, func(c env.Conn) env.Handler { accepted <- c; return newEcho() })
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	fixedSize := func() int {
		client, err := net.Dial("tcp", l.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		return (<-accepted).(*conn).buffers.largeSend
	}
	if got, want := fixedSize(), largestSendBuffer(); got != want {
		t.Errorf("a busy connection would get %d bytes, want %d", got, want)
	}
	setLargest(1 << 30)
	if got := fixedSize(); got != 0 {
		t.Errorf("a busy connection would be held to %d bytes, below what autotuning now reaches", got)
	}
}

func raiseLoopback(t *testing.T) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		t.Fatal(err)
	}
	loopback.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback); err != nil {
		t.Fatal(err)
	}
}
