package balancer

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// plan holds the moves that have not started yet. Only the active controller's memory has it.
type plan struct {
	moves     []balance.Move
	situation string
	// img is the image that was planned on. It tells a topic from a later one of the same name.
	img    *image.Image
	madeAt time.Duration
	// blocked says what the plan should cure and cannot, or is empty.
	blocked string
}

// makePlan plans the urgent moves, or the others if there are none. It takes seconds in a large
// cluster, so it runs in a background job.
func (v *view) makePlan() *plan {
	goals, _ := v.goals()
	cluster := &balance.Cluster{Brokers: v.adjustedBrokers(v.whileFreeing), Topics: v.topics()}
	options := balance.Options{
		Goals: goals & balance.GoalSpace, Tolerance: v.settings.Tolerance, MinBytes: v.settings.ToleranceBytes,
		MaxFill: v.settings.MaxFill, FewerRacks: true, // a replica in the wrong rack is better than none
	}
	urgent := balance.Plan(cluster, options)
	p := &plan{moves: urgent.Moves, situation: v.situation(), img: v.img, blocked: v.describeBlocked(cluster, urgent, goals)}
	if options.Goals = goals &^ balance.GoalSpace; len(p.moves) == 0 && options.Goals != 0 {
		options.MaxFill, cluster.Brokers = v.comfortableFill(), v.adjustedBrokers(v.sharingRoom)
		p.moves = balance.Plan(cluster, options).Moves
	}
	if !v.settings.ElectsPreferred {
		p.moves = slices.DeleteFunc(p.moves, func(m balance.Move) bool { return m.Reason == balance.ReasonElection })
	}
	return p
}

// comfortableFill is the fraction to which the planner relieves a full disk. Evening out fills no
// disk further, or it would bring back what the relief has moved away.
func (v *view) comfortableFill() float64 {
	return v.settings.MaxFill * (1 - min(v.settings.Tolerance, 0.1)/2)
}

// adjustedBrokers returns a copy of the brokers, with the used bytes that a function returns.
func (v *view) adjustedBrokers(used func(*balance.Broker, balance.Dir) int64) []balance.Broker {
	brokers := slices.Clone(v.brokers)
	for i := range brokers {
		brokers[i].Dirs = slices.Clone(brokers[i].Dirs)
		for j, dir := range v.brokers[i].Dirs {
			brokers[i].Dirs[j].Used = used(&v.brokers[i], dir)
		}
	}
	return brokers
}

// whileFreeing takes a disk to be just at its limit until the replicas that it has given up are
// deleted. Before that, nobody knows whether it needs more relief.
func (v *view) whileFreeing(b *balance.Broker, dir balance.Dir) int64 {
	if v.isFreeing(b.ID) {
		return min(dir.Used, v.limit(dir))
	}
	return dir.Used
}

// sharingRoom divides the room on a well-filled volume among the broker's directories that seem to
// be on it. Otherwise each would take all of that room.
func (v *view) sharingRoom(b *balance.Broker, dir balance.Dir) int64 {
	limit := int64(v.comfortableFill() * float64(dir.Capacity))
	if dir.Used <= limit/2 || dir.Used >= limit {
		return dir.Used
	}
	var sharing int64
	for _, other := range b.Dirs {
		if other.Capacity == dir.Capacity && max(other.Used-dir.Used, dir.Used-other.Used) <= dir.Capacity/100 {
			sharing++
		}
	}
	return limit - (limit-dir.Used)/sharing
}

// describeBlocked names no partition, because a condition about the cluster is shown without topic ACLs.
func (v *view) describeBlocked(cluster *balance.Cluster, urgent *balance.Result, goals balance.Goals) string {
	blocked := slices.DeleteFunc(urgent.Blocked, func(b balance.Blocked) bool { return b.Cause == balance.Pinned })
	if len(blocked) > 0 {
		return fmt.Sprintf("%d partitions with a replica on brokers %v cannot be restored: %s",
			len(blocked), logattr.List(v.down), blocked[0].Cause)
	}
	if goals&balance.GoalSpace == 0 || len(v.ledger.Moves) > 0 || len(urgent.Moves) > 0 {
		return ""
	}
	var full, unusable []int32
	for _, b := range cluster.Brokers {
		hasRoom := slices.ContainsFunc(b.Dirs, func(dir balance.Dir) bool {
			return dir.Cordoned || float64(dir.Used) <= v.comfortableFill()*float64(dir.Capacity)
		})
		isEmpty := slices.ContainsFunc(urgent.Before, func(l balance.Load) bool { return l.Broker == b.ID && l.Replicas == 0 })
		if slices.ContainsFunc(b.Dirs, func(dir balance.Dir) bool { return dir.Used > v.limit(dir) }) {
			full = append(full, b.ID)
		} else if isEmpty && len(b.Dirs) > 0 && !hasRoom && !v.isFreeing(b.ID) && len(cluster.Topics) > 0 {
			unusable = append(unusable, b.ID)
		}
	}
	switch {
	case len(full) > 0:
		return fmt.Sprintf("a disk of brokers %v is above ottla.balancer.max.disk.percent, and no move can relieve it", logattr.List(full))
	case len(unusable) > 0:
		return fmt.Sprintf("brokers %v stay empty, because their disks are too close to ottla.balancer.max.disk.percent",
			logattr.List(unusable))
	}
	return ""
}

// topics converts the image's topics into the planner's.
func (v *view) topics() []balance.Topic {
	sizes := map[protocol.PartitionID]int64{} // the largest replica, because others may be catching up
	for _, r := range v.reports {
		for _, dir := range r.Dirs {
			for _, log := range dir.Logs {
				sizes[log.PartitionID] = max(sizes[log.PartitionID], log.Size)
			}
		}
	}
	running := map[protocol.PartitionID]*ledger.Move{}
	for i := range v.ledger.Moves {
		running[v.ledger.Moves[i].ID()] = &v.ledger.Moves[i]
	}
	topics := make([]balance.Topic, 0, v.img.Topics.Len())
	for t := range v.img.Topics.All() {
		topic := balance.Topic{Name: t.Name, Partitions: make([]balance.Partition, len(t.Partitions))}
		for i, p := range t.Partitions {
			id := protocol.PartitionID{TopicID: t.ID, Partition: int32(i)}
			size, isKnown := sizes[id]
			if !isKnown {
				size = balance.UnknownSize
			}
			topic.Partitions[i] = balance.Partition{
				Index: id.Partition, Leader: p.Leader, Size: size, Replicas: v.replicas(p, running[id]),
				// A partition that no broker has reported yet may be of any size.
				Pinned: p.IsReassigning() || running[id] != nil || !isKnown && p.HasLeader(),
			}
		}
		topics = append(topics, topic)
	}
	return topics
}

// replicas describes a partition's replicas. Those that move relocates count in their new
// directories; move may be nil.
func (v *view) replicas(p *image.Partition, move *ledger.Move) []balance.Replica {
	replicas := make([]balance.Replica, len(p.Replicas))
	for i, id := range p.Replicas {
		replicas[i] = balance.Replica{
			Broker: id, Dir: int16(slices.Index(v.dirIDs[id], p.Directories[i])), // UnknownDir is -1
			OutOfSync: !slices.Contains(p.ISR, id), Leaving: slices.Contains(p.RemovingReplicas, id),
		}
		if move == nil {
			continue
		}
		for j, dir := range v.dirIDs[id] {
			if move.Relocates(id, dir) {
				replicas[i].Dir = int16(j)
			}
		}
	}
	return replicas
}
