package alterpartition

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

// requestVersion is the version of AlterPartition that the Manager sends. It is the first version
// that names the ISR's members with their broker epochs.
const requestVersion = 3

// retryDelay is the pause before failed proposals are sent again.
const retryDelay = 50 * time.Millisecond

// Manager sends the ISR changes that partition leaders propose to the controller (KIP-497; Kafka's
// AlterPartitionManager). One request is in flight at a time, and proposals that arrive meanwhile
// are batched into the next request. Only functions that run on the Manager's env.Queue access its
// fields, so it needs no lock.
type Manager struct {
	brokerID    int32
	brokerEpoch func() int64
	controller  channel.Sender
	queue       env.Queue
	unsent      []proposal // at most one for each partition
	busy        bool       // a request is in flight, or a retry is scheduled
	closed      bool
}

// proposal is an ISR change and the callback that receives the controller's decision.
type proposal struct {
	change replica.ISRChange
	done   func(replica.ISRResult, error)
}

// New returns the Manager of one broker.
func New(e env.Env, controller channel.Sender, brokerID int32, brokerEpoch func() int64) *Manager {
	return &Manager{brokerID: brokerID, brokerEpoch: brokerEpoch, controller: controller, queue: e.NewQueue("alter-partition")}
}

// Alter proposes an ISR and calls done once, unless the Manager is closed first. It may be called
// from any goroutine.
func (a *Manager) Alter(c replica.ISRChange, done func(replica.ISRResult, error)) {
	a.queue.Post("alter", func() {
		a.enqueue(proposal{c, done})
		a.maybeSend()
	})
}

// enqueue adds a proposal to the next request. An unsent proposal for the same partition is
// obsolete and fails with OPERATION_NOT_ATTEMPTED: a request must name each partition only once.
func (a *Manager) enqueue(item proposal) {
	for i := range a.unsent {
		if old := &a.unsent[i]; old.change.TopicID == item.change.TopicID && old.change.Partition == item.change.Partition {
			old.done(replica.ISRResult{}, kerr.OperationNotAttempted)
			*old = item
			return
		}
	}
	a.unsent = append(a.unsent, item)
}

// Close drops the unsent proposals without calling their callbacks.
func (a *Manager) Close() {
	a.queue.Post("close", func() {
		a.closed, a.unsent = true, nil
		a.queue.Close(nil)
	})
}

func (a *Manager) maybeSend() {
	if a.busy || a.closed || len(a.unsent) == 0 {
		return
	}
	proposals := a.unsent
	a.unsent, a.busy = nil, true
	a.controller.Send(nil, a.buildRequest(proposals), requestVersion, func(resp protocol.Response, err error) {
		a.queue.Post("response", func() {
			a.busy = false
			r, _ := resp.(*protocol.AlterPartitionResponse)
			a.handleResponse(proposals, r, err)
		})
	})
}

func (a *Manager) buildRequest(proposals []proposal) *protocol.AlterPartitionRequest {
	req := protocol.NewAlterPartitionRequest()
	req.BrokerId, req.BrokerEpoch = a.brokerID, a.brokerEpoch()
	topicIndex := map[[16]byte]int{}
	for _, item := range proposals {
		c := item.change
		i, ok := topicIndex[c.TopicID]
		if !ok {
			i = len(req.Topics)
			topicIndex[c.TopicID] = i
			req.Topics = append(req.Topics, protocol.AlterPartitionRequestTopicData{TopicId: c.TopicID})
		}
		p := protocol.NewAlterPartitionRequestPartitionData()
		p.PartitionIndex, p.LeaderEpoch, p.PartitionEpoch = c.Partition.Partition, c.LeaderEpoch, c.PartitionEpoch
		for _, b := range c.ISR {
			p.NewIsrWithEpochs = append(p.NewIsrWithEpochs,
				protocol.AlterPartitionRequestBrokerState{BrokerId: b.ID, BrokerEpoch: b.Epoch})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, p)
	}
	return req
}

// handleResponse calls the callback of each proposal with its result. If the whole request failed,
// handleResponse retries all proposals instead: by the time of the retry, another controller may be
// active, or this broker may have registered.
func (a *Manager) handleResponse(proposals []proposal, resp *protocol.AlterPartitionResponse, err error) {
	if err == nil {
		err = kerr.FromCode(resp.ErrorCode)
	}
	if err != nil {
		a.retry(proposals)
		return
	}
	var retries []proposal
	for _, item := range proposals {
		result, err := resultFor(item.change, resp)
		if errors.Is(err, kerr.NotController) {
			// The controller's metadata is older than this broker's, so the proposal is sent again.
			retries = append(retries, item)
			continue
		}
		item.done(result, err)
	}
	if len(retries) > 0 {
		a.retry(retries)
		return
	}
	a.maybeSend()
}

// retry sends failed proposals again after retryDelay. A newer proposal for the same partition
// replaces the failed one.
func (a *Manager) retry(proposals []proposal) {
	newer := a.unsent
	a.unsent = proposals
	for _, item := range newer {
		a.enqueue(item)
	}
	a.busy = true
	a.queue.After(retryDelay, "retry", func() {
		a.busy = false
		a.maybeSend()
	})
}

var errMissingPartition = errors.New("the AlterPartition response omits the partition")

func resultFor(c replica.ISRChange, resp *protocol.AlterPartitionResponse) (replica.ISRResult, error) {
	for i := range resp.Topics {
		if resp.Topics[i].TopicId != c.TopicID {
			continue
		}
		for _, p := range resp.Topics[i].Partitions {
			if p.PartitionIndex == c.Partition.Partition {
				result := replica.ISRResult{LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: p.Isr}
				return result, kerr.FromCode(p.ErrorCode)
			}
		}
	}
	return replica.ISRResult{}, errMissingPartition
}
