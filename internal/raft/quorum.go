package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/structures/latency"
)

// Quorum runs the KRaft protocol on one node, as a voter or as an observer.
type Quorum struct {
	env    env.Env
	cfg    Config
	logger *slog.Logger
	queue  env.Queue
	net    transport

	raftLog           *raftlog.Log
	highWatermarkFile *raftlog.HighWatermarkFile // see committed.go
	history           *voterset.History
	accumulator       *batchAccumulator
	openedWithLoss    bool // see lost_records.go

	// Only code on the queue may use the following fields, up to and including steps.

	// election is the content of the quorum-state file, and is assigned only after that file is
	// durable. The epoch never decreases, and within an epoch the leader and the vote are each set
	// at most once.
	election        quorumstate.Election
	leaderEndpoints []Endpoint // the endpoints of election.LeaderID, if known
	state           state
	// votesSinceLeader counts the epochs in which this process has voted, also for itself, since it
	// last fetched from a leader or committed as one. The distance between the epoch and the log's
	// last epoch would also count a lagging log, a restart and a peer's jump to a high epoch.
	votesSinceLeader int
	// generation counts transitions. Timers and requests carry the generation that started them, so
	// that their results are recognized as stale in a later state.
	generation uint64
	timers     []env.Timer // pending timers of this generation
	// highWatermark is the offset below which a majority of the voters has every record, or -1
	// until that is known. It never decreases, and log start <= highWatermark <= log end.
	highWatermark int64
	listeners     []*listenerContext
	// uncommitted holds the batches that this node has appended as leader, until they are committed
	// and delivered. Listeners can then receive them without a read from disk.
	uncommitted    []Batch
	deliverPosted  bool // a continueDelivery event is in the queue
	parkedFetches  []*parkedFetch
	retentionTimer env.Timer

	started  bool
	stopping *shutdown // set once Shutdown was called
	stopped  bool      // after a disk fault or a completed shutdown

	bootstrapCursor          int             // 1-based index of the bootstrap server that was tried last; 0 at first
	fetchesInFlight          map[string]bool // by address; includes fetches that were sent in an earlier state
	isFounder                bool            // see founder.go
	reportedEarlierFollowers []int32         // see founder.go
	wasVoter                 bool            // this replica has been seen in a committed voter set

	lastChecked  checkedState // what checkInvariants saw after the previous event
	diagnostics  diagnostics
	loggedLeader LeaderAndEpoch // the leader in the last "Following quorum leader" log line
	currentEvent Event          // nil between events
	steps        []Step         // recent transitions and votes, for Status

	view atomic.Pointer[view]
	// highWatermarkAtJoin is the first high watermark that a leader reported to this node, or 0.
	highWatermarkAtJoin atomic.Int64
	// leaderReport is what the last Fetch response said about the leader's log, or nil.
	leaderReport atomic.Pointer[leaderReport]
	listenerLag  listenerLag

	// CommitLatency measures, on the leader, the time from a batch's append to its commit.
	// The append's timestamp is rounded down to a millisecond, so the figure is up to 1 ms too high.
	CommitLatency latency.Histogram
	Counters      Counters
}

// view is the state as of the last event, published for other goroutines.
type view struct {
	leader         LeaderAndEpoch
	leaderAddress  string
	votedFor       int32
	highWatermark  int64
	endOffset      int64
	kraftVersion   int16
	voters         *VoterSet
	isJoining      bool
	reportedVoters *VoterSet // the leader's leaderState.reportedVoters; nil on other nodes
}

// Open loads the metadata log, its snapshots and quorum-state, and creates the log's directory if
// necessary. The quorum does nothing until Start.
func Open(e env.Env, cfg Config) (*Quorum, error) {
	segments, err := raftlog.OpenSegments(e, cfg.LogDir(), cfg.SegmentOptions())
	if err != nil {
		return nil, fmt.Errorf("open metadata log: %w", err)
	}
	q, err := open(e, cfg, segments)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open metadata log: %w", err), segments.Close())
	}
	cfg.Dialer.Traffic = &q.Counters.Channel
	cfg.Dialer.IsSettingUp = q.isSettingUp
	q.net = newRPCTransport(e, cfg.Dialer, cfg.NodeID)
	return q, nil
}

func open(e env.Env, cfg Config, segments raftlog.Segments) (*Quorum, error) {
	q := &Quorum{
		env: e, cfg: cfg, logger: e.Logger(),
		history:         voterset.NewHistory(voterset.New(cfg.StaticVoters...)),
		accumulator:     newBatchAccumulator(cfg.MaxBatchBytes),
		state:           &unattachedState{},
		highWatermark:   -1,
		fetchesInFlight: map[string]bool{},
	}
	var err error
	if q.raftLog, err = raftlog.Load(e, cfg.LogDir(), segments); err != nil {
		return nil, err
	}
	if err := q.loadHistory(); err != nil {
		return nil, err
	}
	if err := q.loadFounder(); err != nil {
		return nil, err
	}
	q.highWatermarkFile = raftlog.LoadHighWatermark(e.FS(), cfg.LogDir())
	if q.election, err = quorumstate.Read(e.FS(), cfg.LogDir()); err != nil {
		return nil, err
	}
	if err := q.checkKnowsItsVoters(); err != nil {
		return nil, err
	}
	q.openedWithLoss = q.hasLostLastCopy()
	q.logger.Debug("Loaded metadata log", "dir", cfg.LogDir(), "logEndOffset", q.raftLog.EndOffset(),
		"snapshots", q.raftLog.Snapshots(), "epoch", q.election.Epoch, "voters", q.voters().IDs())
	q.publish()
	q.queue = e.NewQueue("raft")
	return q, nil
}

// loadHistory rebuilds the voter history from the latest snapshot and the log.
func (q *Quorum) loadHistory() error {
	if err := q.raftLog.LoadHistory(q.history); err != nil {
		return err
	}
	if id, ok := q.raftLog.LatestSnapshot(); ok {
		q.noteWasVoter(id.EndOffset)
	}
	return nil
}

// checkKnowsItsVoters stops a voter of a static quorum whose settings no longer list the voters. It would never vote
// again, and once all have such settings, no leader is elected.
func (q *Quorum) checkKnowsItsVoters() error {
	if !q.cfg.Voter || len(q.cfg.StaticVoters) > 0 || q.history.Latest().KRaftVersion >= 1 {
		return nil
	}
	earlier, err := quorumstate.ReadStaticVoters(q.env.FS(), q.cfg.LogDir())
	if err != nil || earlier.Get(q.cfg.NodeID) == nil {
		return err
	}
	return fmt.Errorf("this controller has voted in a static quorum of the nodes %v, but controller.quorum.voters is not set. No data was changed. "+
		"To make the quorum dynamic, start the controllers with their earlier settings, run ottla features upgrade --feature kraft.version=1, "+
		"and only then remove that setting", earlier.IDs())
}

// publish updates the view for other goroutines.
func (q *Quorum) publish() {
	latest := q.history.Latest()
	v := view{
		leader:        LeaderAndEpoch{q.election.LeaderID, q.election.Epoch},
		highWatermark: q.highWatermark,
		endOffset:     q.raftLog.EndOffset(),
		kraftVersion:  latest.KRaftVersion,
		voters:        latest.Voters,
		leaderAddress: q.leaderAddress(),
		votedFor:      q.election.Voted.ID,
		isJoining:     q.cfg.AutoJoin && latest.KRaftVersion >= 1 && !q.wasVoter && !q.history.WasVoter(q.cfg.key(), q.highWatermark),
	}
	if l, ok := q.state.(*leaderState); ok {
		v.endOffset = l.syncedOffset
		if latest.KRaftVersion < 1 {
			v.reportedVoters = l.reportedVoters
		}
	} else if q.election.LeaderID == q.cfg.NodeID {
		v.leader.LeaderID = NoNode // this node has resigned
	}
	if old := q.view.Load(); old == nil || *old != v {
		q.view.Store(&v)
	}
}

func (q *Quorum) voters() *VoterSet { return q.history.Latest().Voters }

// isVoter reports whether this replica may start an election. That is true if it is in the voter
// set, and also if it was removed by a change that may not be committed yet.
//
// The second case prevents a deadlock (Raft dissertation, 4.2.2). The other voters may not have the
// removal and so still need this replica's vote. This replica rejects them because its log is
// longer, so only it can win. Its vote for itself does not count.
func (q *Quorum) isVoter() bool {
	self := q.cfg.key()
	return q.cfg.Voter && (q.voters().Contains(self) || q.history.Previous(q.highWatermark).Contains(self))
}

// LeaderAndEpoch returns the current epoch and its leader, as far as this node knows.
func (q *Quorum) LeaderAndEpoch() LeaderAndEpoch { return q.view.Load().leader }

// HighWatermark returns the offset below which all records are committed, or -1 if it is unknown.
func (q *Quorum) HighWatermark() int64 { return q.view.Load().highWatermark }

// CoversJoin reports whether a listener that has applied the records up to offset has caught up
// with the cluster. That is the case once it has every record that was committed when this node
// first fetched from a leader. HighWatermark cannot tell this, because a follower caps its high
// watermark at its own log end offset.
func (q *Quorum) CoversJoin(offset int64) bool {
	joined := q.highWatermarkAtJoin.Load()
	return joined > 0 && offset+1 >= joined
}

// LogEndOffset returns the offset after the last record in the log.
func (q *Quorum) LogEndOffset() int64 { return q.view.Load().endOffset }

// Voters returns the latest voter set, committed or not.
func (q *Quorum) Voters() *VoterSet { return q.view.Load().voters }

// IsJoining reports whether auto-join has yet to make this controller a voter, in a committed voter set.
func (q *Quorum) IsJoining() bool { return q.view.Load().isJoining }

// KRaftVersion returns the level of kraft.version.
func (q *Quorum) KRaftVersion() int16 { return q.view.Load().kraftVersion }

// LatestSnapshot returns the newest snapshot on disk.
func (q *Quorum) LatestSnapshot() (SnapshotID, bool) { return q.raftLog.LatestSnapshot() }

// PrepareAppend assigns the next offsets to records, all in one batch, and returns the last offset.
// Nothing is written before SchedulePreparedAppend. The caller must not modify the records
// afterwards.
//
// It fails with ErrNotLeader, with ErrEpochFenced if this node leads a later epoch, or with
// ErrBatchTooLarge.
func (q *Quorum) PrepareAppend(epoch int32, records []metadata.Versioned) (last int64, err error) {
	return q.accumulator.prepare(epoch, records, q.env.Now().UnixMilli())
}

// SchedulePreparedAppend starts writing the prepared records. They commit once a majority has
// synced them.
func (q *Quorum) SchedulePreparedAppend() {
	if q.accumulator.markScheduled() {
		q.post(appendScheduled{})
	}
}

// Register adds a listener. A Listener receives everything from the beginning: the bootstrap
// records or a snapshot, then the committed records, then the leader.
func (q *Quorum) Register(l LeaderListener) { q.post(listenerRegistration{l}) }

// Start joins the quorum. A sole voter becomes leader within that first event, unless it is about to found
// a quorum that others join automatically.
func (q *Quorum) Start() { q.post(start{}) }

// Resign gives up leadership, unless the quorum has already left the given epoch.
func (q *Quorum) Resign(epoch int32) { q.post(resign{epoch}) }
