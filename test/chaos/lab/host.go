package lab

import (
	"fmt"
)

const (
	device  = "switch"
	network = "10.99.0."
	// nowhere is a neighbour that does not exist.
	nowhere = "02:00:00:00:00:01"
)

// Host is a machine with an address of its own. Here is the one that the test runs on.
type Host struct {
	IP      string
	name    string
	options string // of ip: which namespace is meant
	device  string
}

// Here is where the test itself runs.
var Here = &Host{IP: network + "254", device: device}

var hosts int

// NewHost connects another machine.
func NewHost() (*Host, error) {
	hosts++
	name := fmt.Sprintf("host%d", hosts)
	h := &Host{IP: fmt.Sprintf("%s%d", network, hosts), name: name, options: "-n " + name, device: "eth0"}
	return h, run(
		"ip netns add "+name,
		"ip link add "+name+" type veth peer name eth0 netns "+name,
		"ip link set "+name+" master "+device+" up",
		"ip -n "+name+" link set lo up",
		"ip -n "+name+" addr add "+h.IP+"/24 dev eth0",
		"ip -n "+name+" link set eth0 up",
	)
}

// Run is the command that runs another one on the host, and becomes it.
func (h *Host) Run() []string { return []string{"nsenter", "--net=/run/netns/" + h.name} }

// Cut loses whatever the host sends to another one. Connections go silent, and new ones time out.
func (h *Host) Cut(to *Host) error {
	return run(fmt.Sprintf("ip %s neigh replace %s lladdr %s nud permanent dev %s", h.options, to.IP, nowhere, h.device))
}

// Mend ends Cut.
func (h *Host) Mend(to *Host) error {
	return run(fmt.Sprintf("ip %s neigh del %s dev %s", h.options, to.IP, h.device))
}
