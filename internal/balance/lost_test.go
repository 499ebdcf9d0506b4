package balance

import (
	"slices"
	"testing"
)

// loseDirectory marks every second replica of broker 1 as lost.
func loseDirectory(c *Cluster) (lost int) {
	n := 0
	for _, p := range c.Topics[0].Partitions {
		if i := find(p.Replicas, 1); i >= 0 {
			if n++; n%2 == 0 {
				p.Replicas[i] = Replica{Broker: 1, Dir: UnknownDir, OutOfSync: true, Lost: true}
				lost++
			}
		}
	}
	return lost
}

// withFailedDirectory has four brokers of two directories each. Broker 1 has lost one, and leads nothing.
func withFailedDirectory(replicas [][]int32) (c *Cluster, lost int) {
	c = &Cluster{Brokers: newBrokers(200*gb, "", "", "", "")}
	c.Brokers[0].Dirs = []Dir{{Path: "/a", Capacity: 100 * gb}, {Path: "/b", Offline: true}}
	c.addTopic(replicas, sized(gb))
	for _, p := range c.Topics[0].Partitions {
		for i := range p.Replicas {
			p.Replicas[i].Dir = 0
		}
	}
	return c, loseDirectory(c)
}

func TestLostReplicasAreReplacedAndHealthyOnesStay(t *testing.T) {
	c, lost := withFailedDirectory(slices.Concat(on(4, 2, 1), on(4, 3, 1), on(4, 4, 1), on(4, 2, 3), on(4, 3, 4), on(4, 4, 2)))
	plan, restored := Plan(c, Defaults()), 0
	for _, m := range plan.Moves {
		for _, r := range m.Removed() {
			if r.Lost && m.Reason == ReasonRestore {
				restored++
			} else if r.Broker == 1 {
				t.Errorf("partition %d leaves the good directory to %s", m.Partition, m.Reason)
			}
		}
	}
	if restored != lost || len(plan.Unrestored) > 0 {
		t.Errorf("%d of %d replicas are replaced, and %v are not", restored, lost, plan.Unrestored)
	}
}

func TestLostReplicasWithoutAnotherBrokerAreReported(t *testing.T) {
	c, lost := withFailedDirectory(on(8, 2, 3, 4, 1))
	plan := Plan(c, Defaults())
	if len(plan.Unrestored) != lost || plan.Unrestored[0].Cause != TooFewBrokers || len(plan.Blocked) > 0 || plan.Bytes() > 0 {
		t.Errorf("unrestored: %v, blocked: %v, %d bytes are copied", plan.Unrestored, plan.Blocked, plan.Bytes())
	}
}

func TestALostReplicaDoesNotHoldUpADrain(t *testing.T) {
	c, lost := withFailedDirectory(on(4, 2, 3, 1))
	c.Brokers[2].Drain = true
	plan := Plan(c, Defaults())
	if len(plan.Unrestored) != lost || len(plan.Blocked) > 0 || plan.After[2].Replicas > 0 {
		t.Errorf("unrestored: %v, blocked: %v, loads: %v", plan.Unrestored, plan.Blocked, plan.After)
	}
}

// withLostReplicas returns a copy in which the replicas in the offline directories of running brokers are
// lost, and false if there is none.
func (c *Cluster) withLostReplicas() (lossy *Cluster, found bool) {
	lossy = c.clone()
	for _, t := range lossy.Topics {
		for _, p := range t.Partitions {
			for i, r := range p.Replicas {
				if b := c.broker(r.Broker); b.Health != Down && len(b.Dirs) > 1 && c.dir(r).Offline {
					p.Replicas[i].Lost, p.Replicas[i].Dir, found = true, UnknownDir, true
				}
			}
		}
	}
	return lossy, found
}
