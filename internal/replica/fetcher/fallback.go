package fetcher

import (
	"errors"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/rpc"
)

// A proxy between two brokers may pass Fetch, and still close or stall a connection on which a request gets
// no response, or a response has no request. A follower whose streams keep failing therefore goes on with
// Fetch, and tries a stream only now and then.

const (
	// maxStreamFailures cause a fallback, unless a stream between them has lasted for stableAfter.
	stableAfter       = time.Minute
	maxStreamFailures = 3
	// firstPushTimeout is short, because the leader has just responded to a Fetch, and pushes at once.
	firstPushTimeout = 3 * time.Second
	// earlyEnd is the age below which a closed connection counts as a failure of its stream.
	earlyEnd = 3 * time.Second
	// A fallback lasts twice as long as the one before, within these bounds.
	minFallback, maxFallback = time.Minute, time.Hour
)

// fallbacks remembers the leaders whose streams fail. It outlasts the fetchers, which end with their last partition.
type fallbacks struct {
	mu       sync.Mutex
	byLeader map[int32]fallback
}

type fallback struct{ until, length time.Duration }

func (fs *fallbacks) get(leader int32) (fb fallback, exists bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fb, exists = fs.byLeader[leader]
	return fb, exists
}

// begin starts a fallback unless another fetcher just has, and reports whether it is the first since a stream has worked.
func (fs *fallbacks) begin(leader int32, now time.Duration) (isFirst bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fb, exists := fs.byLeader[leader]
	if now >= fb.until {
		length := min(max(2*fb.length, minFallback), maxFallback)
		fs.byLeader[leader] = fallback{now + length, length}
	}
	return !exists
}

// forget reports whether the leader has had a fallback, which is over.
func (fs *fallbacks) forget(leader int32, now time.Duration) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fb, exists := fs.byLeader[leader]; !exists || now < fb.until {
		return false
	}
	delete(fs.byLeader, leader)
	return true
}

// streamFailures counts a fetcher's streams that have failed since its last stable one or fallback.
type streamFailures struct {
	count int
	last  error
}

// mayStream reports whether the fetcher asks for a stream.
func (f *fetcher) mayStream() bool {
	fb, _ := f.m.fallbacks.get(f.id.leader)
	return f.m.cfg.Streaming && f.m.env.Monotonic() >= fb.until
}

// countStreamEnd counts a stream that has stalled, or was closed early. A later close is more likely a reset of
// the network, and costs only a new connection.
func (f *fetcher) countStreamEnd(st *stream, err error) {
	if errors.Is(err, rpc.ErrClosed) { // by the fetcher itself
		return
	}
	f.m.env.Logger().Debug("Stream from the leader failed", "leader", f.id.leader, "error", err)
	if errors.Is(err, rpc.ErrTimeout) || st.lastPushAt-st.openedAt < earlyEnd {
		f.streamFailures.count++
		f.streamFailures.last = err
	}
}

// checkStreamFailures runs after a Fetch has succeeded, which shows that neither the leader nor the link is
// down. After a fallback, one failure is enough for the next.
func (f *fetcher) checkStreamFailures() {
	if f.streamFailures.count == 0 {
		return
	}
	if _, hasFallenBack := f.m.fallbacks.get(f.id.leader); !hasFallenBack && f.streamFailures.count < maxStreamFailures {
		return
	}
	f.streamFailures.count = 0
	if f.m.fallbacks.begin(f.id.leader, f.m.env.Monotonic()) {
		f.m.env.Logger().Warn("Replicating with Fetch, because streams from the leader keep failing; the follower tries again later, "+
			"so act only if this outlasts a network fault: bypass any proxy between the brokers, or set ottla.replica.streaming.enable=false",
			"leader", f.id.leader, "address", f.client.Addr(), "error", f.streamFailures.last)
	}
}

// onStreamStable runs at each probe of a stream that has lasted for stableAfter.
func (f *fetcher) onStreamStable() {
	f.streamFailures.count = 0
	if f.m.fallbacks.forget(f.id.leader, f.m.env.Monotonic()) {
		f.m.env.Logger().Info("Streaming from the leader again", "leader", f.id.leader)
	}
}
