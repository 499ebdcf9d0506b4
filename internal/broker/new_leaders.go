package broker

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
)

// maxLeaderWait bounds how long requests wait for the replicas to apply one image, in case a disk
// hangs or thousands of logs are being created.
const maxLeaderWait = 2 * time.Second

// newLeaders delays requests for a topic while the broker is becoming the leader of one of its
// partitions, which takes a few fsyncs if the log is new. The broker thus names itself the leader only
// when it is ready. ListOffsets waits too, because another broker may have named it, and some clients
// do not retry that request.
type newLeaders struct {
	env     env.Env
	pending atomic.Pointer[pendingLeaders] // nil unless such an image is being applied
}

// pendingLeaders is the wait for one image.
type pendingLeaders struct {
	topics   map[string]bool
	deadline time.Duration // monotonic

	mu      sync.Mutex
	waiters []func()
	timer   env.Timer // nil without waiters
	ended   bool
}

// begin starts a wait if the delta gives the broker new leaderships. It must precede the publication of
// the image, and end must follow once the replicas have applied it.
func (n *newLeaders) begin(d *image.Delta, broker int32) {
	var topics map[string]bool
	for _, t := range d.Topics().Changed() {
		for _, i := range t.Partitions() {
			ledBefore := t.Old != nil && int(i) < len(t.Old.Partitions) && t.Old.Partitions[i].Leader == broker
			if t.New.Partitions[i].Leader == broker && !ledBefore {
				if topics == nil {
					topics = map[string]bool{}
				}
				topics[t.New.Name] = true
				break
			}
		}
	}
	if topics != nil {
		n.pending.Store(&pendingLeaders{topics: topics, deadline: n.env.Monotonic() + maxLeaderWait})
	}
}

func (n *newLeaders) end() {
	if p := n.pending.Swap(nil); p != nil {
		p.release(n.env)
	}
}

// release resumes the requests in jobs, because they may read from the disk.
func (p *pendingLeaders) release(e env.Env) {
	p.mu.Lock()
	waiters := p.waiters
	p.waiters, p.ended = nil, true
	if p.timer != nil {
		p.timer.Stop()
	}
	p.mu.Unlock()
	for _, resume := range waiters {
		e.Go("resume a request for a new leader", resume)
	}
}

// whenReady calls fn once the broker leads what the published image says, for the count topics of a
// request. It calls fn before it returns unless one of them is pending.
func (n *newLeaders) whenReady(count int, topic func(i int) *string, fn func()) {
	if p := n.pending.Load(); p != nil {
		for i := range count {
			if name := topic(i); name != nil && p.topics[*name] && p.add(n.env, fn) {
				return
			}
		}
	}
	fn()
}

// add adds a waiter, unless the wait is over.
func (p *pendingLeaders) add(e env.Env, resume func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := p.deadline - e.Monotonic()
	if p.ended || left <= 0 {
		return false
	}
	if p.timer == nil {
		p.timer = e.AfterFunc(left, func() { p.release(e) })
	}
	p.waiters = append(p.waiters, resume)
	return true
}
