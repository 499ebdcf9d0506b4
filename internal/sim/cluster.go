package sim

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/kerr"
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
	Layout  Layout
	Client  *envsim.Node
	Conns   map[string]*rpc.Client
	// unreachable is the last broker that failed a Metadata request.
	unreachable *Member
}

// Member is a node of a cluster.
type Member struct {
	ID         int32
	Broker     bool
	Controller bool
	PortOffset int // see Cluster.Move
	Config     *config.Node
	Name       string
	Addr       string
	Machine    *envsim.Node // the current incarnation
	Node       *node.Node
	Running    bool
	Err        error // why the node failed to start or stopped
	// DiskFailed makes every operation in secondDir fail.
	DiskFailed bool
}

const (
	ClusterID       = "AAAAAAAAAAAAAAAAAAAAAQ"
	FirstController = 101
)

// NewCluster creates and formats the members without starting them.
func NewCluster(seed uint64, o envsim.Options, controllers, brokers int) (*Cluster, error) {
	return NewClusterOf(seed, o, Layout{Controllers: controllers, Brokers: brokers})
}

// NewClusterOf is NewCluster for any layout. The seed decides whether the brokers fsync; see DrawFsyncs.
func NewClusterOf(seed uint64, o envsim.Options, l Layout) (*Cluster, error) {
	o.KillTakes = cmp.Or(o.KillTakes, 10*time.Millisecond)
	c := &Cluster{World: envsim.NewWorld(seed, o), Members: l.Members(), Layout: l.Drawn(seed), Conns: map[string]*rpc.Client{}}
	var voters []string
	for i, m := range c.Controllers() {
		voters = append(voters, fmt.Sprintf("%d@%s:AAAAAAAAAAAAAAAAAAA%02dA", m.ID, m.ControllerAddr(), i+10))
	}
	for _, m := range c.Members {
		if err := c.formatMember(m, voters); err != nil {
			return nil, err
		}
	}
	c.Client = c.NewNode("client")
	return c, nil
}

// formatMember creates a member's machine and formats its directories.
func (c *Cluster) formatMember(m *Member, voters []string) error {
	err := c.Configure(m)
	if err != nil {
		return err
	}
	m.Machine = c.NewNode(m.Name)
	m.Machine.Do("format", func() {
		o := format.Options{Config: m.Config, ClusterID: ClusterID, Now: m.Machine.Now()}
		if !m.Controller {
			o.NoInitialControllers = true
		} else {
			o.InitialControllers = strings.Join(voters, ",")
		}
		for _, dir := range m.Config.LogDirs {
			if err == nil {
				err = m.Machine.FS().MkdirAll(dir, 0o755)
			}
		}
		if err == nil {
			_, err = format.Format(m.Machine.FS(), m.Machine.Rand(), o)
		}
		if err == nil {
			err = m.Machine.FS().SyncDir("/")
		}
	})
	c.RunFor(10 * time.Millisecond)
	return err
}

// Start starts a member's node.
func (c *Cluster) Start(m *Member) {
	m.Running, m.Err, m.Node, m.DiskFailed = false, nil, nil, false
	machine := m.Machine
	fault := func(err error) {
		if m.Machine == machine {
			m.Err = err
		}
	}
	machine.Do("start", func() {
		n, err := node.Open(node.Options{
			Env: machineEnv{machine, failingFS{machine.FS(), &m.DiskFailed}}, Config: m.Config, Hostname: m.Name,
			OnFault: fault, SliceChanges: c.Layout.SliceChanges, JournalFixedBytes: c.Layout.Fsyncs.JournalFixedBytes, IsStrict: true,
		})
		if err != nil {
			fault(err)
			return
		}
		m.Node = n
		n.Start(func(err error) {
			if m.Machine == machine {
				m.Running = err == nil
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
	if !c.RunUntil(time.Minute, c.AllRunning) {
		return fmt.Errorf("the cluster does not serve after a minute: %w", c.FirstFault())
	}
	return nil
}

func (c *Cluster) AllRunning() bool {
	for _, m := range c.Members {
		if !m.Running {
			return false
		}
	}
	return true
}

// FirstFault returns the error of the first member that has failed, or nil.
func (c *Cluster) FirstFault() error {
	for _, m := range c.Members {
		if m.Err != nil {
			return fmt.Errorf("%s: %w", m.Name, m.Err)
		}
	}
	return nil
}

// Restart starts a member on a new incarnation of its machine.
func (c *Cluster) Restart(m *Member) {
	m.Machine = m.Machine.Restart()
	c.Start(m)
}

// Shutdown shuts a member down cleanly. Its machine stays up and refuses connections.
func (c *Cluster) Shutdown(m *Member) error {
	stopped := false
	m.Machine.Do("stop", func() { m.Node.Shutdown(func() { stopped = true }) })
	if !c.RunUntil(time.Minute, func() bool { return stopped || !m.Machine.Alive() }) {
		return fmt.Errorf("%s has not stopped after a minute", m.Name)
	}
	m.Running = false
	if m.Machine.Alive() {
		m.Machine.Kill()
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

// Broker returns the broker with an id, or a random broker if there is none.
func (c *Cluster) Broker(id int32) *Member {
	brokers := c.Brokers()
	for _, m := range brokers {
		if m.ID == id {
			return m
		}
	}
	return brokers[c.Workload.IntN(len(brokers))]
}

// Send sends a request from the client machine to a member, over the named connection. done runs on
// the client machine.
func (c *Cluster) Send(connName string, m *Member, req protocol.Request, version int16, done func(protocol.Response, error)) {
	key := connName + ">" + m.Addr
	conn := c.Conns[key]
	if conn == nil {
		conn = rpc.NewClient(c.Client, m.Addr, "sim")
		c.Conns[key] = conn
	}
	conn.Send(req, version, 5*time.Second, done)
}

// Request sends an idempotent request and waits for the response. It retries if the connection
// fails.
func (c *Cluster) Request(m *Member, req protocol.Request, version int16) (resp protocol.Response, err error) {
	for range 10 {
		a := &Response{}
		c.Client.Do("ask", func() {
			c.Send("test", m, req, version, func(resp protocol.Response, err error) { a.Resp, a.Err, a.Done = resp, err, true })
		})
		if !c.RunUntil(time.Minute, func() bool { return a.Done }) {
			return nil, fmt.Errorf("%T got no response", req)
		}
		resp, err = a.Resp, a.Err
		if err == nil {
			return resp, nil
		}
	}
	return nil, err
}

func (c *Cluster) CreateTopic(name string, partitions int32, replicas int16, settings ...string) error {
	topic := protocol.NewCreateTopicsRequestCreatableTopic()
	topic.Name, topic.NumPartitions, topic.ReplicationFactor = name, partitions, replicas
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		topic.Configs = append(topic.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	req := protocol.NewCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := c.Request(c.Broker(1), req, 7)
	if err != nil {
		return err
	}
	return kerr.FromCode(resp.(*protocol.CreateTopicsResponse).Topics[0].ErrorCode)
}
