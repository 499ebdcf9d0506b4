//go:build thorough

package security

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var logins = flag.Int("logins", 1950, "the connections of TestMemoryOfLogins")

// Many connections send a first SCRAM message of 60 KB, and stay if the node lets them.
func TestMemoryOfLogins(t *testing.T) {
	t.Parallel()
	m := newMetrics(t)
	n := configure(t, "SASL_PLAINTEXT", passwordSettings, m.setting(), "connections.max.reauth.ms=1000", "socket.connection.setup.timeout.max.ms=600000")
	n.Under = []string{"env", "GOMEMLIMIT=384MiB"}
	n.Server = n.Start(t)
	tool(t, "topics", "--bootstrap-server", n.Bootstrap, "--create", "--topic", loadTopic)
	load := startLoad(t, n.addr, kgo.SASL(alice.AsSha256Mechanism()))

	first := []byte("n,,n=alice,r=" + strings.Repeat("x", 60_000))
	held := make(chan rawClient, *logins)
	var sent atomic.Int32
	var senders sync.WaitGroup
	for range 8 {
		senders.Go(func() {
			for sent.Add(1) <= int32(cap(held)) && len(held) < 2500 { // more would wait at max.connections
				c := dialRaw(t, n.addr)
				c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-256"})
				if c.ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: first}) != nil {
					held <- c
				} else {
					c.Close()
				}
			}
		})
	}
	senders.Wait()
	if used := m.value("ottla_login_bytes"); len(held) < 50 || len(held) > 105 || used > 384<<20/16 {
		t.Fatalf("%d logins hold %v bytes", len(held), used)
	}
	if refused := m.value(`ottla_logins_refused_total{address="127.0.0.1"}`); int(refused) != cap(held)-len(held) {
		t.Errorf("%v logins count as refused, and %d are held", refused, len(held))
	}
	n.WaitFor(t, "too many logins in progress")
	n.WaitFor(t, "those from 127.0.0.1 hold")
	n.accepts(t, "alice", kgo.SASL(alice.AsSha512Mechanism()))
	load.verify()
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if peak := regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status); peak != nil { // only Linux has it
		kib, _ := strconv.Atoi(string(peak[1]))
		if t.Logf("peak RSS: %d MiB", kib>>10); kib>>10 >= 512 {
			t.Error("the node needs more than 512 MiB")
		}
	}
	for len(held) > 0 {
		(<-held).Close()
	}
	m.await("ottla_login_bytes", 0)
}
