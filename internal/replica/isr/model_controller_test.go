package isr

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/support/onepartition"
)

// version is the metadata after one history of the controller's operations. The versions form a tree. The
// product's controller computes each edge once.
type version struct {
	parent  *version
	depth   int8
	records []metadata.Record
	state   State
	brokers registrations
	minISR  int8

	// The model judges elections itself, whatever the controller calls them.
	//
	// lastUnclean is the leader epoch of the last election before which the ISR and the ELR were both empty. Only
	// that election may lose records. promised is how many replicas the two must have together: each crash may cost one.
	lastUnclean int32
	promised    int

	after     [operations][1 << brokers]*version
	decisions map[*proposal]*decision
}

// registrations implements Brokers.
type registrations [1 + brokers]struct {
	epoch               int8
	isFenced, isLeaving bool
}

func (r registrations) Epoch(id int32) int64   { return int64(r[id].epoch) }
func (r registrations) IsAlive(id int32) bool  { return !r[id].isFenced }
func (r registrations) CanServe(id int32) bool { return !r[id].isFenced && !r[id].isLeaving }

func newVersion(parent *version, c *onepartition.Controller) *version {
	if parent != nil && len(c.Records) == len(parent.records) {
		return parent
	}
	v := &version{
		parent: parent, records: c.Records, decisions: map[*proposal]*decision{},
		state: StateOf(c.Partition(), c.Partition().Replicas[0]), minISR: int8(c.MinISR()),
	}
	v.state.Directory = uuid.Zero
	for id := int32(1); id <= brokers; id++ {
		v.brokers[id].epoch = int8(c.Broker(id).Epoch)
		v.brokers[id].isFenced = c.Broker(id).Fenced
		v.brokers[id].isLeaving = c.Broker(id).InControlledShutdown
	}
	if parent == nil {
		v.promised = min(c.MinISR(), len(v.state.ISR))
		return v
	}
	v.depth = parent.depth + 1
	v.promised = parent.promised
	v.lastUnclean = parent.lastUnclean
	if v.state.Leader >= 0 && len(parent.electable()) == 0 {
		v.lastUnclean = v.state.LeaderEpoch
	}
	return v
}

func (v *version) electable() []int32 { return slices.Concat(v.state.ISR, v.state.ELR) }

func (v *version) String() string {
	s := &v.state
	return fmt.Sprintf("leader %d epoch %d replicas %v isr %v elr %v min %d", s.Leader, s.LeaderEpoch, s.Replicas, s.ISR, s.ELR, v.minISR)
}

type operation int

// The argument of an operation is a broker id, unless it says otherwise.
const (
	fence operation = iota
	unfence
	restartAfterCrash
	shutDown
	restartCleanly
	electPreferred
	setMinISR // the value
	reassign  // a bit for each replica, broker 1 first; 0 cancels
	operations
)

func (v *version) apply(op operation, argument int32) *version {
	if v.after[op][argument] == nil {
		c := onepartition.Load(v.records)
		v.run(c, op, argument)
		next := newVersion(v, c)
		switch {
		case next == v:
		case op == restartAfterCrash:
			next.promised--
		case op == setMinISR || op == reassign: // a new minimum clears the ELR, and a move may remove its members
			next.promised = 0
		}
		v.after[op][argument] = next
	}
	return v.after[op][argument]
}

func (v *version) run(c *onepartition.Controller, op operation, argument int32) {
	switch op {
	case fence:
		c.Fence(argument)
	case unfence:
		c.Unfence(argument)
	case restartAfterCrash:
		c.Restart(argument)
	case shutDown:
		c.ShutDown(argument)
	case restartCleanly:
		c.RestartCleanly(argument)
	case electPreferred:
		if err := c.Reassign(append([]int32{argument}, without(v.state.Replicas, []int32{argument})...)); err != nil {
			panic(err)
		}
		c.ElectPreferred()
	case setMinISR:
		c.Configure("min.insync.replicas", fmt.Sprint(argument))
	case reassign:
		var replicas []int32
		for i := range int32(brokers) {
			if argument&(1<<i) != 0 {
				replicas = append(replicas, i+1)
			}
		}
		_ = c.Reassign(replicas) // a refusal changes nothing
	case operations:
	}
}

// proposal is an AlterPartition request.
type proposal struct {
	sender                      Member
	leaderEpoch, partitionEpoch int32
	members                     [brokers]Member // followed by zeros
}

var internProposal = memoize(func(p proposal) *proposal { return &p })

// decision is the response to a proposal, and the metadata after it.
type decision struct {
	after    *version
	response *response
}

type response struct {
	result  Result
	err     error
	isFinal bool // the proposal is of an epoch that has ended
}

var responses = map[string]*response{}

// unexpectedError leaves open whether the controller has applied the proposal.
var unexpectedError = &response{err: kerr.UnknownServerError}

func (v *version) decide(p *proposal) *decision {
	if d := v.decisions[p]; d != nil {
		return d
	}
	request := onepartition.Proposal{LeaderEpoch: p.leaderEpoch, PartitionEpoch: p.partitionEpoch}
	for _, m := range p.members {
		if m.ID != 0 {
			request.NewIsrWithEpochs = append(request.NewIsrWithEpochs, onepartition.Member{BrokerId: m.ID, BrokerEpoch: m.Epoch})
		}
	}
	c := onepartition.Load(v.records)
	d, err := c.AlterPartition(p.sender.ID, p.sender.Epoch, request)
	r := &response{Result{d.LeaderEpoch, d.PartitionEpoch, d.Isr}, err, isStaleMetadata(err) || errors.Is(err, kerr.StaleBrokerEpoch)}
	key := fmt.Sprint(r.result, r.err)
	if responses[key] == nil {
		responses[key] = r
	}
	v.decisions[p] = &decision{newVersion(v, c), responses[key]}
	return v.decisions[p]
}
