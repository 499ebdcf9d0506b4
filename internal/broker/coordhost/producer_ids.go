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
	free     []idBlock // in order
	inFlight bool      // a block has been requested
	waiting  []func(int64, *kerr.Error)
}

// idBlock holds the unused ids first <= id < end of a block that had size ids.
type idBlock struct{ first, end, size int64 }

// next calls done with an unused producer id.
func (p *producerIDs) next(done func(int64, *kerr.Error)) {
	p.mu.Lock()
	if len(p.free) == 0 {
		p.waiting = append(p.waiting, done)
		p.requestBlockAndUnlock()
		return
	}
	id := p.take()
	if block := p.free; len(block) > 1 || len(block) == 1 && block[0].end-block[0].first > block[0].size/10 {
		p.mu.Unlock()
	} else {
		p.requestBlockAndUnlock()
	}
	done(id, nil)
}

func (p *producerIDs) take() int64 {
	id := p.free[0].first
	p.free[0].first++
	if p.free[0].first == p.free[0].end {
		p.free = p.free[1:]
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

// onBlock serves the waiting producers. The block is empty if the request failed, and they retry.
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
		p.free = append(p.free, block)
	}
	for _, done := range p.waiting {
		switch {
		case block.size == 0 || len(p.free) == 0:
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
