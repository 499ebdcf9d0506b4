package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/demotion"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A demoted broker is registered and unfenced, but sick (package demotion). This file moves its
// leaderships and takes it out of the ISRs that can spare it. It also moves single leaderships that a
// broker has asked to hand over. Only the leader knows what it has acknowledged with acks=1, so a
// leadership moves only after the leader has released it.

// Health is what the active controller knows about sick brokers. It is not in the metadata log.
type Health struct {
	demotion.Verdicts
	// HandOvers holds, for a partition, the brokers that would rather not lead it.
	HandOvers map[protocol.PartitionID][]int32
	// Released holds the leaderships that may move, each with the broker that has released it. That broker
	// holds back acks=1 responses until the leader epoch ends.
	Released map[protocol.Leadership]int32
	// IsResponsive reports whether a broker has sent a heartbeat recently. A broker that has died is
	// unfenced until its session expires, but must not be given work.
	IsResponsive func(broker int32) bool
}

// KeptLeaderships holds, by broker, the leaderships that should move and cannot yet.
type KeptLeaderships map[int32]*Kept

// Kept lists the partitions that one broker keeps. Those in Unreleased have a successor.
type Kept struct {
	Names      []string
	Unreleased []protocol.Leadership
}

func (k KeptLeaderships) add(leader int32, name string) *Kept {
	if k[leader] == nil {
		k[leader] = new(Kept)
	}
	k[leader].Names = append(k[leader].Names, name)
	return k[leader]
}

// SetHealth replaces what the manager knows about sick brokers.
func (m *Manager) SetHealth(h Health) { m.health = h }

func (h *Health) isDemoted(broker int32) bool {
	_, demoted := h.Demoted[broker]
	return demoted
}

func (h *Health) handsOver(broker int32, topicID uuid.UUID, partition int32) bool {
	return slices.Contains(h.HandOvers[protocol.PartitionID{TopicID: topicID, Partition: partition}], broker)
}

// lastResorts returns the replicas of a partition that an election chooses only if no other is valid.
func (h *Health) lastResorts(p *partition, topicID uuid.UUID, partition int32) (brokers []int32) {
	if len(h.Demoted)+len(h.OnProbation)+len(h.HandOvers) == 0 {
		return nil
	}
	for _, id := range p.Replicas {
		if h.isDemoted(id) || h.OnProbation[id] || h.handsOver(id, topicID, partition) {
			brokers = append(brokers, id)
		}
	}
	return brokers
}

// firstLeader chooses the leader of a new partition. A demoted broker whose metadata log hangs would never
// hear of that leadership, and so could not release it.
func (h *Health) firstLeader(isr []int32) int32 {
	for _, id := range isr {
		if !h.isDemoted(id) {
			return id
		}
	}
	return isr[0]
}

// checkNotDemoted keeps a demoted broker from joining an ISR, unless the ISR needs it to reach
// min.insync.replicas.
func (m *Manager) checkNotDemoted(t *Topic, p *partition, isr []int32) error {
	if len(m.health.Demoted) == 0 || len(p.ISR) < effectiveMinISR(p, m.configs.MinISR(t.Name)) {
		return nil
	}
	for _, id := range isr {
		if m.health.isDemoted(id) && !slices.Contains(p.ISR, id) {
			return operation.Rejectf(kerr.IneligibleReplica, "broker %d is demoted", id)
		}
	}
	return nil
}

// CountFollowers returns the number of active brokers that have a replica of a partition that the
// given broker leads.
func (m *Manager) CountFollowers(leader int32) int {
	followers := map[int32]bool{}
	for _, t := range m.topics.All() {
		for _, p := range t.partitions.All() {
			if p.Leader != leader {
				continue
			}
			for _, id := range p.Replicas {
				if id != leader && !followers[id] && m.cluster.IsActive(id) {
					followers[id] = true
				}
			}
		}
	}
	return len(followers)
}

// MoveWorkFromSick returns a step that moves what can be moved away from the demoted brokers, and
// carries out the hand-overs. It adds the leaderships that stay to kept.
func (m *Manager) MoveWorkFromSick(summary *Summary, kept KeptLeaderships) operation.Step {
	mayHandOver := map[int32]bool{}
	for _, brokers := range m.health.HandOvers {
		for _, id := range brokers {
			mayHandOver[id] = true
		}
	}
	for _, id := range m.health.Released {
		mayHandOver[id] = true
	}
	affected := func(p *partition) bool {
		return p.HasLeader() && (mayHandOver[p.Leader] || slices.ContainsFunc(p.ISR, m.health.isDemoted))
	}
	return m.scan(affected, func(t *Topic) changeFunc {
		minISR := m.configs.MinISR(t.Name)
		return func(id int32, p *partition) (metadata.Versioned, bool) { return m.moveWork(t, id, p, minISR, kept) }
	}, summary)
}

// moveWork returns the change of one partition. The partition keeps its leader unless the leader has
// released it and a healthy replica with all committed records can take over. Its ISR never shrinks below
// minISR.
func (m *Manager) moveWork(t *Topic, id int32, p *partition, minISR int, kept KeptLeaderships) (metadata.Versioned, bool) {
	h, leader := &m.health, p.Leader
	leadership := protocol.Leadership{PartitionID: protocol.PartitionID{TopicID: t.ID, Partition: id}, LeaderEpoch: p.LeaderEpoch}
	releasedBy, isReleased := h.Released[leadership]
	isReleased = isReleased && releasedBy == leader
	if !isReleased && !h.handsOver(leader, t.ID, id) && !slices.ContainsFunc(p.ISR, h.isDemoted) {
		return metadata.Versioned{}, false
	}
	builder := m.newBuilderWith(p, t, id, minISR, m.cluster.IsActive)
	isOnline := builder.IsAcceptableLeader
	isUnfit := func(broker int32) bool {
		return !isOnline(broker) || h.isDemoted(broker) || h.Suspect[broker] || !h.IsResponsive(broker)
	}
	healthyISR := slices.DeleteFunc(slices.Clone(p.ISR), isUnfit)

	if h.isDemoted(leader) || h.handsOver(leader, t.ID, id) {
		successors := healthyISR
		// An unreachable leader drops all followers from its ISR. Below min.insync.replicas it has
		// committed nothing since, so the ELR has every committed record. With min.insync.replicas=1
		// there is no ELR, and the leader stays.
		fromELR := len(p.ISR) == 1 && h.Demoted[leader].Unreachable
		if fromELR {
			successors = slices.DeleteFunc(slices.Clone(p.ELR), isUnfit)
		}
		switch successor, ok := m.chooseSuccessor(t, id, p, successors); {
		case ok && isReleased:
			leader = successor
			if fromELR {
				builder.TargetISR = nil // the election makes the successor its only member
			}
		case ok:
			k := kept.add(leader, t.partitionName(id))
			k.Unreleased = append(k.Unreleased, leadership)
		case h.isDemoted(leader) && len(p.Replicas) > 1:
			kept.add(leader, t.partitionName(id))
		}
	}
	if len(healthyISR) >= builder.MinISR {
		builder.TargetISR = slices.DeleteFunc(slices.Clone(p.ISR), func(b int32) bool { return b != leader && h.isDemoted(b) })
		// A leader's high watermark waits for a follower that was caught up a moment ago, even outside the
		// ISR. A new leader epoch makes it forget that.
		builder.BumpLeaderEpoch = len(builder.TargetISR) < len(p.ISR)
	}
	builder.BumpLeaderEpoch = builder.BumpLeaderEpoch || isReleased // ends a release that is no longer needed
	if leader == p.Leader && !builder.BumpLeaderEpoch {
		return metadata.Versioned{}, false
	}
	builder.IsAcceptableLeader = func(broker int32) bool { return broker == leader }
	builder.CompareLogs = nil
	record, changed := builder.Build()
	return record, changed && record.Record.(*metadata.PartitionChangeRecord).Leader == leader
}

// chooseSuccessor returns the first of the replicas that is among the candidates and may take over. A
// broker on probation is chosen last. A replica that would hand the partition over itself is never
// chosen, because it may be damaged and lack records that the leader has.
func (m *Manager) chooseSuccessor(t *Topic, id int32, p *partition, candidates []int32) (successor int32, ok bool) {
	successor = registration.NoLeader
	for _, broker := range p.Replicas {
		switch {
		case broker == p.Leader || !slices.Contains(candidates, broker) || m.health.handsOver(broker, t.ID, id):
		case !m.health.OnProbation[broker]:
			return broker, true
		case !ok:
			successor, ok = broker, true
		}
	}
	return successor, ok
}
