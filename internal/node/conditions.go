package node

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/broker/replaced"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage/stall"
)

// Conditions returns the list of what is wrong on this node.
func (n *Node) Conditions() *condition.Set { return n.conditions }

// Identity says who this node is, and which quorum it follows. It waits for nothing.
func (n *Node) Identity() *condition.Identity {
	leader := n.quorum.LeaderAndEpoch()
	self := &condition.Identity{NodeID: n.cfg.NodeID, ClusterID: n.ensemble.ClusterID, Leader: leader.LeaderID, Epoch: leader.Epoch, Voters: map[int32]string{}}
	self.Release, self.MetadataOnlyDir = n.version, n.metadataOnlyDir()
	for _, v := range n.quorum.Voters().All() {
		if len(v.Endpoints) > 0 {
			self.Voters[v.Key.ID] = v.Endpoints[0].Address()
		}
	}
	for _, address := range n.cfg.QuorumBootstrapServer {
		self.Controllers = append(self.Controllers, address.String())
	}
	return self
}

// DiskStalled reports whether an append has been stuck for long enough that other calls on logs and
// partitions may hang too. It takes no lock.
func (n *Node) DiskStalled() bool { return n.logs.Stalls.Reading().Current >= stall.Noticeable }

// metadataStalls returns the meter for the metadata log of a node that is only a controller, or nil. A broker is judged by the
// disks of its partitions, and no disk hangs in the simulator.
func (n *Node) metadataStalls() *stall.Meter {
	if n.cfg.HasRole(config.RoleBroker) || n.sleeper == nil {
		return nil
	}
	return n.logs.Stalls.NewMeter(n.metadataOnlyDir())
}

// watchDisks raises and clears the condition of a stalled disk.
func (n *Node) watchDisks() {
	n.logs.Stalls.OnReadBacklog(n.onReadBacklog)
	var stalled condition.Subject // the zero value while no directory is stalled
	n.logs.Stalls.OnChange(func(r stall.Reading) {
		detail := stallDetail(r)
		recovered := detail == "" && r.Current == 0
		if stalled.Directory != "" && (recovered || detail != "" && r.Directory != stalled.Directory) {
			n.conditions.Clear(condition.DiskStalled, stalled)
			if recovered {
				n.env.Logger().Info("Log directory responds again", "dir", stalled.Directory)
			}
			stalled.Directory = ""
		}
		if detail == "" {
			return
		}
		stalled.Directory = r.Directory
		if n.conditions.Raise(condition.DiskStalled, stalled, detail) {
			n.env.Logger().Warn("Log directory is stalled; check the disk and its file system", "dir", r.Directory, "reason", detail)
		}
	})
}

// onReadBacklog raises and clears the condition of a log directory that takes no more reads from consumers.
func (n *Node) onReadBacklog(dir string, isFull bool) {
	subject := condition.Subject{Directory: dir}
	if !isFull {
		wasActive := n.conditions.Clear(condition.ReadsWaiting, subject)
		if wasActive {
			n.env.Logger().Info("Log directory serves all consumers again", "dir", dir)
		}
		return
	}
	isNew := n.conditions.Raise(condition.ReadsWaiting, subject, fmt.Sprintf("the limit of %d waiting reads is reached", stall.MaxReads))
	if isNew {
		n.env.Logger().Warn("Too many reads wait for a log directory, so further consumers get only its cached records; check the disk",
			"dir", dir, "limit", stall.MaxReads)
	}
}

// stallDetail describes a hung or very slow disk, and returns "" for any other.
func stallDetail(r stall.Reading) string {
	switch {
	case r.Current >= stall.Hung:
		return fmt.Sprintf("an append has hung for %v", r.Current.Truncate(time.Second))
	case r.Slow:
		return fmt.Sprintf("appends have been slow for most of the last 20s, taking up to %v", r.Worst)
	}
	return ""
}

// unfitToServe returns why a broker that is otherwise ready should get no new clients, or nil.
func (n *brokerRole) unfitToServe() error {
	if r := n.logs.Stalls.Reading(); r.Current >= stall.Hung {
		return fmt.Errorf("log directory %s is stalled: %s", r.Directory, stallDetail(r))
	}
	if active, _ := n.conditions.Count(condition.BrokerReplaced); active > 0 {
		return fmt.Errorf("the broker's metadata is outdated at offset %d, so it has stopped serving some partitions",
			n.broker.Image().Provenance.Offset)
	}
	return nil
}

// newLeadershipWatch returns nil if ottla.leadership.check.enable is off.
func (n *brokerRole) newLeadershipWatch() *replaced.Watch {
	if !n.cfg.Bool("ottla.leadership.check.enable") {
		return nil
	}
	return replaced.New(replaced.Options{
		Env: n.env, Config: n.cfg, Dialer: n.brokerDialer(), Conditions: n.conditions,
		HeartbeatSilence: n.broker.Lifecycle().HeartbeatSilence, DiskStalled: n.DiskStalled, Refuse: n.server.Refuse,
	})
}
