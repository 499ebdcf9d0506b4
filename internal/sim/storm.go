package sim

import (
	"slices"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Storm injects random faults into a cluster. Each seed disables most kinds of fault and makes a
// few frequent.
type Storm struct {
	c *Cluster
	// weights holds the relative probability of each kind of fault.
	weights     [stormKinds]int
	total       int
	lastUnclean *Member // the last broker to be killed or lose power; its replicas may be out of sync
	lossy       bool    // lastUnclean lost power, and may have lost unsynced records
	// The topic whose partitions are reassigned.
	topic      string
	partitions int
	stale      stale
}

// The kinds of fault. Each one heals after a few seconds.
const (
	killMember     = iota // kill -9
	shutdownMember        // clean shutdown
	cutPower              // of one broker at a time; unsynced data may be lost
	freeze                // for less or more than the broker session timeout
	cutLink               // in one direction or both
	isolate               // cut all links of one member
	degradeNetwork        // delayed and lost frames, and connection resets
	failDisk              // a broker's second disk fails until the broker restarts
	reassign              // start or cancel a partition reassignment
	stormKinds
)

// stormNames are the counter names of the kinds of fault.
var stormNames = [stormKinds]string{
	"storm kill", "storm stop", "storm power cut", "storm freeze", "storm cut link", "storm isolate",
	"storm bad network", "storm failed disk", "storm reassignment",
}

// NewStorm draws the mix of faults. The storm may reassign the given topic's partitions.
func NewStorm(c *Cluster, topic string, partitions int) *Storm {
	s := &Storm{c: c, topic: topic, partitions: partitions, stale: stale{c: c}}
	for i := range s.weights {
		if c.Crashes.Chance(0.4) {
			s.weights[i] = 1 + c.Crashes.IntN(5)
			s.total += s.weights[i]
		}
	}
	if s.total == 0 {
		s.weights[killMember], s.total = 1, 1
	}
	return s
}

// Step injects one fault and then runs the cluster for up to four seconds.
func (s *Storm) Step() {
	n := s.c.Crashes.IntN(s.total)
	for kind, w := range s.weights {
		n -= w
		if n < 0 {
			s.c.Count(stormNames[kind])
			s.inject(kind)
			break
		}
	}
	s.c.RunFor(s.c.Crashes.Between(0, 4*time.Second))
	s.stale.send()
}

func (s *Storm) inject(kind int) {
	c := s.c
	m := c.Members[c.Crashes.IntN(len(c.Members))]
	switch kind {
	case killMember:
		if s.canStopUncleanly(m, false) {
			s.stopAndRestart(m, m.machine.Kill)
		}
	case shutdownMember:
		s.shutdownAndRestart(m)
	case cutPower:
		if s.canStopUncleanly(m, true) {
			s.stopAndRestart(m, m.machine.Crash)
		}
	case freeze:
		machine := m.machine
		machine.Freeze()
		c.After(c.Crashes.Between(0, 8*time.Second), "thaw", machine.Thaw)
	case cutLink:
		other := c.Members[c.Crashes.IntN(len(c.Members))]
		if other == m {
			return
		}
		c.Cut(m.name, other.name)
		if c.Crashes.Chance(0.5) {
			c.Cut(other.name, m.name)
		}
		c.After(c.Crashes.Between(0, 8*time.Second), "heal", func() { c.Heal(m.name, other.name); c.Heal(other.name, m.name) })
	case isolate:
		for _, other := range c.Members {
			if other != m {
				c.Cut(m.name, other.name)
				c.Cut(other.name, m.name)
			}
		}
		c.After(c.Crashes.Between(0, 8*time.Second), "heal all", c.HealAll)
	case degradeNetwork:
		c.SetNetworkFaults(badNetwork())
		c.After(c.Crashes.Between(0, 8*time.Second), "good network", func() { c.SetNetworkFaults(goodNetwork()) })
	case failDisk:
		if machine := m.machine; m.Broker && m.running && s.canStopUncleanly(m, false) {
			m.diskFailed = true
			c.After(c.Crashes.Between(0, 6*time.Second), "repair disk", func() {
				if m.machine == machine {
					s.stopAndRestart(m, machine.Kill)
				}
			})
		}
	case reassign:
		c.client.Do("reassign", s.reassign)
	}
}

// reassign moves a partition to two or more random brokers, which satisfies min.insync.replicas, or
// cancels its reassignment.
func (s *Storm) reassign() {
	c := s.c
	req := protocol.NewAlterPartitionReassignmentsRequest()
	p := protocol.AlterPartitionReassignmentsRequestReassignablePartition{PartitionIndex: int32(c.Crashes.IntN(s.partitions))}
	if c.Crashes.Chance(0.8) {
		brokers := c.Brokers()
		for n := 2 + c.Crashes.IntN(len(brokers)-1); len(p.Replicas) < n; {
			if id := brokers[c.Crashes.IntN(len(brokers))].ID; !slices.Contains(p.Replicas, id) {
				p.Replicas = append(p.Replicas, id)
			}
		}
	}
	req.Topics = []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
		Name: s.topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{p},
	}}
	c.send("reassign", c.broker(-1), req, 1, func(resp protocol.Response, err error) {
		r, ok := resp.(*protocol.AlterPartitionReassignmentsResponse)
		if ok && err == nil && r.ErrorCode == kerr.None && r.Responses[0].Partitions[0].ErrorCode == kerr.None {
			c.Count("reassignment accepted")
		}
	})
}

// shutdownAndRestart shuts a member down cleanly and restarts it a few seconds later.
func (s *Storm) shutdownAndRestart(m *Member) {
	if !m.machine.Alive() || !m.running {
		return
	}
	m.running = false
	machine := m.machine
	machine.Do("stop", func() {
		m.node.Shutdown(func() { s.c.After(0, "stopped", func() { s.stopAndRestart(m, machine.Crash) }) })
	})
}

// stopAndRestart calls terminate and restarts the member a few seconds later.
func (s *Storm) stopAndRestart(m *Member, terminate func()) {
	if !m.machine.Alive() {
		return
	}
	m.running = false
	terminate()
	dead := m.machine
	s.c.After(s.c.Crashes.Between(0, 6*time.Second), "restart", func() {
		if m.machine == dead {
			s.c.Restart(m)
		}
	})
}

// canStopUncleanly reports whether an unclean stop of m stays within the guarantee of acks=all, and
// records the stop if so. With min.insync.replicas=2 of three replicas, the guarantee holds unless
// one broker loses unsynced data while another has not yet recovered from an unclean stop. The
// controller treats every unclean stop as possibly lossy (KIP-966). Controllers are always safe to
// stop, because they fsync before they acknowledge.
func (s *Storm) canStopUncleanly(m *Member, lossy bool) bool {
	if !m.Broker {
		return true
	}
	recovered := s.lastUnclean == nil || s.lastUnclean.running && s.c.allInSync()
	if !recovered && (lossy || s.lossy) {
		return false
	}
	s.lastUnclean, s.lossy = m, lossy
	return true
}

// allInSync reports whether every running broker sees all partitions with a leader, a full ISR and
// no reassignment.
func (c *Cluster) allInSync() bool {
	for _, m := range c.Members {
		if !m.Broker || !m.running || m.node.Broker() == nil {
			continue
		}
		for t := range m.node.Broker().Image().Topics.All() {
			for _, p := range t.Partitions {
				if len(p.ISR) != len(p.Replicas) || p.Leader < 0 || len(p.AddingReplicas)+len(p.RemovingReplicas) > 0 {
					return false
				}
			}
		}
	}
	return true
}

// HealAll ends all faults, and restarts the members that are down.
func (s *Storm) HealAll() {
	c := s.c
	c.SetNetworkFaults(goodNetwork())
	c.RunFor(9 * time.Second) // lets every pending fault expire
	c.HealAll()
	for _, m := range c.Members {
		m.machine.Thaw()
		if !m.machine.Alive() || m.err != nil || m.diskFailed {
			m.machine.Kill()
			c.Restart(m)
		}
	}
}

func goodNetwork() envsim.NetworkFaults { return envsim.NetworkFaults{} }

func badNetwork() envsim.NetworkFaults {
	return envsim.NetworkFaults{Late: 0.05, LateBy: 500 * time.Millisecond, Lose: 0.02, Reset: 0.01, DialFail: 0.1}
}
