package ottlatest_test

import (
	"net/netip"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/ottlatest"
)

// socketOptions returns an option of each socket of this process that a broker has accepted, or that
// is connected to a broker.
func socketOptions(t *testing.T, c *ottlatest.Cluster, accepted bool, option int) (values []int) {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		fd, _ := strconv.Atoi(e.Name())
		end, err := unix.Getpeername(fd)
		if err == nil && accepted {
			end, _ = unix.Getsockname(fd)
		}
		a, ok := end.(*unix.SockaddrInet4)
		if !ok || !slices.Contains(c.Addrs(), netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port)).String()) {
			continue
		}
		if value, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, option); err == nil {
			values = append(values, value)
		}
	}
	return values
}

// produceLarge writes large batches over a new connection, which stays open.
func produceLarge(t *testing.T, c *ottlatest.Cluster, batches int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	for range batches {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 900_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// Linux reports twice the size that was set.
func TestSocketBuffersAreFixedOnlyBySettings(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Topic("orders", 1),
		ottlatest.Setting("socket.send.buffer.bytes", "66000"), ottlatest.Setting("replica.socket.receive.buffer.bytes", "77000"))
	produceLarge(t, c, 1)
	if sizes := socketOptions(t, c, true, unix.SO_SNDBUF); slices.Min(sizes) != 2*66000 || slices.Max(sizes) != 2*66000 {
		t.Errorf("the brokers' send buffers are %v, want socket.send.buffer.bytes", sizes)
	}
	if sizes := socketOptions(t, c, true, unix.SO_RCVBUF); slices.Contains(sizes, 2*102400) {
		t.Errorf("the brokers' receive buffers are %v, want none fixed at Kafka's default", sizes)
	}
	if sizes := socketOptions(t, c, false, unix.SO_RCVBUF); !slices.Contains(sizes, 2*77000) {
		t.Errorf("the receive buffers of connections to brokers are %v, want one of replica.socket.receive.buffer.bytes", sizes)
	}
}

func TestSocketBuffersStayWithinTheirBudget(t *testing.T) {
	t.Parallel()
	const budget, free = 100_000, 256 << 10
	c := ottlatest.Start(t, ottlatest.Topic("orders", 1), ottlatest.Setting("ottla.socket.buffer.max.bytes", strconv.Itoa(budget)))
	for range 3 {
		produceLarge(t, c, 3)
	}
	// The kernel may have enlarged a buffer since its last measurement, but not one that is limited.
	if sizes := socketOptions(t, c, true, unix.SO_RCVBUF); slices.Max(sizes) > budget+free {
		t.Errorf("the receive buffers are %v, want at most %d", sizes, budget+free)
	}
}
