package zones

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	subnet   = "10.77.0."
	gateway  = subnet + "254"
	maxHosts = 32
	mtu      = 9000
)

// routerVariable makes any program that imports this package the router. The router is a process
// of its own, so that the GC and the goroutines of a load generator do not delay packets.
const routerVariable = "OTTLA_ZONES_ROUTER"

// Link describes the path between any two hosts. Processes on one host talk over loopback.
type Link struct {
	RoundTrip time.Duration
	// Rate is in bytes per second, for each direction between each pair of hosts. 0 is unlimited.
	Rate int64
	// Loss is the share of packets that is dropped in each direction, from 0 to 1.
	Loss float64
}

// Network is a set of hosts and the router between them.
type Network struct {
	Hosts []*Host

	router    *Host
	process   *exec.Cmd // of the router
	requests  io.WriteCloser
	responses io.Reader
	lossy     bool
}

// Host is a network namespace.
type Host struct {
	IP        string
	namespace *os.File
}

// New creates hosts with the addresses 10.77.0.1, 10.77.0.2 and so on, joined without delay.
func New(hosts int) (*Network, error) {
	if hosts < 1 || hosts > maxHosts {
		return nil, fmt.Errorf("a network of %d hosts is not supported; use 1 to %d", hosts, maxHosts)
	}
	n := &Network{}
	err := n.startRouter()
	for err == nil && len(n.Hosts) < hosts {
		err = n.addHost()
	}
	if err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

func (n *Network) startRouter() (err error) {
	// The legacy backend is preferred, because some kernels lack the queue statement of nftables.
	iptables, err := exec.LookPath("iptables-legacy")
	if err != nil {
		iptables = "iptables"
	}
	if n.router, err = newHost(gateway); err != nil {
		return err
	}
	err = errors.Join(
		n.router.run("ip addr add "+gateway+"/32 dev lo", iptables+" -w -A FORWARD -j NFQUEUE --queue-num 0"),
		n.router.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }),
	)
	if err != nil {
		return err
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stderr = append(os.Environ(), routerVariable+"=1", "GOMAXPROCS=1"), os.Stderr
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true} // so that it outlives the hosts' processes after Ctrl-C
	if n.requests, err = cmd.StdinPipe(); err != nil {
		return err
	}
	if n.responses, err = cmd.StdoutPipe(); err != nil {
		return err
	}
	if err := n.router.Do(cmd.Start); err != nil {
		return err
	}
	n.process = cmd
	return n.Set(Link{})
}

func (n *Network) addHost() error {
	number := len(n.Hosts) + 1
	h, err := newHost(fmt.Sprint(subnet, number))
	if err != nil {
		return err
	}
	n.Hosts = append(n.Hosts, h)
	device := fmt.Sprint("host", number)
	err = n.router.run(
		fmt.Sprintf("ip link add %s mtu %d up type veth peer name eth0 mtu %[2]d netns %s", device, mtu, h.path()),
		"ip route add "+h.IP+"/32 dev "+device,
	)
	if err != nil {
		return err
	}
	return h.run("ip addr add "+h.IP+"/32 dev eth0", "ip link set eth0 up", "ip route add default via "+gateway+" dev eth0 onlink")
}

// Set changes all links. It also applies to open connections.
func (n *Network) Set(l Link) error {
	if l.RoundTrip < 0 || l.Rate < 0 || l.Loss < 0 || l.Loss > 1 {
		return fmt.Errorf("the link %+v is invalid: no value may be negative, and the loss is at most 1", l)
	}
	// Segmentation offload passes 64 KiB as one packet, which saves CPU time but would make losses
	// rarer and larger than on a wire.
	if lossy := l.Loss > 0; lossy != n.lossy {
		segments := 65535
		if n.lossy = lossy; lossy {
			segments = 1
		}
		for _, h := range n.Hosts {
			if err := h.run(fmt.Sprint("ip link set eth0 gso_max_segs ", segments)); err != nil {
				return err
			}
		}
	}
	err := binary.Write(n.requests, binary.NativeEndian, l)
	if err == nil {
		_, err = io.ReadFull(n.responses, make([]byte, 1))
	}
	if err != nil {
		return fmt.Errorf("the router has exited: %w", err)
	}
	return nil
}

// ResetConnections resets all TCP connections between hosts, and makes the kernel forget what it has
// learned about their paths.
func (n *Network) ResetConnections() error {
	for _, h := range n.Hosts {
		if err := h.run("ss --kill --tcp --numeric not dst "+h.IP, "ip tcp_metrics flush all"); err != nil {
			return err
		}
	}
	return nil
}

// Close stops the router and releases the namespaces. The caller stops the processes that it started.
func (n *Network) Close() {
	if n.process != nil {
		_ = n.requests.Close() // the router exits at the end of its input
		_ = n.process.Wait()
	}
	for _, h := range append(n.Hosts, n.router) {
		if h != nil {
			_ = h.namespace.Close()
		}
	}
}

func newHost(ip string) (*Host, error) {
	h := &Host{IP: ip}
	err := onOwnThread(func() (err error) {
		if err := createNamespace(); err != nil {
			return fmt.Errorf("create a network namespace (root is needed): %w", err)
		}
		h.namespace, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	if err != nil {
		return nil, err
	}
	return h, h.run("ip link set lo up")
}

func (h *Host) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), h.namespace.Fd()) }

// Prefix is a command that runs its arguments on the host, and becomes that process.
func (h *Host) Prefix() []string { return []string{"nsenter", "--net=" + h.path()} }

// Do calls f on a thread of the host. The sockets that f opens and the processes that it starts
// stay on the host. Goroutines that it starts do not run there.
func (h *Host) Do(f func() error) error {
	return onOwnThread(func() error {
		if err := h.enterNamespace(); err != nil {
			return fmt.Errorf("enter the namespace of %s: %w", h.IP, err)
		}
		return f()
	})
}

// Dial connects from the host to an IP address and port. It fits kgo.Dialer.
func (h *Host) Dial(ctx context.Context, network, addr string) (c net.Conn, err error) {
	err = h.Do(func() (err error) {
		c, err = (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, addr)
		return err
	})
	return c, err
}

// Listen opens a free port on the host.
func (h *Host) Listen() (l net.Listener, err error) {
	err = h.Do(func() (err error) {
		l, err = net.Listen("tcp4", h.IP+":0")
		return err
	})
	return l, err
}

// run runs commands on the host, up to the first that fails.
func (h *Host) run(lines ...string) error {
	return h.Do(func() error {
		for _, line := range lines {
			words := strings.Fields(line)
			if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
				return fmt.Errorf("%s: %w\n%s", line, err, out)
			}
		}
		return nil
	})
}

// onOwnThread calls f on a thread that the runtime discards afterwards, so f may change it for good.
func onOwnThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		result <- f()
	}()
	return <-result
}
