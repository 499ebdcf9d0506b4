package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/ottla-io/ottla/internal/config"
)

// DiskReserve is the ottla.log.disk.reserve.bytes of development nodes, 8 MiB. They share a disk with
// other programs, which may have left less than the default of 1% free.
const DiskReserve = "8388608"

// firstController is the id of the first controller; brokers are 1 and so on.
const firstController = 101

// propertiesFile is the name of a node's configuration, in its folder.
const propertiesFile = "server.properties"

// TestSettings returns the settings of a cluster that serves a test. Its internal topics are small,
// so that the first group or transaction starts quickly.
func TestSettings() []Setting {
	return []Setting{{"offsets.topic.num.partitions", "5"}, {"transaction.state.log.num.partitions", "5"}}
}

// asEntries reads settings as if they stood in a node's file.
func asEntries(settings []Setting) (all []config.Entry, _ error) {
	for _, s := range settings {
		entries, problems := config.ParseProperties("override", []byte(s.Key+"="+escapeNonASCII(s.Value)))
		if len(problems) > 0 {
			return nil, errors.Join(problems...)
		}
		all = append(all, entries...)
	}
	return all, nil
}

// plan is what the nodes are told of one another.
type plan struct {
	o         Options
	bootstrap string // controllers, host:port,...
	security  []Setting
	scram     []string // the credentials to format with
}

// properties is the configuration of a node. The cluster lives on one machine: nobody there is slow because of a network, so elections
// begin after a tenth of Kafka's time, and groups do not wait for more members.
func (p *plan) properties(n *Node) string {
	var b strings.Builder
	set := func(key string, value any) { fmt.Fprintf(&b, "%s=%v\n", key, value) }
	var listeners []string
	protocol := p.o.Security.protocol()
	if n.Broker {
		listeners = append(listeners, protocol+"://"+n.Addr)
	}
	if n.Controller {
		listeners = append(listeners, "CONTROLLER://"+n.ControllerAddr)
	}
	set("process.roles", strings.Join(n.roles(), ","))
	set("node.id", n.ID)
	set("controller.quorum.bootstrap.servers", p.bootstrap)
	protocols := protocol + ":" + protocol + ",CONTROLLER:" + protocol
	if n.RemoteAddr != "" {
		set("advertised.listeners", strings.Join(listeners, ",")+","+remoteListener+"://"+n.RemoteAddr)
		listeners = append(listeners, remoteListener+"://"+n.remoteBindAddr)
		protocols += "," + remoteListener + ":" + protocol
	}
	set("listeners", strings.Join(listeners, ","))
	set("controller.listener.names", "CONTROLLER")
	set("listener.security.protocol.map", protocols)
	set("log.dirs", config.EscapeProperty(n.Dir)+"/data")
	set("controller.quorum.election.timeout.ms", 100)
	set("controller.quorum.election.backoff.max.ms", 100)
	set("group.initial.rebalance.delay.ms", 0)
	set("ottla.unclean.recovery.timeout.ms", 3000) // a test that kills all brokers may start only one again
	set("ottla.log.disk.reserve.bytes", DiskReserve)
	factor := min(3, p.o.Brokers)
	set("default.replication.factor", factor)
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		set(topic+".replication.factor", factor)
	}
	set("transaction.state.log.min.isr", min(2, factor))
	set("share.coordinator.state.topic.min.isr", min(2, factor))
	for _, s := range slices.Concat(p.security, p.o.Settings) {
		set(s.Key, escapeNonASCII(s.Value))
	}
	return b.String()
}

func (n *Node) roles() (roles []string) {
	if n.Broker {
		roles = append(roles, "broker")
	}
	if n.Controller {
		roles = append(roles, "controller")
	}
	return roles
}

// escapeNonASCII keeps text intact in a properties file, which is read as ISO 8859-1.
func escapeNonASCII(text string) string {
	var escaped []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit > unicode.MaxASCII {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		} else {
			escaped = append(escaped, byte(unit))
		}
	}
	return string(escaped)
}
