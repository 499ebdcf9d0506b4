package beside

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/internal/env/real"
)

// Cluster configures, formats, starts and stops the nodes of a benchmark. Fill in the first fields,
// defer Stop, and call Launch, or Add and Start.
type Cluster struct {
	Dir      string
	Kind     *Kind
	Settings []string // of every node
	// StaticQuorum names the voters in controller.quorum.voters, and not in the metadata log.
	StaticQuorum bool
	// ClientOptions apply to every client, as a dialer or TLS must.
	ClientOptions []kgo.Opt

	// A combined node is in both lists.
	Brokers, Controllers []*Node

	nodes  []*Node
	voters []Member
}

// FreePort stands for an unused address on loopback.
const FreePort = "127.0.0.1:0"

// Member describes a node. It has the roles for which it has an address.
type Member struct {
	ID                 int32
	Broker, Controller string
	HTTP, Console      string   // of Ottla's metrics and profiles, and of its console; optional
	Settings           []string // override the cluster's

	Kind  *Kind    // if it is not the cluster's
	Dir   string   // if it is not the cluster's
	Under []string // see Node
	Log   string
	// Around, if it is set, runs the function that starts the process, for example on a slow disk.
	Around func(start func() error) error
}

// Combined returns the nodes 1 to n on loopback, each a broker and a controller.
func Combined(n int32) (members []Member) {
	for i := range n {
		members = append(members, Member{ID: 1 + i, Broker: FreePort, Controller: FreePort})
	}
	return members
}

// Separate returns the controllers from 101 on and then the brokers from 1 on, all on loopback.
func Separate(controllers, brokers int32) (members []Member) {
	for i := range controllers {
		members = append(members, Member{ID: 101 + i, Controller: FreePort})
	}
	for i := range brokers {
		members = append(members, Member{ID: 1 + i, Broker: FreePort})
	}
	return members
}

// Launch adds and starts nodes, and waits until all brokers serve clients.
func (c *Cluster) Launch(ctx context.Context, members ...Member) error {
	if err := c.Add(members...); err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	return c.AwaitBrokers(ctx)
}

// Add configures and formats nodes. The first call names all controllers.
func (c *Cluster) Add(members ...Member) error {
	members, err := withPorts(members)
	if err != nil {
		return err
	}
	if c.voters == nil {
		c.voters = slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.Controller == "" })
	}
	for _, m := range members {
		if err := c.configure(m); err != nil {
			return err
		}
	}
	var formatting errgroup.Group
	for _, n := range c.nodes[len(c.nodes)-len(members):] {
		formatting.Go(n.Format)
	}
	return formatting.Wait()
}

// withPorts returns a copy of members in which an address has replaced each FreePort.
func withPorts(members []Member) ([]Member, error) {
	members = slices.Clone(members)
	var open []*string
	for i := range members {
		open = append(open, &members[i].Broker, &members[i].Controller, &members[i].HTTP, &members[i].Console)
	}
	open = slices.DeleteFunc(open, func(addr *string) bool { return *addr != FreePort })
	free, err := real.FreeAddrs(len(open))
	for i, addr := range free {
		*open[i] = addr
	}
	return members, err
}

func (c *Cluster) configure(m Member) error {
	n := &Node{
		ID: m.ID, Addr: cmp.Or(m.Broker, m.Controller), HTTP: m.HTTP, Console: m.Console,
		Under: m.Under, Log: m.Log, controllerAddr: m.Controller, around: m.Around,
	}
	c.nodes = append(c.nodes, n)
	var roles, listeners []string
	if m.Broker != "" {
		roles = append(roles, "broker")
		listeners = append(listeners, "PLAINTEXT://"+m.Broker)
		c.Brokers = append(c.Brokers, n)
	}
	if m.Controller != "" {
		roles = append(roles, "controller")
		listeners = append(listeners, "CONTROLLER://"+m.Controller)
		c.Controllers = append(c.Controllers, n)
	}
	kind := cmp.Or(m.Kind, c.Kind)
	quorum, flags := c.quorumOf(m)
	n.Data = fmt.Sprintf("%s/%s-%d", cmp.Or(m.Dir, c.Dir), kind.Name, m.ID)
	n.properties = n.Data + ".properties"
	n.format = append([]string{"-t", cmp.Or(kind.Cluster, ClusterID), "-c", n.properties}, flags...)
	n.Settings = slices.Concat([]string{
		fmt.Sprint("node.id=", m.ID), "log.dirs=" + n.Data, quorum,
		"process.roles=" + strings.Join(roles, ","), "listeners=" + strings.Join(listeners, ","),
		"controller.listener.names=CONTROLLER", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
	}, c.Settings, m.Settings)
	if m.HTTP != "" {
		n.Settings = append(n.Settings, "ottla.http.listener="+m.HTTP, "ottla.http.pprof.enable=true")
	}
	if m.Console != "" {
		n.Settings = append(n.Settings, "ottla.console.listener="+m.Console)
	}
	return n.Configure(kind)
}

// quorumOf returns the setting and the flags of storage format that tell a node of the controllers.
func (c *Cluster) quorumOf(m Member) (setting string, flags []string) {
	var addrs, static, initial []string
	for i, v := range c.voters {
		addrs = append(addrs, v.Controller)
		static = append(static, fmt.Sprint(v.ID, "@", v.Controller))
		initial = append(initial, fmt.Sprintf("%s:AAAAAAAAAAAAAAAAAAA%02dA", static[i], 10+i))
	}
	setting = "controller.quorum.bootstrap.servers=" + strings.Join(addrs, ",")
	switch {
	case c.StaticQuorum:
		return "controller.quorum.voters=" + strings.Join(static, ","), nil
	case m.Controller == "":
		return setting, []string{"--no-initial-controllers"}
	case len(c.voters) == 1:
		return setting, []string{"--standalone"}
	}
	return setting, []string{"--initial-controllers", strings.Join(initial, ",")}
}

// Nodes returns all nodes, in the order in which they were added.
func (c *Cluster) Nodes() []*Node { return slices.Clip(c.nodes) }

// Start starts the nodes that do not run.
func (c *Cluster) Start() error {
	for _, n := range c.nodes {
		if n.Running() {
			continue
		}
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

// Stop kills the nodes that run.
func (c *Cluster) Stop() {
	for _, n := range slices.Backward(c.nodes) {
		n.End(syscall.SIGKILL)
	}
}

// Shutdown shuts the nodes down cleanly, one after the other.
func (c *Cluster) Shutdown() {
	for _, n := range c.nodes {
		n.End(syscall.SIGTERM)
	}
}

// State says what each node does, for the error of a wait that has timed out.
func (c *Cluster) State() string {
	var states []string
	for _, n := range c.nodes {
		states = append(states, n.State())
	}
	return strings.Join(states, ", ")
}

// Client returns a client of all brokers that retries after 20 ms, with metadata that is at most 50 ms
// old. The caller closes it.
func (c *Cluster) Client(options ...kgo.Opt) (*kgo.Client, error) {
	var seeds []string
	for _, b := range c.Brokers {
		seeds = append(seeds, b.Addr)
	}
	return kgo.NewClient(slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, c.ClientOptions, options)...)
}

// AwaitBrokers waits until the first broker lists all brokers.
func (c *Cluster) AwaitBrokers(ctx context.Context) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	err = Until(ctx, "all brokers", 5*time.Millisecond, func() bool {
		md, err := Metadata(ctx, client.SeedBrokers()[0])
		return err == nil && len(md.Brokers) == len(c.Brokers)
	})
	if err != nil {
		return fmt.Errorf("%w: %s", err, c.State())
	}
	return nil
}
