package tiered

import (
	"errors"
	"fmt"
	"time"
)

var errUnconfirmed = errors.New("the controller has not confirmed this broker's cluster metadata")

const (
	catchUpInterval = 20 * time.Millisecond
	catchUpTimeout  = 5 * time.Second
)

// confirm is a step that waits until this broker has applied every change of settings and leaders
// that was committed before the call. It fails on a broker that is cut off from the controller.
func (m *Manager) confirm(done func(error)) {
	m.host.MetadataHighWatermark(func(end int64, err error) {
		m.queue.Post("metadata end", func() {
			if err != nil {
				done(fmt.Errorf("%w: %w", errUnconfirmed, err))
				return
			}
			m.awaitImage(end-1, m.env.Monotonic()+catchUpTimeout, done)
		})
	})
}

func (m *Manager) awaitImage(offset int64, deadline time.Duration, done func(error)) {
	switch applied := m.img.Provenance.Offset; {
	case applied >= offset:
		done(nil)
	case m.env.Monotonic() >= deadline:
		done(fmt.Errorf("%w: the broker has applied offset %d of %d", errUnconfirmed, applied, offset))
	default:
		m.queue.After(catchUpInterval, "await the image", func() { m.awaitImage(offset, deadline, done) })
	}
}
