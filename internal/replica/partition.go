package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/isr"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NoLeader is the leader of a partition that has none.
const NoLeader int32 = -1

// State is a partition's registration in the metadata.
type State = isr.State

// Partition is this broker's replica of a partition (Kafka's Partition). On the leader it also
// tracks the followers, and derives the high watermark from their positions.
type Partition struct {
	Topic string
	ID    uuid.UUID
	Index int32

	m       *Manager
	traffic *PartitionTraffic

	// mu guards the fields below. Appends and reads hold it for reading. A leadership change locks
	// it for writing, and so waits until no operation of the old leader epoch is running.
	mu    sync.RWMutex
	log   logOwner
	state State

	// isrMu guards what leader points to, and orders the updates of the high watermark, which never
	// decreases while this broker leads. The pointer changes under both locks.
	isrMu  sync.Mutex
	leader *leadership

	ext extensions

	lagging          atomic.Bool  // the partition is in Manager.lagging, awaiting the next ISR check
	minISR           atomic.Int32 // min.insync.replicas of the topic
	lastConsumerRead atomic.Int64 // monotonic time of the last consumer read on this follower, or 0
	// positionedEpoch is the last leader epoch in which FetchPosition was called, plus one so that
	// the zero value means "never".
	positionedEpoch atomic.Int32
	// leaderThrottled is set if the topic's configs throttle replication from this replica, and
	// followerThrottled if they throttle replication to it.
	leaderThrottled, followerThrottled atomic.Bool
	lagPlusOne                         atomic.Int64 // see FollowerLag
	unflushedAppends                   atomic.Int64 // those that flushBehind has yet to cover; it runs while there are any

	// The requests in the purgatory that wait for this partition.
	fetches  purgatory.WatchList // wait for the log end offset, the high watermark or the last stable offset
	produces purgatory.WatchList // wait for the high watermark
	deletes  purgatory.WatchList // wait for the low watermark

	subscribers subscribers                              // the fetch sessions to notify of a change
	listeners   atomic.Pointer[[]*highWatermarkListener] // the coordinators' high watermark callbacks
}

// Name returns the partition's topic and index.
func (p *Partition) Name() TopicPartition { return TopicPartition{Topic: p.Topic, Partition: p.Index} }

// IsOffline reports whether the replica has lost its log until the broker restarts.
func (p *Partition) IsOffline() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.log.state == logOffline
}

// isStopped reports whether the replica is deleted, or the Manager is closing.
func (p *Partition) isStopped() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.log.isStopped() || p.m.closed.Load()
}

// Log returns the replica's log, or nil while it is offline or lent.
func (p *Partition) Log() Log {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.log.current
}

// Leadership returns the leader and its epoch as this replica knows them.
func (p *Partition) Leadership() (leader, epoch int32) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.state.Leader, p.state.LeaderEpoch
}

// IsLeader reports whether this broker leads the partition.
func (p *Partition) IsLeader() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.isLeader()
}

// State returns the partition's latest state. The caller must not modify its slices.
func (p *Partition) State() State {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.state
}

// HighWatermark returns the end of the committed records, or 0 if the log is offline.
func (p *Partition) HighWatermark() int64 {
	if l := p.Log(); l != nil {
		return l.HighWatermark()
	}
	return 0
}

// Arguments of logForRead.
const (
	noLeaderEpoch int32 = -1    // the request has no leader epoch to check
	leaderOnly          = true  // only the leader may serve the request
	anyReplica          = false // a follower may serve it too
)

// logForRead returns the log for a request that reads it. It checks the request's leader epoch,
// unless that is noLeaderEpoch, and, if onlyLeader is set, that this broker leads. The caller holds
// mu.
func (p *Partition) logForRead(epoch int32, onlyLeader bool) (Log, error) {
	switch {
	case p.log.isStopped():
		return nil, p.m.notHostedError(p.Topic, p.Index)
	case p.log.state == logLent:
		return nil, kerr.NotLeaderOrFollower
	case p.log.state == logOffline:
		return nil, kerr.KafkaStorageError
	}
	if err := p.state.CheckLeaderEpoch(epoch); err != nil {
		return nil, err
	}
	if onlyLeader && !p.isLeader() {
		return nil, kerr.NotLeaderOrFollower
	}
	return p.log.current, nil
}

// isThrottledFor reports whether the leader's replication throttle applies to a follower. The
// throttle never applies to a member of the ISR. The caller holds mu, and this broker leads.
func (p *Partition) isThrottledFor(follower int32) bool {
	return p.leaderThrottled.Load() && !slices.Contains(p.state.ISR, follower)
}

// hasFollower reports whether id is a broker other than this one that has a replica of the
// partition. The caller holds mu.
func (p *Partition) hasFollower(id int32) bool {
	return id != p.m.cfg.NodeID && slices.Contains(p.state.Replicas, id)
}

// diskError makes sure that an error from the log carries a protocol error code. An error that
// already has a code is returned as it is. Damaged data becomes CORRUPT_MESSAGE, and anything else
// KAFKA_STORAGE_ERROR.
func diskError(err error) error {
	var protocolErr *kerr.Error
	if err == nil || errors.As(err, &protocolErr) {
		return err
	}
	var damage *storage.DamageError
	if errors.As(err, &damage) { // the disk works; only this range of the log is damaged
		return fmt.Errorf("%w: %w", kerr.CorruptMessage, err)
	}
	return fmt.Errorf("%w: %w", kerr.KafkaStorageError, err)
}
