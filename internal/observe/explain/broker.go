package explain

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
)

// sharedAddress describes an address of a broker that has none of its own, or returns "". The metadata does not
// say which listener followers use, and brokers may share any other on purpose.
func (l *Ledger) sharedAddress(id int32) (shared string) {
	b := l.End.Cluster.Broker(id)
	if b == nil {
		return ""
	}
	for _, e := range b.Endpoints {
		shared = l.End.Cluster.SharedAddress(id, e.Name)
		if shared == "" {
			break
		}
	}
	return shared
}

// Broker explains a broker.
func (l *Ledger) Broker(id int32) *Explanation {
	x := &Explanation{}
	b := l.End.Cluster.Broker(id)
	x.Ledger = l.brokerEntries(id)
	c := l.condition(id)
	x.Older = c.known && c.since == nil
	x.State = fmt.Sprintf("Broker %d %s.", id, c.state)
	if b == nil || c.reason != "" {
		x.add(c.reason, c.start(id))
	}
	if b == nil {
		return x
	}
	replicas, led, out := 0, 0, 0
	var behind string // a topic in which it is out of sync
	for t := range l.End.Topics.All() {
		for _, p := range t.Partitions {
			if !p.HasReplica(id) {
				continue
			}
			replicas++
			if p.Leader == id {
				led++
			}
			if !slices.Contains(p.ISR, id) {
				out++
				behind = t.Name
			}
		}
	}
	x.State += fmt.Sprintf(" It has %d replicas, leads %d of them, and is out of sync in %d.", replicas, led, out)
	if shared := l.sharedAddress(id); shared != "" {
		x.add(shared+", so clients and followers can reach the wrong one", AddressCure)
	} else if !b.Fenced && out > 0 {
		x.add(fmt.Sprintf("it is out of sync in %d partitions: it is catching up, or its leaders found it slower than replica.lag.time.max.ms allows", out),
			BehindCure(l.End, id, behind))
	}
	return x
}

// BrokerOf returns the broker whose registration a record changes.
func BrokerOf(record metadata.Record) (int32, bool) {
	switch r := record.(type) {
	case *metadata.RegisterBrokerRecord:
		return r.BrokerId, true
	case *metadata.UnregisterBrokerRecord:
		return r.BrokerId, true
	case *metadata.BrokerRegistrationChangeRecord:
		return r.BrokerId, true
	case *metadata.FenceBrokerRecord:
		return r.Id, true
	case *metadata.UnfenceBrokerRecord:
		return r.Id, true
	}
	return 0, false
}

// brokerEntries are the records about the registration of a broker, from its last registration on.
func (l *Ledger) brokerEntries(id int32) (entries []Entry) {
	for _, e := range l.Entries {
		change, isChange := e.Record.(*metadata.BrokerRegistrationChangeRecord)
		if about, ok := BrokerOf(e.Record); !ok || about != id || (isChange && len(registrationChanges(change)) == 0) {
			continue
		}
		if _, ok := e.Record.(*metadata.RegisterBrokerRecord); ok { // the end of the life before tells how this one began
			entries = entries[max(0, len(entries)-2):]
		}
		entries = append(entries, e)
	}
	return entries
}

// condition is what a broker is, since when, why, and what would change that.
type condition struct {
	state, reason, cure string
	since               *Entry // nil: before the ledger begins
	known               bool   // it is registered, or was
}

// condition looks at a broker.
func (l *Ledger) condition(id int32) condition {
	b := l.End.Cluster.Broker(id)
	var last *Entry // that fenced or unfenced it, or made it come or go
	for _, e := range l.brokerEntries(id) {
		if r, ok := e.Record.(*metadata.BrokerRegistrationChangeRecord); !ok || r.Fenced != 0 {
			last = &e
		}
	}
	c := condition{since: last, known: b != nil || last != nil}
	start := fmt.Sprintf("start broker %d", id)
	var registered bool
	if last != nil {
		_, registered = last.Record.(*metadata.RegisterBrokerRecord)
	}
	switch {
	case b == nil && last != nil:
		c.state, c.reason, c.cure = "is not registered", "it was unregistered", start+" to bring it back; it registers by itself"
	case b == nil:
		c.state, c.reason, c.cure = "is not registered", "the metadata log has no record of it", start+", or list the broker ids with ottla metadata-shell ls /image/cluster/brokers"
	case !b.Fenced && b.InControlledShutdown:
		c.state, c.reason = "is in controlled shutdown", "it was asked to stop, and the controller is moving its leaderships"
	case !b.Fenced:
		c.state = "runs"
	case b.InControlledShutdown:
		c.state, c.reason, c.cure = "is fenced", "it was shut down cleanly", start
	case registered:
		c.state = "is fenced"
		c.reason = "it has registered but was never unfenced: it is replaying metadata or recovering its logs, or it crashed meanwhile"
		c.cure = fmt.Sprintf("wait for broker %d; its log shows its progress. If it is not running, start it", id)
	default:
		c.state, c.reason = "is fenced", "it was stopped, has crashed, is frozen, or cannot reach the active controller"
		c.cure = fmt.Sprintf("if broker %d is down, start it; if it runs, its log says why its heartbeats fail", id)
	}
	return c
}

// Condition says what a broker is and since when, why, and what would change that. Unlike Broker it
// does not look at partitions.
func (l *Ledger) Condition(broker int32) (state, reason, cure string) {
	c := l.condition(broker)
	if b := l.End.Cluster.Broker(broker); b == nil || b.Fenced {
		c.state += sinceText(c.since)
	}
	return c.state, c.reason, c.cure
}

// start returns the cure of a broker that is down.
func (c condition) start(broker int32) Cure {
	return Cure{Step: Start, Brokers: []int32{broker}, Text: c.cure}
}
