package requests

import (
	"flag"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

var cgroup = flag.String("cgroup", "", "run the nodes of the memory tests in this cgroup `directory`, which has a limit of 512 MB")

// served reports whether the node responds on a connection.
func (p *peer) served() bool {
	_, _ = p.Write(encoded(p.t, 0, 1, protocol.NewApiVersionsRequest()))
	_, err := p.Read(make([]byte, 4096))
	return err == nil
}

func TestConnectionsPerAddress(t *testing.T) {
	n := start(t, "max.connections.per.ip=5")
	served := 0
	for range 12 {
		if n.dial().served() {
			served++
		}
	}
	is(t, "connections served", served, 5)
	is(t, "override", n.atController().put(ofBroker, "1", "max.connections.per.ip.overrides=localhost:6"), 0)
	n.eventually("a sixth connection", func() bool { return n.dial().served() })
	is(t, "a seventh connection", n.dial().served(), false)
}

// At max.connections a client waits for a slot, while another broker displaces the least recently
// used client.
func TestMaxConnections(t *testing.T) {
	onlyOurs(t)
	c, clients := servertest.New(t), freeAddr(t)
	c.Set(t, "listeners=PLAINTEXT://"+c.Bootstrap+",CONTROLLER://"+c.Controller+",CLIENTS://"+clients,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:PLAINTEXT",
		"max.connections=3", "listener.name.clients.max.connections=2")
	n := run(t, c)
	first, second, third := dial(t, clients), dial(t, clients), dial(t, clients)
	n.WaitFor(t, "Connection limit reached (setting=max.connections, limit=2, listener=CLIENTS")
	first.open("first")
	first.Close()
	third.open("after a slot became free")
	second.open("second")
	n.dial().open("a broker")
	n.dial().open("a broker above the limit")
	third.closed("the least recently used client")
	second.open("the other client")
}

func TestReachedLimitsRaiseConditions(t *testing.T) {
	t.Parallel()
	n := startCapped(t, "max.connections=20", "ottla.request.max.elements=100")
	const connections, memory = `ottla_conditions{kind="connection_limit"}`, `ottla_conditions{kind="memory_limit"}`
	is(t, "conditions below the limits", n.metric(connections)+n.metric(memory), 0)
	p := n.dial()
	p.send(0, &protocol.DescribeGroupsRequest{Groups: make([]string, 101)})
	p.closed("a request with too many elements")
	n.eventually("the memory condition", func() bool { return n.metric(memory) == 1 })
	for range 21 {
		n.dial()
	}
	n.eventually("the connection condition", func() bool { return n.metric(connections) == 1 })
}

// cappedNode is a node that has 512 MB.
type cappedNode struct {
	*node
	metric func(name string) float64
}

func startCapped(t *testing.T, settings ...string) cappedNode {
	t.Helper()
	onlyOurs(t)
	metrics := freeAddr(t)
	c := servertest.New(t, append(settings, "ottla.http.listener="+metrics)...)
	c.Under = []string{"env", "GOMEMLIMIT=384MiB"}
	if *cgroup != "" {
		c.Under = []string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, *cgroup}
	}
	n := cappedNode{run(t, c), func(name string) float64 { return metric(t, metrics, name) }}
	if *cgroup != "" {
		n.WaitFor(t, "The Go memory limit follows the container's")
	}
	n.create("normal", 1, "max.message.bytes", "20000000")
	return n
}

// servesNormally produces small and large batches, reads one back, and checks the peak memory.
func (n cappedNode) servesNormally() {
	n.t.Helper()
	for _, records := range []int{1, 20_000} {
		is(n.t, "error of a normal produce", n.produce("normal", 0, batch(records)).ErrorCode, 0)
	}
	is(n.t, "records were read", len(n.read("normal", 0, 0)) > 0, true)
	peak := n.proc("VmHWM") >> 10
	if n.t.Logf("peak RSS: %d MiB", peak); peak >= 512 {
		n.t.Errorf("peak RSS is %d MiB", peak)
	}
}
