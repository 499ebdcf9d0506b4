package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// Layout describes the nodes of a cluster.
type Layout struct {
	Controllers, Brokers int
	// Combined runs the controllers inside the first brokers' processes.
	Combined bool
	// Movable also lists each controller's second address as a bootstrap server; see Move.
	Movable bool
	// SliceChanges is controller.Config.SliceChanges.
	SliceChanges int
	// Settings are added to every node's configuration, as key=value.
	Settings []string
	// Fsyncs come before Settings. NewClusterOf draws them from the seed.
	Fsyncs Fsyncs
}

const (
	brokerPort, ControllerPort = 9092, 9093
	// portShift separates a member's two sets of ports.
	portShift = 100
)

// Members lists the nodes, controllers first.
func (l Layout) Members() (all []*Member) {
	for i := range l.Controllers {
		if id := int32(FirstController + i); !l.Combined {
			all = append(all, &Member{ID: id, Controller: true, Name: fmt.Sprintf("c%d", id)})
		}
	}
	for i := range l.Brokers {
		all = append(all, &Member{
			ID: int32(i + 1), Broker: true, Controller: l.Combined && i < l.Controllers, Name: fmt.Sprintf("b%d", i+1),
		})
	}
	return all
}

// Controllers returns the members that have the controller role.
func (c *Cluster) Controllers() []*Member { return c.Members[:c.Layout.Controllers] }

func (m *Member) ControllerAddr() string {
	return fmt.Sprintf("%s:%d", m.Name, ControllerPort+m.PortOffset)
}

// Configure builds a member's configuration for its next start.
func (c *Cluster) Configure(m *Member, settings ...string) (err error) {
	var roles, listeners, bootstrap []string
	dirs := FirstDir
	m.Addr = m.ControllerAddr()
	if m.Broker {
		m.Addr = fmt.Sprintf("%s:%d", m.Name, brokerPort+m.PortOffset)
		roles, listeners, dirs = []string{"broker"}, []string{"PLAINTEXT://" + m.Addr}, FirstDir+","+SecondDir
	}
	if m.Controller {
		roles, listeners = append(roles, "controller"), append(listeners, "CONTROLLER://"+m.ControllerAddr())
	}
	for _, voter := range c.Controllers() {
		bootstrap = append(bootstrap, fmt.Sprintf("%s:%d", voter.Name, ControllerPort))
		if c.Layout.Movable {
			bootstrap = append(bootstrap, fmt.Sprintf("%s:%d", voter.Name, ControllerPort+portShift))
		}
	}
	text := fmt.Sprintf(memberProperties,
		strings.Join(roles, ","), m.ID, strings.Join(bootstrap, ","), strings.Join(listeners, ","), dirs)
	text += strings.Join(slices.Concat(c.Layout.Fsyncs.Settings(), c.Layout.Settings, settings), "\n")
	entries, _ := config.ParseProperties("server.properties", []byte(text))
	m.Config, err = config.New(entries)
	return err
}

// Move switches a stopped member to its other set of ports, which simulates an address change.
func (c *Cluster) Move(m *Member) error {
	m.PortOffset = portShift - m.PortOffset
	return c.Configure(m)
}

// Clone copies a member's disk to a new machine. The clone is stopped, and is not one of Members.
func (c *Cluster) Clone(m *Member, settings ...string) (*Member, error) {
	c.Count("disk cloned")
	name := fmt.Sprintf("%s-%d", m.Name, c.Counted("disk cloned"))
	clone := &Member{ID: m.ID, Broker: m.Broker, Controller: m.Controller, Name: name}
	clone.Machine = c.NewNode(clone.Name)
	clone.Machine.Kill()
	m.Machine.Disk().Copy(clone.Machine)
	return clone, c.Configure(clone, settings...)
}

// Kill ends a member's process as kill -9 does.
func (c *Cluster) Kill(m *Member) {
	m.Running = false
	m.Machine.Kill()
}

// ActiveController is the running member whose controller is active, or nil.
func (c *Cluster) ActiveController() *Member {
	for _, m := range c.Controllers() {
		if m.Node != nil && m.Machine.Alive() && m.Node.Controller().Active() {
			return m
		}
	}
	return nil
}
