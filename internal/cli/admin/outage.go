package admin

import (
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Outage tells once when a client that waits without end has been without any broker for a while. It is a hook of the
// client's connections; any goroutine.
type Outage struct {
	w   io.Writer
	now func() time.Time

	mu    sync.Mutex
	since time.Time // of the first attempt that failed; zero while there is a connection
	told  bool
}

// NewOutage makes one that writes to w.
func NewOutage(w io.Writer) *Outage { return &Outage{w: w, now: time.Now} }

var _ kgo.HookBrokerConnect = (*Outage)(nil)

// OnBrokerConnect is told of each attempt to connect.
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
		fmt.Fprintf(o.w, "%s: %v; still trying\n", net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), err)
	}
}
