package isr

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/test/onepartition"
)

// version is the metadata after one history of the controller's operations. The versions form a tree. The
// product's controller computes each edge once.
type version struct {
	parent    *version
	depth     int
	records   []metadata.Record
	state     State
	brokers   registrations
	isUnclean bool // the last election could lose records

	after     [operations][1 + brokers]*version
	decisions map[*proposal]*decision
}

// registrations implements Brokers.
type registrations [1 + brokers]struct {
	epoch    int8
	isFenced bool
}

func (r registrations) Epoch(id int32) int64   { return int64(r[id].epoch) }
func (r registrations) IsAlive(id int32) bool  { return !r[id].isFenced }
func (r registrations) CanServe(id int32) bool { return !r[id].isFenced }

func newVersion(parent *version, c *onepartition.Controller) *version {
	if parent != nil && len(c.Records) == len(parent.records) {
		return parent
	}
	p := c.Partition()
	v := &version{
		parent: parent, records: c.Records, decisions: map[*proposal]*decision{},
		state:     State{Replicas: p.Replicas, ISR: p.ISR, ELR: p.ELR, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch},
		isUnclean: p.LeaderRecoveryState == registration.Recovering,
	}
	if parent != nil {
		v.depth = parent.depth + 1
	}
	for _, id := range p.Replicas {
		v.brokers[id].epoch = int8(c.Broker(id).Epoch)
		v.brokers[id].isFenced = c.Broker(id).Fenced
	}
	return v
}

func (v *version) String() string {
	return fmt.Sprintf("leader %d epoch %d isr %v elr %v", v.state.Leader, v.state.LeaderEpoch, v.state.ISR, v.state.ELR)
}

type operation int

const (
	fence operation = iota
	unfence
	restart
	electPreferred
	operations
)

func (v *version) apply(op operation, id int32) *version {
	if v.after[op][id] == nil {
		c := onepartition.Load(v.records)
		switch op {
		case fence:
			c.Fence(id)
		case unfence:
			c.Unfence(id)
		case restart:
			c.Restart(id)
		default:
			if err := c.Reassign(append([]int32{id}, without(v.state.Replicas, []int32{id})...)); err != nil {
				panic(err)
			}
			c.ElectPreferred()
		}
		v.after[op][id] = newVersion(v, c)
	}
	return v.after[op][id]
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
