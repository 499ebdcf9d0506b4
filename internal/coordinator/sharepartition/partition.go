package sharepartition

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
)

var (
	lockDuration   = membership.Setting{Group: "share.record.lock.duration.ms", Broker: "group.share.record.lock.duration.ms"}
	deliveryLimit  = membership.Setting{Group: "share.delivery.count.limit", Broker: "group.share.delivery.count.limit"}
	maxRecordLocks = membership.Setting{Group: "share.partition.max.record.locks", Broker: "group.share.partition.max.record.locks"}
	offsetReset    = membership.Setting{Group: "share.auto.offset.reset"}
	isolationLevel = membership.Setting{Group: "share.isolation.level"}
	renewalEnabled = membership.Setting{Group: "share.renew.acknowledge.enable"}
)

// partition is a share-partition for as long as this broker leads it. Its methods run on its lane's
// queue.
type partition struct {
	window
	lane  *lane
	key   share.Key
	log   Log
	users int // sessions that have it

	// leaderEpoch is the epoch in which the state was read. Writes go on carrying it in later epochs, so
	// that the coordinator fences them if another broker has read the state in between.
	leaderEpoch int32
	stateEpoch  int32
	ready       bool  // the state is read, and a start offset is stored
	verifying   int   // checks that acquisitions wait for
	err         error // why it was dropped
	storedStart int64
	writing     bool
	confirm     []func(error) // wait for the next write
	forwarder   forwarder
	tally       *tally // nil until the state is read

	fetches     []*fetch // wait for records
	recordBytes int      // average size of the records read last
	lockTimer   env.Timer
	lockDue     time.Duration
	unwatch     func()
	wakePosted  atomic.Bool
}

func (p *partition) setting(s membership.Setting) string { return p.lane.host.Setting(p.key.Group, s) }
func (p *partition) number(s membership.Setting) int64 {
	return membership.Number(p.lane.host, p.key.Group, s)
}

func (p *partition) topicName() string {
	topic, _ := p.lane.host.TopicByID(p.key.Topic)
	return topic.Name
}

func (p *partition) logger() *slog.Logger {
	return p.lane.env.Logger().With("group", p.key.Group, "topic", p.topicName(), "partition", p.key.Partition)
}

// watch makes log the partition's log, and has its new records wake the fetches.
func (p *partition) watch(log Log) {
	p.log = log
	p.unwatch = log.OnHighWatermark(func(int64) {
		if p.wakePosted.CompareAndSwap(false, true) {
			p.lane.queue.Post("records to share", func() { p.wakePosted.Store(false); p.wake() })
		}
	})
}

// enterEpoch keeps the locks in a new leader epoch of this broker, as after a reassignment.
func (p *partition) enterEpoch(log Log) {
	p.unwatch()
	if p.watch(log); p.ready {
		p.verify(true)
	} else {
		p.drop(errStale)
	}
}

// The timestamps of ListOffsets that stand for the ends of a log.
const (
	latest   = -1
	earliest = -2
)

// resetOffset applies share.auto.offset.reset.
func (p *partition) resetOffset() (int64, error) {
	strategy := p.setting(offsetReset)
	if strategy == "earliest" {
		return p.log.OffsetAt(earliest)
	}
	if text, ok := strings.CutPrefix(strategy, "by_duration:"); ok {
		age, ok := duration.ParseISO(text)
		if !ok {
			return 0, coordinator.Errorf(kerr.UnknownServerError, "share.auto.offset.reset has an invalid duration: %s", text)
		}
		if offset, err := p.log.OffsetAt(max(p.lane.env.Now().Add(-age).UnixMilli(), 0)); offset >= 0 || err != nil {
			return offset, err
		}
	}
	return p.log.OffsetAt(latest)
}

// wake lets the waiting fetches try again, the oldest first.
func (p *partition) wake() {
	for _, f := range slices.Clone(p.fetches) {
		f.try()
	}
}

// drop forgets the share-partition. The next fetch reads its state again.
func (p *partition) drop(err error) {
	if p.err != nil {
		return
	}
	p.err = err
	delete(p.lane.partitions, p.key)
	if p.unwatch(); p.lockTimer != nil {
		p.lockTimer.Stop()
	}
	p.stopForwarding()
	p.closeTally()
	p.lane.queue.Post("share-partition dropped", p.wake)
	p.lane.closeIfIdle()
}

// dropIfUnused frees what no session needs, so that an idle group's state can be reset or deleted.
func (p *partition) dropIfUnused() {
	if p.users > 0 || !p.ready || p.writing {
		return
	}
	if _, busy := p.find(func(d delivery) bool { return d.state == acquired || d.state == archiving }); !busy {
		p.drop(kerr.NotLeaderOrFollower)
	}
}

// newLock returns the deadline of a lock that starts now.
func (p *partition) newLock() time.Duration {
	deadline := p.lane.env.Monotonic() + duration.Millis(p.number(lockDuration))
	p.expireAt(deadline)
	return deadline
}

func (p *partition) expireAt(deadline time.Duration) {
	if p.lockTimer != nil {
		if p.lockDue <= deadline {
			return
		}
		p.lockTimer.Stop()
	}
	p.lockDue = deadline
	p.lockTimer = p.lane.queue.After(deadline-p.lane.env.Monotonic(), "acquisition locks", func() {
		now := p.lane.env.Monotonic()
		p.lockTimer = nil
		p.releaseWhere(func(d delivery) bool { return d.deadline <= now })
	})
}

// releaseWhere releases the acquired records that match.
func (p *partition) releaseWhere(match func(delivery) bool) {
	if !p.ready {
		return
	}
	for s := range p.all() {
		if s.state == acquired && match(s.delivery) {
			p.release(s)
		} else if s.state == acquired {
			p.expireAt(s.deadline)
		}
	}
	p.save(nil)
}

func (p *partition) release(s *span) {
	if int64(s.count) < p.number(deliveryLimit) {
		p.countRetries(s.size())
		s.become(available)
	} else {
		p.giveUp(s, false)
	}
}
