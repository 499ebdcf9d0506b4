package admin

import (
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Outage is a hook for a producer or a consumer, which retries for ever. It prints one line when all attempts to
// connect have failed for a second. Any goroutine may call it.
type Outage struct {
	w   io.Writer
	now func() time.Time

	mu    sync.Mutex
	since time.Time // of the first attempt that failed; zero while there is a connection
	told  bool
}

// NewOutage returns an Outage that prints to w.
func NewOutage(w io.Writer) *Outage { return &Outage{w: w, now: time.Now} }

var _ kgo.HookBrokerConnect = (*Outage)(nil)

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (o *Outage) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case err == nil:
		o.since, o.told = time.Time{}, false
	case o.since.IsZero():
		o.since = o.now()
	case !o.told && o.now().Sub(o.since) >= quiet:
		o.told = true
		fmt.Fprintf(o.w, "%s: %v; still trying\n", joinAddress(broker.Host, broker.Port), err)
	}
}
