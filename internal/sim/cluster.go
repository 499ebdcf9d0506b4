package sim

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// memberProperties configures a member. Its timeouts are shorter than the defaults, so that more
// happens in a run.
const memberProperties = `process.roles=%[1]s
node.id=%[2]d
controller.quorum.bootstrap.servers=%[3]s
listeners=%[4]s
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=%[5]s
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
replica.lag.time.max.ms=2000
replica.fetch.backoff.ms=200
num.replica.fetchers=2
min.insync.replicas=2
offsets.topic.num.partitions=2
group.initial.rebalance.delay.ms=0
`

// Cluster is a set of controllers and brokers, each on its own machine, plus one machine for
// clients.
type Cluster struct {
	*envsim.World
	Members []*Member // controllers first
	layout  Layout
	client  *envsim.Node
	conns   map[string]*rpc.Client
	// unreachable is the last broker that failed a Metadata request.
	unreachable *Member
}

// Member is a node of a cluster.
type Member struct {
	ID         int32
	Broker     bool
	Controller bool
	portOffset int // see Cluster.Move
	cfg        *config.Node
	name       string
	addr       string
	machine    *envsim.Node // the current incarnation
	node       *node.Node
	running    bool
	err        error // why the node failed to start or stopped
	// diskFailed makes every operation in secondDir fail.
	diskFailed bool
}

const (
	clusterID       = "AAAAAAAAAAAAAAAAAAAAAQ"
	firstController = 101
)

// NewCluster creates and formats the members without starting them.
func NewCluster(seed uint64, o envsim.Options, controllers, brokers int) (*Cluster, error) {
	return NewClusterOf(seed, o, Layout{Controllers: controllers, Brokers: brokers})
}

// NewClusterOf is NewCluster for any layout.
func NewClusterOf(seed uint64, o envsim.Options, l Layout) (*Cluster, error) {
	o.KillTakes = cmp.Or(o.KillTakes, 10*time.Millisecond)
	c := &Cluster{World: envsim.NewWorld(seed, o), Members: l.members(), layout: l, conns: map[string]*rpc.Client{}}
	var voters []string
	for i, m := range c.Controllers() {
		voters = append(voters, fmt.Sprintf("%d@%s:AAAAAAAAAAAAAAAAAAA%02dA", m.ID, m.controllerAddr(), i+10))
	}
	for _, m := range c.Members {
		if err := c.formatMember(m, voters); err != nil {
			return nil, err
		}
	}
	c.client = c.NewNode("client")
	return c, nil
}

// formatMember creates a member's machine and formats its directories.
func (c *Cluster) formatMember(m *Member, voters []string) error {
	err := c.configure(m)
	if err != nil {
		return err
	}
	m.machine = c.NewNode(m.name)
	m.machine.Do("format", func() {
		o := format.Options{Config: m.cfg, ClusterID: clusterID, Now: m.machine.Now()}
		if !m.Controller {
			o.NoInitialControllers = true
		} else {
			o.InitialControllers = strings.Join(voters, ",")
		}
		for _, dir := range m.cfg.LogDirs {
			if err == nil {
				err = m.machine.FS().MkdirAll(dir, 0o755)
			}
		}
		if err == nil {
			_, err = format.Format(m.machine.FS(), m.machine.Rand(), o)
		}
		if err == nil {
			err = m.machine.FS().SyncDir("/")
		}
	})
	c.RunFor(10 * time.Millisecond)
	return err
}

// Start starts a member's node.
func (c *Cluster) Start(m *Member) {
	m.running, m.err, m.node, m.diskFailed = false, nil, nil, false
	machine := m.machine
	fault := func(err error) {
		if m.machine == machine {
			m.err = err
		}
	}
	machine.Do("start", func() {
		n, err := node.Open(node.Options{
			Env: machineEnv{machine, failingFS{machine.FS(), &m.diskFailed}}, Config: m.cfg, Hostname: m.name,
			OnFault: fault, SliceChanges: c.layout.SliceChanges, IsStrict: true,
		})
		if err != nil {
			fault(err)
			return
		}
		m.node = n
		n.Start(func(err error) {
			if m.machine == machine {
				m.running = err == nil
			}
			if err != nil {
				fault(err)
			}
		})
	})
}

// StartAll starts every member and waits until all are running.
func (c *Cluster) StartAll() error {
	for _, m := range c.Members {
		c.Start(m)
	}
	if !c.RunUntil(time.Minute, c.allRunning) {
		return fmt.Errorf("the cluster does not serve after a minute: %w", c.firstFault())
	}
	return nil
}

func (c *Cluster) allRunning() bool {
	for _, m := range c.Members {
		if !m.running {
			return false
		}
	}
	return true
}

// firstFault returns the error of the first member that has failed, or nil.
func (c *Cluster) firstFault() error {
	for _, m := range c.Members {
		if m.err != nil {
			return fmt.Errorf("%s: %w", m.name, m.err)
		}
	}
	return nil
}

// Restart starts a member on a new incarnation of its machine.
func (c *Cluster) Restart(m *Member) {
	m.machine = m.machine.Restart()
	c.Start(m)
}

// Shutdown shuts a member down cleanly. Its machine stays up and refuses connections.
func (c *Cluster) Shutdown(m *Member) error {
	stopped := false
	m.machine.Do("stop", func() { m.node.Shutdown(func() { stopped = true }) })
	if !c.RunUntil(time.Minute, func() bool { return stopped || !m.machine.Alive() }) {
		return fmt.Errorf("%s has not stopped after a minute", m.name)
	}
	m.running = false
	if m.machine.Alive() {
		m.machine.Kill()
	}
	return nil
}

// Brokers returns the members that have the broker role.
func (c *Cluster) Brokers() (list []*Member) {
	for _, m := range c.Members {
		if m.Broker {
			list = append(list, m)
		}
	}
	return list
}

// broker returns the broker with an id, or a random broker if there is none.
func (c *Cluster) broker(id int32) *Member {
	brokers := c.Brokers()
	for _, m := range brokers {
		if m.ID == id {
			return m
		}
	}
	return brokers[c.Workload.IntN(len(brokers))]
}

// send sends a request from the client machine to a member, over the named connection. done runs on
// the client machine.
func (c *Cluster) send(connName string, m *Member, req protocol.Request, version int16, done func(protocol.Response, error)) {
	key := connName + ">" + m.addr
	conn := c.conns[key]
	if conn == nil {
		conn = rpc.NewClient(c.client, m.addr, "sim")
		c.conns[key] = conn
	}
	conn.Send(req, version, 5*time.Second, done)
}

// request sends an idempotent request and waits for the response. It retries if the connection
// fails.
func (c *Cluster) request(m *Member, req protocol.Request, version int16) (resp protocol.Response, err error) {
	for range 10 {
		a := &response{}
		c.client.Do("ask", func() {
			c.send("test", m, req, version, func(resp protocol.Response, err error) { a.resp, a.err, a.done = resp, err, true })
		})
		if !c.RunUntil(time.Minute, func() bool { return a.done }) {
			return nil, fmt.Errorf("%T got no response", req)
		}
		resp, err = a.resp, a.err
		if err == nil {
			return resp, nil
		}
	}
	return nil, err
}
