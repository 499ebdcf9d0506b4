package coordhost

import (
	"sync"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// producerIDs hands out ids from the blocks of 1,000 that the controller allocates to this broker
// (Kafka's RPCProducerIdManager). It requests the next block when 90% of the current one is used,
// so that producers rarely wait.
type producerIDs struct {
	env         env.Env
	controller  channel.Sender
	brokerID    int32
	brokerEpoch func() int64

	mu       sync.Mutex
	blocks   []idBlock                  // the blocks that have unused ids, oldest first
	inFlight bool                       // a block has been requested
	waiting  []func(int64, *kerr.Error) // the callbacks of producers that wait for a block
}

// idBlock is the unused part of a block of producer ids.
type idBlock struct {
	first, end int64 // the unused ids are first <= id < end
	size       int64 // the number of ids that the block had when it was allocated
}

// allocate calls done with an unused producer id.
func (p *producerIDs) allocate(done func(int64, *kerr.Error)) {
	p.mu.Lock()
	if len(p.blocks) == 0 {
		p.waiting = append(p.waiting, done)
		p.requestBlockAndUnlock()
		return
	}
	id := p.take()
	// Request the next block unless there is a spare one, or more than 10% of this one is unused.
	if b := p.blocks; len(b) > 1 || len(b) == 1 && b[0].end-b[0].first > b[0].size/10 {
		p.mu.Unlock()
	} else {
		p.requestBlockAndUnlock()
	}
	done(id, nil)
}

// take removes the first unused id and returns it. The caller holds mu, and there must be a block.
func (p *producerIDs) take() int64 {
	id := p.blocks[0].first
	p.blocks[0].first++
	if p.blocks[0].first == p.blocks[0].end {
		p.blocks = p.blocks[1:]
	}
	return id
}

// requestBlockAndUnlock releases mu and requests a block, unless a request is in flight.
func (p *producerIDs) requestBlockAndUnlock() {
	inFlight := p.inFlight
	p.inFlight = true
	p.mu.Unlock()
	if inFlight {
		return
	}
	req := protocol.NewAllocateProducerIdsRequest()
	req.BrokerId, req.BrokerEpoch = p.brokerID, p.brokerEpoch()
	p.controller.Send(nil, req, 0, func(resp protocol.Response, err error) {
		r, _ := resp.(*protocol.AllocateProducerIdsResponse)
		if err != nil || r == nil || r.ErrorCode != kerr.None || r.ProducerIdLen <= 0 {
			if r != nil {
				err = kerr.FromCode(r.ErrorCode)
			}
			p.env.Logger().Warn("Cannot allocate producer ids; new producers wait until a controller is active", "error", err)
			p.onBlock(idBlock{})
			return
		}
		p.onBlock(idBlock{r.ProducerIdStart, r.ProducerIdStart + int64(r.ProducerIdLen), int64(r.ProducerIdLen)})
	})
}

// onBlock stores a new block and gives each waiting producer an id. If the request for the block
// failed, block is empty; the producers then get COORDINATOR_LOAD_IN_PROGRESS and retry.
func (p *producerIDs) onBlock(block idBlock) {
	type result struct {
		done func(int64, *kerr.Error)
		id   int64
		err  *kerr.Error
	}
	var results []result
	p.mu.Lock()
	p.inFlight = false
	if block.size > 0 {
		p.blocks = append(p.blocks, block)
	}
	for _, done := range p.waiting {
		switch {
		case block.size == 0 || len(p.blocks) == 0:
			results = append(results, result{done, -1, kerr.CoordinatorLoadInProgress})
		default:
			results = append(results, result{done, p.take(), nil})
		}
	}
	p.waiting = nil
	p.mu.Unlock()
	for _, a := range results {
		a.done(a.id, a.err)
	}
}
