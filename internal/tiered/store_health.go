package tiered

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
)

const (
	// outageAfter is how long requests of one operation must fail, without a success in between,
	// until the broker raises a condition.
	outageAfter = 10 * time.Second
	// outageExpiry ends an outage that no request has confirmed for that long, as when the leaderships
	// have moved. The longest backoff of a task is added to it.
	outageExpiry = 90 * time.Second
)

// outage is a series of failed requests. Its times are monotonic.
type outage struct {
	since, last time.Duration
	err         error
}

// storeHealth raises a condition while this broker's requests to the store fail. It follows each
// operation by itself, because a policy can deny uploads and allow reads.
type storeHealth struct {
	m *Manager
	// troubled is set from a failure until no outage is left, so that other successes cost no event.
	troubled atomic.Bool

	// The Manager's queue owns the rest.
	failing map[Operation]*outage
	timer   env.Timer
}

// observe takes the result of a request or of one attempt. Any goroutine may call it.
func (h *storeHealth) observe(operation Operation, err error) {
	failed := false
	if err != nil { // a missing or corrupt object is a response of a store that works
		failed = slices.Contains([]string{causeUnavailable, causeThrottled, causeCredentials, causeDenied}, causeOf(err))
	}
	if failed {
		h.troubled.Store(true)
	} else if !h.troubled.Load() {
		return
	}
	h.m.queue.Post("store health", func() {
		now := h.m.env.Monotonic()
		switch o := h.failing[operation]; {
		case !failed:
			delete(h.failing, operation)
		case o == nil:
			h.failing[operation] = &outage{now, now, err}
		default:
			o.last, o.err = now, err
		}
		h.update()
	})
}

func (h *storeHealth) update() {
	now, expiry := h.m.env.Monotonic(), outageExpiry+h.m.options.Load().maxBackoff
	maps.DeleteFunc(h.failing, func(_ Operation, o *outage) bool { return now-o.last > expiry })
	h.troubled.Store(len(h.failing) > 0)
	if len(h.failing) > 0 && h.timer == nil {
		h.timer = h.m.queue.After(outageAfter, "store health", func() {
			h.timer = nil
			h.update()
		})
	}
	logger := h.m.env.Logger()
	for _, operation := range slices.Sorted(maps.Keys(h.failing)) {
		if o := h.failing[operation]; now-o.since >= outageAfter {
			detail := fmt.Sprintf("%s requests fail with the cause %s: %v", operation, causeOf(o.err), o.err)
			if h.m.conditions.Raise(condition.RemoteStoreFailing, condition.Subject{}, detail) {
				logger.Warn("This broker cannot use the remote store; check its network and credentials, "+
					"and shut it down to move its leaderships if other brokers can and ottla cluster safe-to-stop agrees", "reason", detail)
			}
			return
		}
	}
	if h.m.conditions.Clear(condition.RemoteStoreFailing, condition.Subject{}) {
		logger.Info("Requests to the remote store no longer fail")
	}
}

// watchedStore passes the result of each request to a storeHealth.
type watchedStore struct {
	env.ObjectStore
	health *storeHealth
}

func (s watchedStore) watch(operation Operation, done func(error)) func(error) {
	return func(err error) {
		s.health.observe(operation, err)
		done(err)
	}
}

func (s watchedStore) Put(key string, body *io.SectionReader, done func(error)) {
	s.ObjectStore.Put(key, body, s.watch(Copy, done))
}

func (s watchedStore) ReadAt(key string, p []byte, offset int64, done func(error)) {
	s.ObjectStore.ReadAt(key, p, offset, s.watch(Fetch, done))
}

func (s watchedStore) Get(key string, maxBytes int64, done func([]byte, error)) {
	s.ObjectStore.Get(key, maxBytes, func(data []byte, err error) {
		s.health.observe(Fetch, err)
		done(data, err)
	})
}

func (s watchedStore) Delete(key string, done func(error)) {
	s.ObjectStore.Delete(key, s.watch(Delete, done))
}

func (s watchedStore) List(prefix string, done func([]string, error)) {
	s.ObjectStore.List(prefix, func(keys []string, err error) {
		s.health.observe(Delete, err)
		done(keys, err)
	})
}
