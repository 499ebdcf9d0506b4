package server

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/admission"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Resources are what the process may use; the default limits follow from them. Zero means unknown.
type Resources struct {
	MemoryBytes int64
	OpenFiles   int64
}

const (
	assumedMemory = 8 << 30
	// connectionCost is the most that a connection holds outside the memory budgets.
	connectionCost = 128 << 10
	// shortPoll is the default wait of consumers and followers. A Fetch that waits no longer does
	// not count as parked.
	shortPoll = 500 * time.Millisecond
)

// Memory is the M of docs/limits.md.
func (r Resources) Memory() int64 { return cmp.Or(r.MemoryBytes, assumedMemory) }

// limits are the node-wide bounds. The controller's listeners, a dedicated inter-broker listener
// and the clients' listeners have separate budgets, so that clients cannot starve the cluster.
type limits struct {
	connections [2]*admission.Connections // by Kind
	memory      [2]*admission.Memory      // by Kind
	interBroker *admission.Memory
	maxElements int
}

// initLimits takes the limits from the settings; without settings the defaults apply.
func (s *Server) initLimits() {
	setting := func(key string, fallback int64) int64 {
		if n := s.o.Settings; n != nil && n.Long(key) > 0 {
			return n.Long(key)
		}
		return fallback
	}
	total := s.o.Resources.Memory()
	budgets := admission.MemoryLimits{
		Requests:  setting("queued.max.request.bytes", min(total/8, 512<<20)),
		Parked:    setting("ottla.parked.max.request.bytes", min(total/8, 512<<20)),
		Responses: setting("ottla.queued.max.response.bytes", min(total/16, 128<<20)),
	}
	s.maxElements = int(min(setting("ottla.request.max.elements", min(total/4096, 1<<20)), math.MaxInt32/2))
	s.interBroker = admission.NewMemory(budgets)
	for _, kind := range []Kind{OnBroker, OnController} {
		s.memory[kind] = admission.NewMemory(budgets)
		s.connections[kind] = admission.NewConnections(s.env.Logger(), s.connectionLimits(kind, s.o.Settings))
	}
}

func (s *Server) connectionLimits(kind Kind, n *config.Node) admission.ConnectionLimits {
	descriptors := s.o.Resources.descriptors(kind, n)
	byDefault := int(min(s.o.Resources.Memory()/connectionCost, int64(descriptors)))
	l := admission.ConnectionLimits{
		Total: admission.Limit{Connections: byDefault, Rate: math.MaxInt32},
		PerIP: math.MaxInt32, Listeners: map[string]admission.Limit{}, Protected: dedicatedListener(n),
	}
	if n == nil {
		return l
	}
	if given := n.Int("max.connections"); given != math.MaxInt32 {
		if l.Total.Connections = min(given, descriptors); given > descriptors && (kind == OnBroker) == n.HasRole(config.RoleBroker) {
			s.env.Logger().Warn("max.connections does not fit into the open file limit, so a lower value applies; raise ulimit -n",
				"configured", given, "applied", descriptors, "openFileLimit", s.o.Resources.OpenFiles)
		}
	}
	l.Total.Rate, l.PerIP = n.Int("max.connection.creation.rate"), n.Int("max.connections.per.ip")
	l.Overrides, _ = n.ConnectionOverrides() // config has validated them
	l.MaxDelay = time.Duration(n.Int("quota.window.size.seconds")) * time.Second
	l.RateWindow = time.Duration(max(n.Int("quota.window.num")-1, 1)) * l.MaxDelay
	for _, listener := range n.Listeners {
		own := func(key string, fallback int) int {
			if text, ok := n.Lookup(config.ListenerKey(listener.Name, key)); ok {
				fallback, _ = strconv.Atoi(text)
			}
			return fallback
		}
		l.Listeners[listener.Name] = admission.Limit{
			Connections: own("max.connections", max(l.Total.Connections, byDefault)),
			Rate:        own("max.connection.creation.rate", math.MaxInt32),
		}
	}
	return l
}

// dedicatedListener names the inter-broker listener if the broker has another one for clients.
func dedicatedListener(n *config.Node) string {
	if n != nil {
		for _, l := range n.Listeners {
			if l.Name != n.InterBrokerListener && !n.IsControllerListener(l.Name) {
				return n.InterBrokerListener
			}
		}
	}
	return ""
}

func (s *Server) newGate(name string, kind Kind) *admission.Gate {
	if name == dedicatedListener(s.o.Settings) {
		return s.connections[kind].Gate(name, s.interBroker)
	}
	return s.connections[kind].Gate(name, s.memory[kind])
}

// Reconfigure applies the connection limits of new effective settings.
func (s *Server) Reconfigure(n *config.Node) {
	for kind, c := range s.connections {
		c.Configure(s.connectionLimits(Kind(kind), n))
	}
}

// MaxElements is the most array elements that one request may have in total.
func (s *Server) MaxElements() int { return s.maxElements }

// Usage sums up the use of all budgets. Any goroutine.
func (s *Server) Usage() (u admission.Usage) {
	s.interBroker.AddUsage(&u)
	for kind, m := range s.memory {
		m.AddUsage(&u)
		u.Rejected += s.connections[kind].Rejected()
	}
	return u
}

// decode reads the body of a request within the limit on elements, and charges for the result.
func (k *connection) decode(x exchange, h header) error {
	k.decoding = x.base()
	k.decoder.Reset(h.body)
	k.decoder.LimitElements(min(admission.FreeElements, k.s.maxElements), k)
	err := x.decode(&k.decoder, h.version)
	if elements := k.decoder.Elements(); elements > k.s.maxElements {
		err = fmt.Errorf("it has more than %d array elements (ottla.request.max.elements)", k.s.maxElements)
	} else if err == nil {
		k.decoding.lease.Decoded(elements)
	}
	k.decoding = nil
	k.decoder.Reset(nil) // an idle connection must not keep its last frame alive
	return err
}

// MoreElements implements wire.ElementBudget. Each element takes at least one byte of the frame.
func (k *connection) MoreElements(need int) int {
	most := min(k.s.maxElements, k.decoding.size)
	if need > most {
		return 0
	}
	return k.decoding.lease.Grow(need, most)
}

// park charges a request that waits as long as its client chooses to the budget for such requests.
// Without room there, a Fetch becomes a short poll; for the others park returns false.
func (k *connection) park(x exchange) bool {
	lease := &x.base().lease
	switch req := x.request().(type) {
	case *protocol.FetchRequest:
		req.MaxWaitMs = k.pollWait(lease, req.MaxWaitMs)
	case *protocol.ShareFetchRequest:
		req.MaxWaitMs = k.pollWait(lease, req.MaxWaitMs)
	case *protocol.JoinGroupRequest, *protocol.SyncGroupRequest:
		return lease.Park(false)
	}
	return true
}

// pollWait returns how many milliseconds a poll may wait.
func (k *connection) pollWait(lease *admission.Lease, askedMs int32) int32 {
	wait := time.Duration(askedMs) * time.Millisecond
	if wait > shortPoll && !lease.Park(true) {
		wait = shortPoll
	}
	if idle := k.s.o.IdleTimeout; idle > 0 {
		wait = min(wait, idle) // by then the connection is closed
	}
	return int32(wait.Milliseconds())
}

// responseCost estimates the memory that an encoded response holds until it is written.
func (x *call) responseCost() int64 {
	if x.buf == nil {
		return 0
	}
	cost := int64(cap(x.buf.B))
	if x.release != nil { // a Fetch keeps the state of its partitions, about ten times their encoding
		cost += 10 * int64(len(x.buf.B))
	}
	if x.again == nil { // the handler may still refer to the request
		cost += int64(x.size)
	}
	return cost
}
