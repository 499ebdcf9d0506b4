package report

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// The broker checks its health every checkInterval, and every reportInterval while it reports.
	checkInterval, reportInterval = time.Second, 500 * time.Millisecond
	// noticeable is the delay of an append, a fetch or a heartbeat from which it is reported.
	noticeable = time.Second
	// unreachableAfter is how overdue a heartbeat must be for the operator to be told. A failover of
	// the controller takes less.
	unreachableAfter = 5 * time.Second
	// maxHandOvers bounds the hand-overs in a report.
	maxHandOvers = 2000
)

// HandOver asks the controller to let another member of the ISR lead a partition, until
// CancelHandOver. This broker stays in the ISR, and still leads if no other replica has every
// record that it has acknowledged.
func (r *Reporter) HandOver(topicID uuid.UUID, partition int32) {
	r.queue.Post("hand over", func() {
		r.handOvers[protocol.PartitionID{TopicID: topicID, Partition: partition}] = true
		if !r.troubled {
			r.checkHealth()
		}
	})
}

// CancelHandOver ends a HandOver. The leadership returns with the next preferred leader election.
func (r *Reporter) CancelHandOver(topicID uuid.UUID, partition int32) {
	r.queue.Post("cancel hand-over", func() { delete(r.handOvers, protocol.PartitionID{TopicID: topicID, Partition: partition}) })
}

// hasOtherNodes reports whether the cluster is more than this process. A lone node needs no checks.
func hasOtherNodes(img *image.Image, self int32, voters *raft.VoterSet) bool {
	for b := range img.Cluster.Brokers() {
		if b.ID != self {
			return true
		}
	}
	return len(voters.Except(self)) > 0
}

// checkHealth sends a report to every voter if something is wrong, and schedules the next check. The
// broker cannot rely on its idea of the active controller, because its metadata may be on a hung disk.
func (r *Reporter) checkHealth() {
	if r.closed {
		return
	}
	if r.healthTimer != nil {
		r.healthTimer.Stop()
	}
	health, hasSymptoms := r.health()
	health.Released = r.released()
	isDemoted := r.showDemotion() // a demoted broker reports until it hears that the verdict has ended
	r.troubled = hasSymptoms || isDemoted || r.suspect.Load() || len(health.Released.Leaderships) > 0 || r.sentHandOvers
	r.sentHandOvers = len(health.HandOvers) > 0
	if !r.troubled {
		r.closePeersIfIdle()
		if r.ReportHealth {
			r.healthTimer = r.queue.After(checkInterval, "check health", r.checkHealth)
		}
		return
	}
	r.healthTimer = r.queue.After(reportInterval, "check health", r.checkHealth)
	for _, id := range r.Quorum.Voters().IDs() {
		p := r.peer(id)
		if p.inFlight > 0 || p.isPaused(r.Env.Monotonic()) {
			continue
		}
		r.send(p, &protocol.ReportRequest{BrokerEpoch: r.BrokerEpoch(), Health: health}, func(resp *protocol.ReportResponse) {
			p.demoted = ""
			if resp == nil {
				return
			}
			p.demoted = resp.Demoted
			if r.release(resp.Wanted) {
				r.checkHealth()
			}
		})
	}
}

// health returns the current report, and whether it is worth sending.
func (r *Reporter) health() (h protocol.BrokerHealth, hasSymptoms bool) {
	img := r.Replicas.Image()
	maps.DeleteFunc(r.handOvers, func(id protocol.PartitionID, _ bool) bool {
		p := img.Topics.ByID(id.TopicID).Partition(id.Partition)
		return p == nil || !p.HasReplica(r.NodeID)
	})
	h.HandOvers = slices.SortedFunc(maps.Keys(r.handOvers), comparePartitions)
	if r.ReportHealth {
		// Followers are listed too, so that a leadership never moves from one full disk to another. The
		// order is fixed, so that the same partitions are cut off each time.
		onFullDisks := slices.DeleteFunc(r.OnFullDisks(), func(id protocol.PartitionID) bool { return r.handOvers[id] })
		slices.SortFunc(onFullDisks, comparePartitions)
		h.HandOvers = append(h.HandOvers, onFullDisks...)
	}
	h.HandOvers = h.HandOvers[:min(len(h.HandOvers), maxHandOvers)]
	if !r.ReportHealth {
		return h, len(h.HandOvers) > 0
	}

	disk, overdue := r.Stall(), r.HeartbeatOverdue()
	h.Stall, h.WorstStall, h.SlowDisk = disk.Current, disk.Worst, disk.Slow
	h.SlowCheckpoint = r.SlowCheckpoint()
	h.SilentLeaders = r.SilentLeaders(noticeable)
	r.showUnreachable(overdue)
	// With one voter, there is no standby that could help.
	needsStandby := overdue >= noticeable && r.Quorum.Voters().Len() > 1
	if needsStandby {
		for _, id := range r.Quorum.Voters().IDs() {
			if since := r.peer(id).unansweredSince; since != 0 && r.Env.Monotonic()-since >= noticeable {
				h.SilentControllers = append(h.SilentControllers, id)
			}
		}
	}
	hasSlowDisk := h.SlowDisk || h.SlowCheckpoint > 0 || max(h.Stall, h.WorstStall) >= noticeable
	return h, needsStandby || hasSlowDisk || len(h.SilentLeaders)+len(h.HandOvers) > 0
}

// showDemotion keeps the broker's own condition, and reports whether a controller says that the broker
// is demoted.
func (r *Reporter) showDemotion() bool {
	for _, id := range r.Quorum.Voters().IDs() {
		if reason := r.peer(id).demoted; reason != "" && !r.peer(id).isPaused(r.Env.Monotonic()) {
			if r.Conditions.Raise(condition.BrokerDemoted, condition.Subject{}, reason) {
				r.Env.Logger().Warn("The controller has demoted this broker; check its disks and its network", "reason", reason)
			}
			return true
		}
	}
	if r.Conditions.Clear(condition.BrokerDemoted, condition.Subject{}) {
		r.Env.Logger().Info("This broker is no longer demoted")
	}
	return false
}

// showUnreachable keeps the condition for failing heartbeats, which package lifecycle logs.
func (r *Reporter) showUnreachable(overdue time.Duration) {
	if overdue < unreachableAfter {
		r.Conditions.Clear(condition.ControllerUnreachable, condition.Subject{})
		return
	}
	r.Conditions.Raise(condition.ControllerUnreachable, condition.Subject{},
		fmt.Sprintf("the response to a heartbeat is %s overdue", overdue.Round(time.Second)))
}
