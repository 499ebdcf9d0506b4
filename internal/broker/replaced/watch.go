package replaced

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// staleAfter is the age at which the applied metadata counts as stale. The active controller
	// writes a record every metadata.max.idle.interval.ms, by default every 500 ms.
	staleAfter = 2 * time.Second
	// probeInterval is the time between checks while the metadata is stale.
	probeInterval = 250 * time.Millisecond
)

// Options configure a Watch.
type Options struct {
	Env        env.Env
	Config     *config.Node
	Dialer     rpc.Dialer // for the inter-broker listener
	Conditions *condition.Set
	// HeartbeatSilence returns the time since the last successful heartbeat.
	HeartbeatSilence func() time.Duration
	// DiskStalled reports whether an append hangs.
	DiskStalled func() bool
	// Refuse closes the broker's connections, and from then on each connection that sends a request
	// for which filter returns true. With a nil filter, it only ends the refusals.
	Refuse func(filter func(protocol.Request) bool)
}

// partitionID identifies a partition also across the deletion and recreation of its topic.
type partitionID struct {
	topic uuid.UUID
	index int32
}

// evidence says that a peer knows a later leader epoch than the one in which this broker leads.
type evidence struct {
	leaderEpoch int32 // this broker's
	foundAt     time.Duration
}

// appliedImage is an image that the replicas and coordinators have applied, and when.
type appliedImage struct {
	*image.Image
	at time.Duration
}

// Watch probes the other replicas while the broker's metadata is stale.
type Watch struct {
	Options
	queue          env.Queue
	sessionTimeout time.Duration
	noOpInterval   time.Duration // metadata.max.idle.interval.ms; 0 if an idle controller writes nothing

	applied  atomic.Pointer[appliedImage]
	refusing atomic.Bool // filter is not nil

	// The fields below are owned by the queue.
	peers       []*peer       // nil while the metadata advances
	peersOf     *image.Topics // from which the peers' partitions were listed
	listedAt    time.Duration
	lastAnswer  time.Duration          // the latest sign of any peer
	lastStale   time.Duration          // when a check last found the metadata stale
	mayBeBehind bool                   // a peer has later metadata, or does not tell
	clients     map[string]*rpc.Client // by address
	superseded  map[partitionID]evidence
	filter      *filter // the one in force, or nil
	closed      bool
}

// New returns a Watch that starts with the first image that is published to it.
func New(o Options) *Watch {
	return &Watch{
		Options: o, queue: o.Env.NewQueue("leadership-check"), superseded: map[partitionID]evidence{},
		clients:        map[string]*rpc.Client{},
		sessionTimeout: o.Config.Duration("broker.session.timeout.ms"),
		noOpInterval:   o.Config.Duration("metadata.max.idle.interval.ms"),
	}
}

// Name implements image.Publisher.
func (w *Watch) Name() string { return "leadership-check" }

// OnControllerChange implements image.Publisher.
func (w *Watch) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate implements image.Publisher. It is not called while an earlier publisher hangs.
func (w *Watch) OnMetadataUpdate(_ *image.Delta, img *image.Image, _ image.Manifest) {
	previous := w.applied.Swap(&appliedImage{img, w.Env.Monotonic()})
	switch {
	case previous == nil:
		w.queue.After(staleAfter, "check", w.checkPeriodically)
	case w.refusing.Load():
		w.queue.Post("new metadata", w.updateFilter)
	}
}

// Close stops the checks.
func (w *Watch) Close() {
	w.queue.Post("close", func() {
		w.closed = true
		w.closeClients()
		w.queue.Close(nil)
	})
}

// checkPeriodically probes the peers if the metadata is stale. Otherwise it sleeps until the
// metadata could be.
func (w *Watch) checkPeriodically() {
	if w.closed {
		return
	}
	applied := w.applied.Load()
	age := w.Env.Monotonic() - applied.at
	if w.isStale(age) {
		w.lastStale = w.Env.Monotonic()
		w.listPeers(applied.Image)
		for _, p := range w.peersToProbe() {
			w.probe(p)
		}
	} else {
		w.forgetPeers()
	}
	if w.Env.Monotonic()-w.lastStale > keepConnections {
		w.closeClients()
	}
	w.updateFilter()
	w.queue.After(max(staleAfter-age, probeInterval), "check", w.checkPeriodically)
}

// isStale reports whether metadata of this age may be outdated. If an idle controller writes no
// records, the age alone shows nothing, and a second sign is needed.
func (w *Watch) isStale(age time.Duration) bool {
	return age >= staleAfter &&
		(w.noOpInterval > 0 && age >= 4*w.noOpInterval || w.DiskStalled() || w.HeartbeatSilence() > w.sessionTimeout/2)
}

// updateFilter drops the evidence that the metadata has caught up with, and puts the filter for the
// remaining evidence in force.
func (w *Watch) updateFilter() {
	img := w.applied.Load().Image
	maps.DeleteFunc(w.superseded, func(id partitionID, e evidence) bool {
		t := img.Topics.ByID(id.topic)
		return t == nil || img.Topics.Partition(t.Name, id.index).LeaderEpoch > e.leaderEpoch
	})
	next := w.buildFilter(img)
	switch {
	case next == nil && w.filter == nil:
	case next == nil:
		w.Refuse(nil)
		w.Conditions.Clear(condition.BrokerReplaced, condition.Subject{})
		w.Env.Logger().Info("Serving all requests again", "broker", w.Config.NodeID,
			"reason", "the broker has current metadata, or reaches other nodes")
	case w.filter != nil && w.filter.covers(next):
		return // the old filter stays until all is well, so that connections are not closed again
	default:
		w.Refuse(next.refuses)
		w.report(next)
	}
	w.filter = next
	w.refusing.Store(next != nil)
}

// buildFilter returns the filter for the current evidence, or nil if there is none.
func (w *Watch) buildFilter(img *image.Image) *filter {
	// After a controller failover, a peer may get the same records just before this broker does, so
	// evidence normally counts only after probeInterval. A broker whose session has expired does not wait.
	sessionExpired := w.HeartbeatSilence() > w.sessionTimeout
	var lost []partitionID
	for id, e := range w.superseded {
		if sessionExpired || w.Env.Monotonic()-e.foundAt >= probeInterval {
			lost = append(lost, id)
		}
	}
	switch {
	case len(lost) > 0:
		return newFilter(img, lost, true)
	case w.isIsolated():
		return newFilter(img, w.partitionsWithSuccessor(img), false)
	}
	return nil
}

// isIsolated reports whether the broker's session has run out while no peer responds. The broker
// cannot tell whether the others have failed or have replaced it. Either way its writes cannot commit.
func (w *Watch) isIsolated() bool {
	now := w.Env.Monotonic()
	return len(w.peers) > 0 && w.HeartbeatSilence() > w.sessionTimeout &&
		!slices.ContainsFunc(w.peers, func(p *peer) bool { return !p.isProbed || now-p.lastSign < silentAfter })
}

// partitionsWithSuccessor lists the partitions led here that another replica could take over without
// an unclean election.
func (w *Watch) partitionsWithSuccessor(img *image.Image) (ids []partitionID) {
	for _, p := range w.peers {
		for _, led := range p.partitions {
			state := img.Topics.ByID(led.id.topic).Partition(led.id.index)
			if state != nil && len(state.ISR)+len(state.ELR) > 1 {
				ids = append(ids, led.id)
			}
		}
	}
	return ids
}

func (w *Watch) report(f *filter) {
	const proven, isolated = "other brokers know later leader epochs", "neither a controller nor another replica responds"
	reason := isolated
	if f.proven {
		reason = proven
	}
	w.Conditions.Raise(condition.BrokerReplaced, condition.Subject{}, fmt.Sprintf("%s; partitions: %d", reason, len(f.partitions)))
	if w.filter == nil || f.proven != w.filter.proven {
		w.Env.Logger().Warn("Stopped serving partitions because the metadata is outdated; check the network to the controllers, and the disks",
			"broker", w.Config.NodeID, "reason", reason, "count", len(f.partitions), "partitions", logattr.List(f.names()))
	}
}
