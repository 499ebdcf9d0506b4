package broker

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// maxMetadataWait bounds how long the response to a forwarded request waits for the broker's own
// metadata. It is twice the time for which a quorum leader may park the broker's Fetch.
const maxMetadataWait = time.Second

// heldResponses are responses that wait until the broker has applied a change of the controller's.
type heldResponses struct {
	env env.Env

	mu         sync.Mutex
	appliedEnd int64 // the broker has applied the metadata log below this offset
	held       []*heldResponse
}

type heldResponse struct {
	neededEnd int64 // the appliedEnd that releases it
	timer     env.Timer
	relay     func()
}

// hold calls relay once: after patience, or earlier if releaseAt allows it.
func (h *heldResponses) hold(patience time.Duration, relay func()) *heldResponse {
	r := &heldResponse{neededEnd: math.MaxInt64, relay: relay}
	h.mu.Lock()
	defer h.mu.Unlock()
	r.timer = h.env.AfterFunc(patience, func() { h.releaseAt(r, 0) })
	h.held = append(h.held, r)
	return r
}

// releaseAt relays r as soon as the broker has applied the metadata log below endOffset.
func (h *heldResponses) releaseAt(r *heldResponse, endOffset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r.neededEnd = endOffset
	h.releaseDue()
}

// onApplied is called when the broker has applied the metadata log below endOffset.
func (h *heldResponses) onApplied(endOffset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.appliedEnd = endOffset
	h.releaseDue()
}

// releaseDue relays in jobs, so that the metadata loader encodes no responses. The caller holds mu.
func (h *heldResponses) releaseDue() {
	isDue := func(r *heldResponse) bool { return r.neededEnd <= h.appliedEnd }
	for _, r := range h.held {
		if isDue(r) {
			r.timer.Stop()
			h.env.Go("relay a forwarded response", r.relay)
		}
	}
	h.held = slices.DeleteFunc(h.held, isDue)
}
