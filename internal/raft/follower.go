package raft

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// followerState is Kafka's FollowerState. A follower has one fetch in flight to the leader, and
// each fetch acknowledges the records of the previous one. Observers use this state too, but never
// start an election.
type followerState struct {
	fetchDeadline    time.Duration     // on the monotonic clock; a voter starts a pre-vote after it
	timerArmed       bool              // the fetch timeout is running, which it does only on voters
	hasFetched       bool              // a fetch has succeeded in this state
	leaderResigned   bool              // the leader has sent EndQuorumEpoch
	voterUpdateAcked bool              // the leader has accepted this voter's UpdateRaftVoter
	fetching         bool              // a Fetch or FetchSnapshot to the leader is in flight
	failures         int               // consecutive failed fetches from the leader
	failedAddress    string            // of the last of those
	altAddress       string            // a bootstrap address at which the leader responded when its advertised one failed
	download         *snapshotDownload // nil unless a snapshot is being fetched
	conn             leaderConnection  // connection errors since the last successful fetch
	discovery        discovery         // looks for a newer leader while this one does not respond
}

// maxFetchWait is how long the leader may park a fetch that has nothing to return.
const maxFetchWait = 500 * time.Millisecond

func (*followerState) name() string { return "Follower" }

// transitionToFollower follows a leader. Without an endpoint for it, the node records the leader's
// id and stays unattached.
func (q *Quorum) transitionToFollower(epoch, leaderID int32, endpoints []Endpoint) {
	if len(endpoints) == 0 {
		if q.election.Epoch != epoch || q.election.LeaderID != leaderID {
			q.transitionToUnattached(epoch, leaderID)
		}
		return
	}
	e := quorumstate.Election{Epoch: epoch, LeaderID: leaderID, Voted: ReplicaKey{ID: NoNode}}
	if epoch == q.election.Epoch {
		e.Voted = q.election.Voted
	}
	q.enterFollower(e, endpoints)
}

// enterFollower makes e durable and starts fetching from its leader.
func (q *Quorum) enterFollower(e quorumstate.Election, endpoints []Endpoint) {
	q.enterFollowerWithTimeout(e, endpoints, q.cfg.FetchTimeout)
}

// enterFollowerWithTimeout is enterFollower with a custom fetch timeout, which applies until the
// first successful fetch.
func (q *Quorum) enterFollowerWithTimeout(e quorumstate.Election, endpoints []Endpoint, timeout time.Duration) {
	if q.isAboutToFound() {
		q.giveUpFounding()
	}
	f := &followerState{}
	q.transition(f, e, endpoints, writeQuorumState)
	if q.stopped {
		return
	}
	f.fetchDeadline = q.env.Monotonic() + timeout
	q.armFetchTimeout(f, timeout)
	if q.cfg.Voter {
		q.after(q.cfg.FetchTimeout, ownVoterEntryCheck{q.generation})
	}
	q.sendFetch(f)
}

// armFetchTimeout starts the fetch timeout if this node is a voter and the timer is not running.
func (q *Quorum) armFetchTimeout(f *followerState, timeout time.Duration) {
	if f.timerArmed || !q.isVoter() {
		return
	}
	f.timerArmed = true
	f.fetchDeadline = q.env.Monotonic() + timeout
	q.after(timeout, fetchTimeout{q.generation})
}

type fetchTimeout struct{ generation uint64 }

func (fetchTimeout) event() string { return "fetch-timeout" }

// onFetchTimeout starts a pre-vote if the fetch deadline has passed. Successful fetches move the
// deadline without resetting the timer, so a timer that fires too early is set again.
func (q *Quorum) onFetchTimeout(ev fetchTimeout) {
	f, ok := q.state.(*followerState)
	if !ok || ev.generation != q.generation || q.stopping != nil {
		return
	}
	f.timerArmed = q.isVoter()
	if !f.timerArmed {
		return // votersChanged rearms the timer if the node becomes a voter
	}
	if remaining := f.fetchDeadline - q.env.Monotonic(); remaining > 0 {
		if !f.leaderResigned { // after a resignation, shortenFetchTimeout has set a timer of its own
			q.after(remaining, ev)
		}
		return
	}
	q.transitionToProspective()
}

type retryFetch struct{ generation uint64 }

func (retryFetch) event() string { return "fetch-again" }

func (q *Quorum) onRetryFetch(ev retryFetch) {
	if ev.generation != q.generation {
		return
	}
	if f, ok := q.state.(*followerState); ok {
		q.sendFetch(f)
	}
}

// sendFetch sends the leader a Fetch, or a FetchSnapshot during a download.
func (q *Quorum) sendFetch(f *followerState) {
	if f.fetching || q.stopped {
		return
	}
	to, ok := q.leaderDestination(f)
	if f.download != nil && f.failures > 0 && q.env.Monotonic() >= f.fetchDeadline {
		q.abortDownload(f) // a new leader may not have this snapshot
	}
	if !ok {
		return
	}
	f.fetching = true
	if f.download != nil {
		q.sendFetchSnapshot(f, to)
		return
	}
	q.fetchFrom(to)
}

// fetchFrom sends a Fetch for the records after the local log end, to the leader or to a bootstrap
// server.
func (q *Quorum) fetchFrom(to destination) {
	end := q.raftLog.End()
	req := protocol.NewFetchRequest()
	req.ClusterId = &q.cfg.ClusterID
	req.ReplicaState.ReplicaId = q.cfg.NodeID
	req.MaxWaitMs = int32(maxFetchWait / time.Millisecond)
	req.MinBytes = 1
	req.SetKnownVoters(q.knownVoters())
	req.MaxBytes = int32(q.cfg.FetchMaxBytes)
	p := protocol.NewFetchRequestFetchPartition()
	p.CurrentLeaderEpoch = q.election.Epoch
	p.FetchOffset, p.LastFetchedEpoch = end.Offset, end.Epoch
	p.PartitionMaxBytes = req.MaxBytes
	p.ReplicaDirectoryId = q.cfg.DirectoryID
	p.HighWatermark = q.highWatermark
	topic := protocol.NewFetchRequestFetchTopic()
	topic.Topic, topic.TopicId = Topic, uuid.Metadata
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	generation := q.generation
	q.fetchesInFlight[to.address] = true
	q.send(to, req, fetchVersion, func(resp protocol.Response, err error) Event {
		r, _ := resp.(*protocol.FetchResponse)
		return fetchResponse{generation, to, end, r, err}
	})
}

type fetchResponse struct {
	generation uint64
	to         destination
	logEnd     raftlog.OffsetAndEpoch // where the local log ended when the request was sent
	resp       *protocol.FetchResponse
	err        error
}

func (fetchResponse) event() string { return "fetch-response" }

// onFetchResponse handles a response from the leader or from a bootstrap server. A response to a
// request from an earlier state can only tell this node about a newer leader or epoch.
func (q *Quorum) onFetchResponse(ev fetchResponse) {
	delete(q.fetchesInFlight, ev.to.address)
	sentInThisState := ev.generation == q.generation
	var leaderSearch *discovery // nil if the request went to the leader
	if sentInThisState {
		switch s := q.state.(type) {
		case *followerState:
			if ev.to.id == NoNode {
				leaderSearch = &s.discovery
			} else {
				s.fetching = false
			}
		case *unattachedState:
			leaderSearch = &s.discovery
		case *prospectiveState, *candidateState, *leaderState, *resignedState:
			sentInThisState = false
		}
	}
	if leaderSearch != nil {
		leaderSearch.inFlight = false
	}
	err := ev.err
	if err == nil && (ev.resp == nil || len(ev.resp.Responses) != 1 || len(ev.resp.Responses[0].Partitions) != 1) {
		err = errors.New("the response does not have exactly one partition")
		if ev.resp != nil && ev.resp.ErrorCode != 0 {
			err = kerr.FromCode(ev.resp.ErrorCode)
		}
	}
	if err == nil {
		p := &ev.resp.Responses[0].Partitions[0]
		if q.hasFoundedTooEarly(ev.logEnd.Offset, p.CurrentLeader.LeaderEpoch) {
			q.stopSecondQuorum()
			return
		}
		var endpoints []Endpoint
		for _, e := range ev.resp.NodeEndpoints {
			if e.NodeId == p.CurrentLeader.LeaderId && e.Port > 0 && e.Port <= 65535 {
				endpoints = append(endpoints, Endpoint{Name: q.cfg.ListenerName, Host: e.Host, Port: uint16(e.Port)})
			}
		}
		generation := q.generation
		ignoreBody := q.handleCommonResponse(p.ErrorCode, p.CurrentLeader.LeaderId, p.CurrentLeader.LeaderEpoch, endpoints)
		if generation != q.generation || !sentInThisState {
			return
		}
		switch f, ok := q.state.(*followerState); {
		case ok && p.ErrorCode == 0 && !q.isConsistentLeader(p.CurrentLeader.LeaderId, p.CurrentLeader.LeaderEpoch):
			q.reportSecondLeader(ev.to, p.CurrentLeader.LeaderId)
			err = errors.New("it is a second leader of this epoch")
		case ok && !ignoreBody && p.ErrorCode == 0:
			if leaderSearch != nil { // else this node would go on telling others an address that fails
				q.updateLeaderEndpoints(p.CurrentLeader.LeaderId, p.CurrentLeader.LeaderEpoch, endpoints)
			}
			if err = q.applyFetchResponse(f, ev.logEnd, p); err == nil {
				if leaderSearch != nil {
					f.altAddress = ev.to.address
				}
				if generation == q.generation && !q.stopped {
					q.sendFetch(f)
				}
				return
			}
		case p.ErrorCode != 0:
			err = kerr.FromCode(p.ErrorCode)
			q.updateLeaderEndpoints(p.CurrentLeader.LeaderId, p.CurrentLeader.LeaderEpoch, endpoints)
		default:
			err = errors.New("no leader is known")
		}
	}
	if !sentInThisState {
		return
	}
	q.logger.Debug("Fetch failed", "address", ev.to.address, "error", err)
	if leaderSearch != nil {
		q.discoveryFailed(leaderSearch, ev.to, err)
	} else if f, ok := q.state.(*followerState); ok {
		q.fetchFailed(f, ev.to, err)
		q.reportFetchError(ev.to, err)
	}
}

// updateLeaderEndpoints adopts the leader's endpoints from a message of the leader or of another node, if the
// last fetch has failed at the present ones, which may come from an outdated voter set. (Kafka keeps them until
// the next election.) So the new endpoints get a try before an outdated peer can replace them. The fetch timeout
// keeps running.
func (q *Quorum) updateLeaderEndpoints(leaderID, epoch int32, endpoints []Endpoint) {
	f, isFollower := q.state.(*followerState)
	if !isFollower || f.failures == 0 || leaderID != q.election.LeaderID || epoch != q.election.Epoch {
		return
	}
	present, _ := q.pickEndpoint(q.leaderEndpoints)
	reported, isReported := q.pickEndpoint(endpoints)
	if isReported && present.Address() == f.failedAddress && reported.Address() != f.failedAddress {
		q.leaderEndpoints = endpoints
	}
}

// retryBackoff doubles with each consecutive failure, up to an eighth of the fetch timeout. Nodes
// thus find a new leader quickly without flooding a quorum that has none.
func (q *Quorum) retryBackoff(failures int) time.Duration {
	d := q.cfg.RetryBackoff << min(failures-1, 16)
	return max(min(d, q.cfg.FetchTimeout/8), q.cfg.RetryBackoff)
}

// resetFetchTimeout runs after each successful response from the leader, and after the fsyncs that
// the response has caused. It extends the fetch deadline and clears the failure counts.
func (q *Quorum) resetFetchTimeout(f *followerState) {
	q.logFollowing()
	f.failures, f.discovery.failures = 0, 0
	f.hasFetched = true
	q.votesSinceLeader = 0
	f.conn = leaderConnection{}
	q.diagnostics = diagnostics{}
	if !f.leaderResigned {
		f.fetchDeadline = q.env.Monotonic() + q.cfg.FetchTimeout
	}
}

// applyFetchResponse truncates the log, starts a snapshot download or appends records, as the
// response directs. logEndAtRequest is where the log ended when the request was sent. An error
// means that the response is invalid; a disk error stops the quorum instead.
func (q *Quorum) applyFetchResponse(
	f *followerState, logEndAtRequest raftlog.OffsetAndEpoch, p *protocol.FetchResponsePartitionData,
) error {
	if logEndAtRequest != q.raftLog.End() || f.download != nil {
		return nil // another response was applied first
	}
	switch {
	case p.DivergingEpoch.Epoch >= 0:
		if p.DivergingEpoch.EndOffset < 0 {
			return fmt.Errorf("diverging epoch %d ends at offset %d", p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset)
		}
		err := q.truncateDiverged(raftlog.OffsetAndEpoch{Epoch: p.DivergingEpoch.Epoch, Offset: p.DivergingEpoch.EndOffset})
		q.resetFetchTimeout(f)
		return err
	case p.SnapshotId.EndOffset >= 0:
		if p.SnapshotId.Epoch < 0 {
			return fmt.Errorf("snapshot at offset %d has epoch %d", p.SnapshotId.EndOffset, p.SnapshotId.Epoch)
		}
		q.resetFetchTimeout(f)
		return q.startDownload(f, SnapshotID{EndOffset: p.SnapshotId.EndOffset, Epoch: p.SnapshotId.Epoch})
	}
	if err := q.appendFetched(p.Records); err != nil {
		return err
	}
	q.resetFetchTimeout(f)
	if !q.stopped {
		q.highWatermarkAtJoin.CompareAndSwap(0, max(p.HighWatermark, 0))
		q.noteLeaderReport(p.HighWatermark)
		q.followHighWatermark(p.HighWatermark)
	}
	return nil
}

// truncateDiverged removes the records that the leader does not have. end is the diverging epoch
// and its end offset on the leader.
func (q *Quorum) truncateDiverged(end raftlog.OffsetAndEpoch) error {
	local := q.raftLog.EndOfEpoch(end.Epoch)
	to := local.Offset
	if local.Epoch == end.Epoch {
		to = min(local.Offset, end.Offset)
	}
	if to >= q.raftLog.EndOffset() {
		return fmt.Errorf("diverging epoch %d at offset %d leaves nothing to truncate", end.Epoch, end.Offset)
	}
	if err := q.releaseIdleTail(to); err != nil {
		q.fault(fmt.Errorf("lower the stored high watermark to offset %d: %w", to, err))
		return nil
	}
	if floor := q.committedOffset(); to < floor {
		q.refuseTruncation(to, floor)
		return nil
	}
	oldEnd := q.raftLog.EndOffset()
	if err := q.raftLog.TruncateTo(to); err != nil {
		q.fault(fmt.Errorf("truncate metadata log to offset %d: %w", to, err))
		return nil
	}
	q.history.Truncate(to)
	q.votersChanged()
	q.logger.Info("Truncated metadata log", "offset", to, "oldLogEndOffset", oldEnd, "leader", q.election.LeaderID,
		"epoch", q.election.Epoch, "reason", "the leader does not have these uncommitted records")
	return nil
}

// appendFetched appends the fetched batches up to the first invalid one. It fsyncs them before it
// returns, because the next fetch tells the leader that they are durable.
func (q *Quorum) appendFetched(records []byte) error {
	end, epoch := q.raftLog.EndOffset(), q.raftLog.LastEpoch()
	start, validBytes := end, 0
	var invalid error
	err := codec.Each(records, func(b record.Batch) error {
		switch {
		case b.BaseOffset() != end:
			invalid = fmt.Errorf("batch at offset %d, expected %d", b.BaseOffset(), end)
		case b.LeaderEpoch() < epoch || b.LeaderEpoch() > q.election.Epoch:
			invalid = fmt.Errorf("batch at offset %d has epoch %d, expected %d to %d",
				end, b.LeaderEpoch(), epoch, q.election.Epoch)
		default:
			invalid = b.CheckCRC()
		}
		if invalid == nil {
			end, epoch = b.NextOffset(), b.LeaderEpoch()
			validBytes += len(b)
		}
		return invalid
	})
	if validBytes == 0 {
		return err
	}
	// The batches before an invalid one are still appended.
	if err := q.raftLog.AppendAsFollower(records[:validBytes]); err != nil {
		q.fault(fmt.Errorf("append to metadata log at offset %d: %w", start, err))
		return nil
	}
	if err := q.raftLog.Flush(); err != nil {
		q.fault(fmt.Errorf("sync metadata log: %w", err))
		return nil
	}
	q.Counters.Fetched.Add(end - start)
	if err := codec.Each(records[:validBytes], q.applyControlRecords); err != nil {
		q.fault(fmt.Errorf("apply control records from offset %d: %w", start, err))
		return nil
	}
	q.votersChanged()
	return err
}

// followHighWatermark adopts the leader's high watermark, capped at the local log end offset.
func (q *Quorum) followHighWatermark(hw int64) {
	hw = min(hw, q.raftLog.EndOffset())
	if hw > q.highWatermark {
		q.highWatermark = hw
		q.deliverCommitted()
	}
}
