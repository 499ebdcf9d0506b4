package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/ackgate"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/replica/throttle"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NoLeader is the leader of a partition that has none.
const NoLeader int32 = -1

// State is a partition's registration in the metadata.
type State struct {
	Replicas, ISR, Adding, Removing []int32
	ELR                             []int32 // includes the replicas that have just left the ISR, until the metadata decides
	Leader                          int32
	LeaderEpoch, PartitionEpoch     int32
	Directory                       uuid.UUID // of this broker's replica
}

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
	mu        sync.RWMutex
	log       Log  // nil if its directory is offline, and while isCutting is set
	isCutting bool // a failback is removing records from the log; see applyCut
	// future is the copy that will replace log, during a move between log directories.
	future Log
	// futureDirReported is set once the controller has been told the future log's directory. While
	// it is set, the current directory must not be reported, because that would undo the report.
	futureDirReported atomic.Bool
	state             State
	// isLeader is true if state.Leader is this broker and the log is online. Every client append
	// happens while it is true and carries state.LeaderEpoch, so an epoch has at most one writer.
	isLeader         bool
	deleted          bool  // the replica was deleted, or the Manager was closed
	epochStartOffset int64 // the log end offset when this broker became leader in the current epoch

	// followersMu guards followers, pendingISR and deletedBelow, and orders the updates of the high watermark.
	// While this broker leads, the high watermark never decreases, and it is at most the log end
	// offset of every replica in the ISR.
	followersMu sync.Mutex
	followers   []follower     // sorted by broker id; empty unless this broker leads
	pendingISR  *pendingChange // the change that awaits the controller's decision, or nil
	// deletedBelow is the highest low watermark that a client may have been told. It does not follow the
	// log start offset, which a follower might never reach while records are deleted all the time.
	deletedBelow int64

	gate ackgate.Gate

	lagging          atomic.Bool  // the partition is in Manager.lagging, awaiting the next ISR check
	minISR           atomic.Int32 // min.insync.replicas of the topic
	appendedTo       atomic.Int64 // the log end offset after the last append as leader; it only paces the pushes
	awaitedTo        atomic.Int64 // the same for the last append whose writer waits for the followers
	lastConsumerRead atomic.Int64 // monotonic time of the last consumer read on this follower, or 0
	// positionedEpoch is the last leader epoch in which FetchPosition was called, plus one so that
	// the zero value means "never".
	positionedEpoch atomic.Int32
	// leaderThrottled is set if the topic's configs throttle replication from this replica, and
	// followerThrottled if they throttle replication to it.
	leaderThrottled, followerThrottled atomic.Bool
	// balancerCopy is set while the balancer adds this replica, and balancerRelocation while it moves
	// the replica to another log directory.
	balancerCopy       atomic.Pointer[throttle.Backlog]
	balancerRelocation atomic.Bool
	tombstonesHeld     atomic.Bool // the TombstonesHeld condition is raised
	// behindSinceMs is the wall-clock time of this follower's last append before it fell behind the
	// leader's high watermark, or notBehind or copyingFromEmpty.
	behindSinceMs    atomic.Int64
	startOverRequest atomic.Pointer[StartOverRequest] // see RequestStartOver
	recopy           atomic.Pointer[recopy]           // set while an old log is set aside; changed under mu
	lagPlusOne       atomic.Int64                     // see FollowerLag

	// The requests in the purgatory that wait for this partition.
	fetches  purgatory.WatchList // wait for the log end offset, the high watermark or the last stable offset
	produces purgatory.WatchList // wait for the high watermark
	deletes  purgatory.WatchList // wait for the low watermark

	subscribers subscribers                              // the fetch sessions to notify of a change
	listeners   atomic.Pointer[[]*highWatermarkListener] // the coordinators' high watermark callbacks
}

// follower is the leader's view of another replica (Kafka's Replica).
type follower struct {
	id           int32
	inISR        bool
	joining      bool  // a proposal to add this follower to the ISR is pending
	brokerEpoch  int64 // from its last fetch; -1 if the fetch had none (KIP-903)
	logEnd       int64 // its last fetch offset, below which it has every record; -1 if unknown
	logStart     int64
	lastCaughtUp time.Duration // monotonic time at which it last had the leader's whole log
	lastFetch    time.Duration // monotonic time of its last fetch
	// lastFetchLeaderEnd is the leader's log end offset at lastFetch. A follower that reaches this
	// offset was caught up as of that time.
	lastFetchLeaderEnd int64
	// entry is this partition's entry in the follower's fetch session, or nil.
	entry    *sessionPartition
	refusals refusals
	slow     slowPeriod
	// sentOffset is the last fetch offset below the high watermark for which the follower got records,
	// and timesSent counts those responses; see checkResend.
	sentOffset, timesSent int64
	mayJoinAt             time.Duration // it stays outside the ISR until this monotonic time; see releaseFollower
}

// Name returns the partition's topic and index.
func (p *Partition) Name() TopicPartition { return TopicPartition{Topic: p.Topic, Partition: p.Index} }

// IsOffline reports whether the replica has lost its log until the broker restarts.
func (p *Partition) IsOffline() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.log == nil && !p.isCutting
}

// Log returns the replica's log, or nil if the replica is offline or a failback is cutting it.
func (p *Partition) Log() Log {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.log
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
	return p.isLeader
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
	case p.deleted:
		return nil, p.m.notHostedError(p.Topic, p.Index)
	case p.isCutting:
		return nil, kerr.NotLeaderOrFollower
	case p.log == nil:
		return nil, kerr.KafkaStorageError
	case epoch >= 0 && epoch < p.state.LeaderEpoch:
		return nil, kerr.FencedLeaderEpoch
	case epoch >= 0 && epoch > p.state.LeaderEpoch:
		return nil, kerr.UnknownLeaderEpoch
	case onlyLeader && !p.isLeader:
		return nil, kerr.NotLeaderOrFollower
	}
	return p.log, nil
}

// applyState makes the replica leader or follower, as the metadata says, and reports whether the
// leader epoch is new. log is given on the first call only, and is nil if it could not be opened.
func (p *Partition) applyState(s State, log Log) (newEpoch bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.PartitionEpoch < p.state.PartitionEpoch { // an AlterPartition response has already brought a newer state
		return false
	}
	if log != nil {
		p.log = log
		if p.m.logs.FollowsCrash() {
			p.gate.SetRecovered(log.EndOffset())
		}
	}
	newEpoch = s.LeaderEpoch > p.state.LeaderEpoch || p.state.PartitionEpoch < 0
	p.enterState(s, newEpoch)
	return newEpoch
}

// enterState takes the role that a state gives this broker. The caller holds Manager.applyMu and mu.
func (p *Partition) enterState(s State, newEpoch bool) {
	var err error
	newPartitionEpoch := s.PartitionEpoch > p.state.PartitionEpoch
	if p.log != nil && newEpoch {
		p.log.Absences().ForgetCopies()
		p.interruptRecopy(s)
		p.applyCut(s)
	}
	p.state = s
	p.trackAbsences()
	p.isLeader = s.Leader == p.m.cfg.NodeID && p.log != nil
	if p.isLeader {
		if newEpoch {
			p.epochStartOffset = p.log.EndOffset()
			p.gate.Lead(s.LeaderEpoch, p.log.HighWatermark(), p.epochStartOffset)
			// Store the epoch's start offset now, before the epoch has any records, because
			// followers may already ask where the previous epoch ends (KIP-279).
			err = p.log.AssignEpochStart(s.LeaderEpoch, p.epochStartOffset)
			err = errors.Join(err, p.log.TrimCompactionHistory())
		}
		p.resetFollowers(newEpoch, newPartitionEpoch)
		p.advanceHighWatermark()
	} else {
		p.gate.Follow()
		p.followersMu.Lock()
		p.followers, p.pendingISR = nil, nil
		p.followersMu.Unlock()
	}
	if err != nil {
		p.m.env.Logger().Error("Cannot record a new leader epoch; check the disk",
			"topic", p.Topic, "partition", p.Index, "leaderEpoch", s.LeaderEpoch, "error", err)
	}
}

// resetFollowers rebuilds the followers from the replica list and the ISR. newEpoch means that the
// leader epoch has changed. A new partition epoch discards any pending ISR change: the controller
// has either applied that change or will reject it. The caller holds mu.
func (p *Partition) resetFollowers(newEpoch, newPartitionEpoch bool) {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	if newPartitionEpoch {
		p.pendingISR = nil
	}
	if newEpoch {
		p.deletedBelow = p.log.StartOffset()
	}
	now := p.m.env.Monotonic()
	old := p.followers // empty unless this broker was already the leader
	followers := make([]follower, 0, max(len(p.state.Replicas)-1, 0))
	for _, id := range p.state.Replicas {
		if id == p.m.cfg.NodeID {
			continue
		}
		f := follower{id: id, brokerEpoch: -1, logEnd: -1, logStart: -1}
		if i := slices.IndexFunc(old, func(f follower) bool { return f.id == id }); i >= 0 {
			f = old[i]
		}
		if newEpoch && f.inISR && !slices.Contains(p.state.ISR, id) {
			// The controller has removed the follower. Its idle fetch session must not make it look
			// caught up in the new epoch, or the high watermark would keep waiting for it.
			f.entry = nil
		}
		if newPartitionEpoch {
			f.refusals = refusals{}
		}
		f.inISR = slices.Contains(p.state.ISR, id)
		f.joining = f.joining && !newPartitionEpoch
		if newEpoch {
			f.lastFetchLeaderEnd = p.epochStartOffset
			f.lastFetch = 0
			f.lastCaughtUp = 0
			if f.inISR {
				f.lastFetch, f.lastCaughtUp = now, now
			}
		}
		followers = append(followers, f)
	}
	slices.SortFunc(followers, func(a, b follower) int { return int(a.id) - int(b.id) })
	p.followers = followers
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

// stop takes the replica out of service for good, and completes the requests that wait for it.
func (p *Partition) stop() {
	p.mu.Lock()
	p.deleted, p.isLeader = true, false
	p.gate.Follow() // an append that has left mu may not have passed the gate yet
	if r := p.recopy.Load(); r != nil {
		_ = r.old.CloseFiles() // it has only been read
	}
	p.mu.Unlock()
	p.wake()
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
