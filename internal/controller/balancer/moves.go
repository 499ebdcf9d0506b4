package balancer

import (
	"fmt"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The bounds on running moves.
const (
	maxMoves           = 100
	maxCopiesPerBroker = 20
	// batchSeconds bounds the bytes that a broker receives or sends at once, as seconds at the
	// throttled rate. A larger log travels alone.
	batchSeconds = 10
)

// outcome is the state of a move in the ledger.
type outcome int

const (
	running outcome = iota
	completed
	// dropped means that the topic was deleted, or that an operator has cancelled or replaced the move.
	dropped
	// cancelled means that the balancer gives the move up.
	cancelled
)

// outcomeOf judges a move that has been in the ledger since the given metadata offset. minISR is
// the topic's min.insync.replicas. why is set if the outcome is cancelled.
func (v *view) outcomeOf(m *ledger.Move, sinceOffset int64, minISR func() int) (o outcome, why string) {
	p := v.partitionOf(m)
	if !m.Matches(p) {
		return dropped, ""
	}
	isRunning := p.IsReassigning()
	for _, id := range p.AddingReplicas {
		if problem := v.targetProblem(id, p.Directory(id)); problem != "" && !slices.Contains(p.ISR, id) {
			why = problem
		}
	}
	for _, r := range m.Relocations {
		if p.Directory(r.Broker) == r.Dir {
			continue
		}
		isRunning = true
		if problem := v.targetProblem(r.Broker, r.Dir); problem != "" {
			why = problem
		} else if report := v.reports[r.Broker]; report != nil && report.MetadataOffset >= sinceOffset && report.futures[m.ID()] != r.Dir &&
			!report.hasLog(m, r.Dir) {
			why = fmt.Sprintf("broker %d does not move the replica to its other directory", r.Broker)
		}
	}
	if !v.settings.Enabled {
		why = "ottla.balancer.enable is off"
	}
	switch {
	case !isRunning:
		return completed, ""
	case why != "" && canCancel(p, minISR):
		return cancelled, why
	}
	return running, ""
}

func (r *report) hasLog(m *ledger.Move, dirID uuid.UUID) bool {
	for _, dir := range r.Dirs {
		for _, log := range dir.Logs {
			if dir.ID == dirID && log.PartitionID == m.ID() {
				return true
			}
		}
	}
	return false
}

func (v *view) partitionOf(m *ledger.Move) *image.Partition {
	return v.img.Topics.ByID(m.TopicID).Partition(m.Partition)
}

// targetProblem says why a copy into a directory should not go on, or returns "".
func (v *view) targetProblem(id int32, dirID uuid.UUID) string {
	b := v.img.Cluster.Broker(id)
	switch {
	case v.isGone(id):
		return fmt.Sprintf("broker %d is gone", id)
	case b.Fenced, dirID.Reserved():
		return ""
	case !slices.Contains(b.Directories, dirID):
		return fmt.Sprintf("the directory on broker %d is offline", id)
	case slices.Contains(b.CordonedDirs, dirID):
		return fmt.Sprintf("the directory on broker %d is cordoned", id)
	}
	if r := v.reports[id]; r != nil {
		for _, dir := range r.Dirs {
			// Moves may take half of the space above the limit, so this is other growth.
			if dir.ID == dirID && dir.Total > 0 && float64(dir.Usable) < (1-v.settings.MaxFill)/4*float64(dir.Total) {
				return fmt.Sprintf("the disk of broker %d is nearly full", id)
			}
		}
	}
	return ""
}

// canCancel reports whether a partition can do without its new replicas. One that has joined the ISR
// may hold the only copy of a committed record, or be needed for min.insync.replicas.
func canCancel(p *image.Partition, minISR func() int) bool {
	if !p.IsReassigning() {
		return true
	}
	remaining := registration.Without(p.ISR, p.AddingReplicas...)
	isEligible := len(registration.Without(p.ELR, p.AddingReplicas...)) < len(p.ELR)
	return p.HasLeader() && !isEligible && (len(remaining) == len(p.ISR) || len(remaining) >= max(minISR(), 1))
}

// nextBatch takes the moves that can start now out of a plan, and drops those that no longer apply.
func (v *view) nextBatch(p *plan) (batch []balance.Move) {
	p.moves = slices.DeleteFunc(p.moves, func(m balance.Move) bool { return !v.stillApplies(p, &m) })
	if len(v.ledger.Moves) >= maxMoves {
		return nil
	}
	// The running moves go first, so that they use up their part of the limits.
	var candidates []balance.Move
	for i := range v.ledger.Moves {
		candidates = append(candidates, v.asPlanned(&v.ledger.Moves[i]))
	}
	batch, rest := balance.NextBatch(v.brokers, append(candidates, p.moves...), balance.Limits{
		Moves: maxMoves, BrokerCopies: maxCopiesPerBroker, MaxFill: v.settings.MaxFill,
		BrokerBytes: min(v.settings.BytesPerSecond, math.MaxInt64/4/batchSeconds) * batchSeconds,
	})
	isRunning := func(m balance.Move) bool { return m.Reason == 0 }
	p.moves = slices.DeleteFunc(rest, isRunning)
	batch = slices.DeleteFunc(batch, isRunning)
	if room := maxMoves - len(v.ledger.Moves); len(batch) > room {
		batch, p.moves = batch[:room], slices.Concat(batch[room:], p.moves)
	}
	return batch
}

// stillApplies reports whether a move's partition is as the plan saw it, or healthier.
func (v *view) stillApplies(planned *plan, m *balance.Move) bool {
	t := v.img.Topics.ByID(planned.img.Topics.ByName(m.Topic).ID)
	p := t.Partition(m.Partition)
	if p == nil || !p.HasLeader() || p.IsReassigning() {
		return false
	}
	m.Leader = p.Leader
	return slices.EqualFunc(m.From, v.replicas(p, nil), func(then, now balance.Replica) bool {
		return then.Broker == now.Broker && then.Dir == now.Dir && then.Lost == now.Lost && (then.OutOfSync || !now.OutOfSync)
	})
}

// asPlanned describes what is left of a running move, without a Reason.
func (v *view) asPlanned(m *ledger.Move) balance.Move {
	p := v.partitionOf(m)
	return balance.Move{
		Leader: p.Leader, Size: m.Size,
		From: slices.DeleteFunc(v.replicas(p, nil), func(r balance.Replica) bool { return slices.Contains(p.AddingReplicas, r.Broker) }),
		To:   slices.DeleteFunc(v.replicas(p, m), func(r balance.Replica) bool { return r.Leaving }),
	}
}

// start returns the controller's step for a move, and its entry in the ledger. A mere election has
// no entry.
func (v *view) start(m *balance.Move) (replication.PlannedStep, *ledger.Move) {
	t := v.img.Topics.ByName(m.Topic)
	step := replication.PlannedStep{
		TopicID: t.ID, Partition: m.Partition, PartitionEpoch: t.Partition(m.Partition).PartitionEpoch, Action: replication.ElectPreferred,
	}
	if !m.Reassigns() && len(m.Relocated()) == 0 {
		return step, nil
	}
	step.Action, step.Replicas, step.Dirs = replication.Reassign, balance.Brokers(m.To), map[int32]uuid.UUID{}
	for _, r := range m.Added() {
		if r.Dir != balance.UnknownDir {
			step.Dirs[r.Broker] = v.dirIDs[r.Broker][r.Dir]
		}
	}
	entry := &ledger.Move{
		TopicID: t.ID, Partition: m.Partition, Reason: m.Reason.String(), Replicas: step.Replicas, Elect: m.Elect, Size: m.Size,
	}
	for _, r := range m.Relocated() {
		if r.Dir != balance.UnknownDir {
			entry.Relocations = append(entry.Relocations, ledger.Relocation{Broker: r.Broker, Dir: v.dirIDs[r.Broker][r.Dir]})
		}
	}
	return step, entry
}
