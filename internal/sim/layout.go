package sim

import (
	"fmt"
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
}

const (
	brokerPort, controllerPort = 9092, 9093
	// portShift separates a member's two sets of ports.
	portShift = 100
)

// members lists the nodes, controllers first.
func (l Layout) members() (all []*Member) {
	for i := range l.Controllers {
		if id := int32(firstController + i); !l.Combined {
			all = append(all, &Member{ID: id, Controller: true, name: fmt.Sprintf("c%d", id)})
		}
	}
	for i := range l.Brokers {
		all = append(all, &Member{
			ID: int32(i + 1), Broker: true, Controller: l.Combined && i < l.Controllers, name: fmt.Sprintf("b%d", i+1),
		})
	}
	return all
}

// Controllers returns the members that have the controller role.
func (c *Cluster) Controllers() []*Member { return c.Members[:c.layout.Controllers] }

func (m *Member) controllerAddr() string {
	return fmt.Sprintf("%s:%d", m.name, controllerPort+m.portOffset)
}

// configure builds a member's configuration for its next start.
func (c *Cluster) configure(m *Member, settings ...string) (err error) {
	var roles, listeners, bootstrap []string
	dirs := firstDir
	m.addr = m.controllerAddr()
	if m.Broker {
		m.addr = fmt.Sprintf("%s:%d", m.name, brokerPort+m.portOffset)
		roles, listeners, dirs = []string{"broker"}, []string{"PLAINTEXT://" + m.addr}, firstDir+","+secondDir
	}
	if m.Controller {
		roles, listeners = append(roles, "controller"), append(listeners, "CONTROLLER://"+m.controllerAddr())
	}
	for _, voter := range c.Controllers() {
		bootstrap = append(bootstrap, fmt.Sprintf("%s:%d", voter.name, controllerPort))
		if c.layout.Movable {
			bootstrap = append(bootstrap, fmt.Sprintf("%s:%d", voter.name, controllerPort+portShift))
		}
	}
	text := fmt.Sprintf(memberProperties,
		strings.Join(roles, ","), m.ID, strings.Join(bootstrap, ","), strings.Join(listeners, ","), dirs)
	text += strings.Join(c.layout.Settings, "\n") + "\n" + strings.Join(settings, "\n")
	entries, _ := config.ParseProperties("server.properties", []byte(text))
	m.cfg, err = config.New(entries)
	return err
}

// Move switches a stopped member to its other set of ports, which simulates an address change.
func (c *Cluster) Move(m *Member) error {
	m.portOffset = portShift - m.portOffset
	return c.configure(m)
}

// Clone copies a member's disk to a new machine. The clone is stopped, and is not one of Members.
func (c *Cluster) Clone(m *Member, settings ...string) (*Member, error) {
	c.Count("disk cloned")
	name := fmt.Sprintf("%s-%d", m.name, c.Counted("disk cloned"))
	clone := &Member{ID: m.ID, Broker: m.Broker, Controller: m.Controller, name: name}
	clone.machine = c.NewNode(clone.name)
	clone.machine.Kill()
	m.machine.Disk().Copy(clone.machine)
	return clone, c.configure(clone, settings...)
}

// Kill ends a member's process as kill -9 does.
func (c *Cluster) Kill(m *Member) {
	m.running = false
	m.machine.Kill()
}

// activeController is the running member whose controller is active, or nil.
func (c *Cluster) activeController() *Member {
	for _, m := range c.Controllers() {
		if m.node != nil && m.machine.Alive() && m.node.Controller().Active() {
			return m
		}
	}
	return nil
}
