package report

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/storage/stall"
	"github.com/ottla-io/ottla/internal/uuid"
)

// retryDelay is the pause after the active controller has not accepted a report of logs.
const retryDelay = 100 * time.Millisecond

// Options configure a Reporter.
type Options struct {
	Network
	// Local handles a report inside the process. It is nil unless this node is a controller.
	Local func(*protocol.ReportRequest) *protocol.ReportResponse
	// BrokerEpoch returns the epoch of the broker's registration, or -1.
	BrokerEpoch func() int64

	ReportLogs bool // ottla.unclean.recovery.enable
	Replicas   *replica.Manager
	Image      func() *image.Image // the latest that the broker has begun to apply
	LogDirs    []uuid.UUID

	ReportHealth bool // ottla.demotion.enable
	// The sources of the health report must not block. HeartbeatOverdue returns how long ago the
	// response to a heartbeat was due, or 0.
	Stall            func() stall.Reading
	SlowCheckpoint   func() time.Duration
	SilentLeaders    func(atLeast time.Duration) []protocol.SilentLeader
	HeartbeatOverdue func() time.Duration
	OnFullDisks      func() []protocol.PartitionID // the replicas that other brokers should lead for lack of space
	Conditions       *condition.Set
}

// Reporter sends a broker's reports. Its exported methods may be called from any goroutine.
type Reporter struct {
	Options
	queue   env.Queue
	suspect atomic.Bool // see SetSuspect

	// Only functions that run on the queue access the fields below.
	peers       map[int32]*peer
	logs        leaderlessLogs
	sendingLogs bool // a report of logs is in flight, or waits for its retry
	handOvers   map[protocol.PartitionID]bool
	releases    releases
	healthTimer env.Timer // nil until the broker has a reason to watch its health
	troubled    bool      // the last check of the health found something to report
	// sentHandOvers is set if the last report had any. One more report then cancels them.
	sentHandOvers bool
	closed        bool
}

// NewReporter returns a Reporter that has nothing to report. Add its Publisher to the metadata loader.
func NewReporter(o Options) *Reporter {
	return &Reporter{
		Options: o, queue: o.Env.NewQueue("reports"), peers: map[int32]*peer{}, handOvers: map[protocol.PartitionID]bool{},
		logs:     leaderlessLogs{all: map[protocol.PartitionID]protocol.ReportedLog{}},
		releases: releases{leaderEpochs: map[protocol.PartitionID]int32{}},
	}
}

// Close stops reporting.
func (r *Reporter) Close() {
	r.queue.Post("close", func() {
		r.closed = true
		if r.healthTimer != nil {
			r.healthTimer.Stop()
		}
		r.closePeers()
	})
	r.queue.Close(nil)
}

func (r *Reporter) closePeersIfIdle() {
	if !r.troubled && !r.sendingLogs {
		r.closePeers()
	}
}

func (r *Reporter) closePeers() {
	for _, id := range slices.Sorted(maps.Keys(r.peers)) {
		r.peers[id].close()
	}
}

func (r *Reporter) peer(id int32) *peer {
	if r.peers[id] == nil {
		r.peers[id] = &peer{id: id}
	}
	return r.peers[id]
}

// send sends a report to one controller, and runs done on the queue with the response, or with nil.
func (r *Reporter) send(p *peer, req *protocol.ReportRequest, done func(*protocol.ReportResponse)) {
	req.BrokerID = r.NodeID
	if p.id != r.NodeID || r.Local == nil {
		p.send(&r.Network, r.queue, req, done)
		return
	}
	resp := r.Local(req)
	r.queue.Post("report response", func() { done(resp) })
}

func (r *Reporter) updateLogs(added []protocol.ReportedLog, removed []protocol.PartitionID) {
	for _, id := range removed {
		delete(r.logs.all, id)
	}
	for _, log := range added {
		r.logs.all[log.PartitionID] = log
	}
	r.logs.markUnsent(added)
	r.sendLogs()
}

// sendLogs sends the active controller the logs that it lacks, one request at a time.
func (r *Reporter) sendLogs() {
	if r.sendingLogs || r.closed {
		return
	}
	if len(r.logs.all) == 0 {
		r.logs.unsent = nil
		r.closePeersIfIdle()
		return
	}
	leader, brokerEpoch := r.Quorum.LeaderAndEpoch(), r.BrokerEpoch()
	if leader.LeaderID == raft.NoNode || r.peer(leader.LeaderID).isPaused(r.Env.Monotonic()) {
		r.retryLogs()
		return
	}
	logs := r.logs.takeUnsent(leader, brokerEpoch)
	if len(logs) == 0 {
		r.closePeersIfIdle()
		return
	}
	r.sendingLogs = true
	req := &protocol.ReportRequest{BrokerEpoch: brokerEpoch, Logs: logs}
	r.send(r.peer(leader.LeaderID), req, func(resp *protocol.ReportResponse) {
		r.sendingLogs = false
		if resp != nil && resp.ErrorCode == kerr.None {
			r.sendLogs()
			return
		}
		r.logs.markUnsent(logs)
		r.retryLogs()
	})
}

func (r *Reporter) retryLogs() {
	r.sendingLogs = true
	r.queue.After(retryDelay, "report logs again", func() {
		r.sendingLogs = false
		r.sendLogs()
	})
}
