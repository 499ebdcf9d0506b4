package raft

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// AddRaftVoter (key 80) and RemoveRaftVoter (key 81) are from KIP-853. Version 1 of AddRaftVoter
// can ask for a response before the commit.
//
// The leader validates the request and, for an addition, probes the new voter with ApiVersions. It
// then appends the new voter set, and responds when that is committed.
//
// Errors, in the order of Kafka's checks: INCONSISTENT_CLUSTER_ID, NOT_LEADER_OR_FOLLOWER,
// BROKER_NOT_AVAILABLE, INVALID_REQUEST (key, endpoints), REQUEST_TIMED_OUT (another change is
// pending, or the epoch has no commit yet), UNSUPPORTED_VERSION (kraft.version 0),
// REQUEST_TIMED_OUT (the voter set is uncommitted). An addition can then fail with DUPLICATE_VOTER,
// with REQUEST_TIMED_OUT or INVALID_REQUEST (the probe), and with REQUEST_TIMED_OUT (the replica
// lags). A removal can fail with VOTER_NOT_FOUND, and with INVALID_REQUEST (it would stop the quorum).

// voterChange is a pending addition or removal, the state of Kafka's AddVoterHandler and
// RemoveVoterHandler. Only one may be pending, which ensures that every majority of the old set
// overlaps every majority of the new one.
type voterChange struct {
	key             ReplicaKey
	endpoints       []Endpoint
	offset          int64 // the offset of the new voter set's record, or -1 until it is appended
	newVoter        Voter // the voter to add; it has no endpoints until the probe has succeeded
	ackBeforeCommit bool
	respond         func(code int16, message string) // nil once it has been called
}

// newVoterMaxFetchAge is how recently a replica must have fetched to become a voter.
const newVoterMaxFetchAge = time.Hour

type addVoterRequest struct {
	version   int16
	principal string
	req       *protocol.AddRaftVoterRequest
	respond   func(*protocol.AddRaftVoterResponse)
}

func (addVoterRequest) event() string { return "add-voter" }

// AddRaftVoter promotes an observer to voter.
func (q *Quorum) AddRaftVoter(ctx *rpc.Context, req *protocol.AddRaftVoterRequest, respond func(*protocol.AddRaftVoterResponse)) {
	q.post(addVoterRequest{ctx.APIVersion, ctx.Principal, req, respond})
}

func addVoterResponse(code int16, message string) *protocol.AddRaftVoterResponse {
	r := protocol.NewAddRaftVoterResponse()
	r.ErrorCode = code
	switch {
	case code == 0:
		r.ErrorMessage = nil
	case message != "":
		r.ErrorMessage = &message
	}
	return r
}

type removeVoterRequest struct {
	principal string
	req       *protocol.RemoveRaftVoterRequest
	respond   func(*protocol.RemoveRaftVoterResponse)
}

func (removeVoterRequest) event() string { return "remove-voter" }

// RemoveRaftVoter demotes a voter to observer. A leader that removes itself resigns once the change
// is committed.
func (q *Quorum) RemoveRaftVoter(
	ctx *rpc.Context, req *protocol.RemoveRaftVoterRequest, respond func(*protocol.RemoveRaftVoterResponse),
) {
	q.post(removeVoterRequest{ctx.Principal, req, respond})
}

func removeVoterResponse(code int16, message string) *protocol.RemoveRaftVoterResponse {
	r := protocol.NewRemoveRaftVoterResponse()
	r.ErrorCode = code
	switch {
	case code == 0:
		r.ErrorMessage = nil
	case message != "":
		r.ErrorMessage = &message
	}
	return r
}

// defaultMessages explain the errors that end a change without a more specific message.
var defaultMessages = map[*kerr.Error]string{
	kerr.RequestTimedOut:     "the voter change did not finish in time and may still commit; describe the quorum before retrying",
	kerr.NotLeaderOrFollower: "the quorum leader stepped down during the voter change; describe the quorum before retrying",
}

// rejection is the error and message for a change that is not allowed. The zero value allows it.
type rejection struct {
	err     *kerr.Error
	message string
}

func reject(err *kerr.Error, format string, args ...any) rejection {
	return rejection{err, fmt.Sprintf(format, args...)}
}

// checkChangeRequest returns an error code unless the request is for this cluster and this node can
// serve it as the leader.
func (q *Quorum) checkChangeRequest(clusterID *string) (code int16, message string) {
	if !q.sameCluster(clusterID) {
		message = fmt.Sprintf("the request is for cluster %s, but this is cluster %s", *clusterID, q.cfg.ClusterID)
		return kerr.InconsistentClusterId.Code, message
	}
	return q.checkLeaderRequest(q.election.Epoch), ""
}

func (q *Quorum) onAddVoterRequest(ev addVoterRequest) {
	respond := func(code int16, message string) { ev.respond(addVoterResponse(code, message)) }
	if code, message := q.checkChangeRequest(ev.req.ClusterId); code != 0 {
		respond(code, message)
		return
	}
	l := q.state.(*leaderState)
	c := &voterChange{
		key: ReplicaKey{ID: ev.req.VoterId, DirectoryID: ev.req.VoterDirectoryId}, offset: -1, respond: respond,
		ackBeforeCommit: ev.version >= 1 && !ev.req.AckWhenCommitted,
	}
	for _, e := range ev.req.Listeners {
		c.endpoints = append(c.endpoints, Endpoint{Name: strings.ToUpper(e.Name), Host: e.Host, Port: e.Port})
	}
	if rejected := q.checkAdd(l, c); rejected.err != nil {
		respond(rejected.err.Code, rejected.message)
		return
	}
	to, _ := q.destination(c.key.ID, c.endpoints)
	q.logger.Info("Adding quorum voter", "voter", c.key.String(), "address", to.address, "principal", ev.principal)
	q.beginChange(l, c)
	q.probe(to, c)
}

// checkAdd makes the checks that need no probe of the new voter.
func (q *Quorum) checkAdd(l *leaderState, c *voterChange) rejection {
	if c.key.ID < 0 || c.key.DirectoryID == uuid.Zero {
		return reject(kerr.InvalidRequest, "cannot add voter %s: a node id and a directory id are required", c.key)
	}
	if !voterset.HasListener(c.endpoints, q.cfg.ListenerName) {
		return reject(kerr.InvalidRequest, "cannot add voter %s: its endpoints %v lack the controller listener %s",
			c.key, c.endpoints, q.cfg.ListenerName)
	}
	if rejected := q.checkChange(l, "add"); rejected.err != nil {
		return rejected
	}
	if voters := q.voters(); voters.Get(c.key.ID) != nil {
		return reject(kerr.DuplicateVoter, "cannot add voter %s: node %d is already among the voters %v; remove it only if its disk was replaced",
			c.key, c.key.ID, voters.Keys())
	}
	return rejection{}
}

// checkChange rejects a change while an earlier one could still be undone.
func (q *Quorum) checkChange(l *leaderState, verb string) rejection {
	latest := q.history.Latest()
	switch {
	case l.pendingChange != nil:
		return reject(kerr.RequestTimedOut, "cannot %s a voter while another voter change is pending; retry later", verb)
	case !l.epochCommitted:
		return reject(kerr.RequestTimedOut, "cannot %s a voter before the new leader has committed a record; retry later", verb)
	case latest.KRaftVersion < 1:
		return reject(kerr.UnsupportedVersion, "cannot %s a voter: the quorum is static (%s=%d); upgrade that feature to 1 first",
			verb, metadata.FeatureKRaft, latest.KRaftVersion)
	case !latest.VotersInLog:
		return reject(kerr.RequestTimedOut, "cannot %s a voter: the log has no voter set yet; retry later", verb)
	case latest.Offset >= q.highWatermark:
		return reject(kerr.RequestTimedOut, "cannot %s a voter: the voter set at offset %d is not committed yet; retry later",
			verb, latest.Offset)
	}
	return rejection{}
}

func (q *Quorum) beginChange(l *leaderState, c *voterChange) {
	l.pendingChange = c
	q.after(q.cfg.RequestTimeout, changeExpired{q.generation, c})
}

type changeExpired struct {
	generation uint64
	change     *voterChange
}

func (changeExpired) event() string { return "change-expired" }

// onChangeExpired stops waiting for a change. A voter set that was already appended may still
// commit.
func (q *Quorum) onChangeExpired(ev changeExpired) {
	if l, ok := q.state.(*leaderState); ok && ev.generation == q.generation && l.pendingChange == ev.change {
		message := ""
		if l.pendingChange.awaitsCatchUp() {
			message = fmt.Sprintf("cannot add voter %s: its log is still behind the leader's", l.pendingChange.key)
		}
		q.endChange(l, kerr.RequestTimedOut, message)
	}
}

// awaitsCatchUp reports whether the change waits only for the new voter to catch up.
func (c *voterChange) awaitsCatchUp() bool { return c.newVoter.Endpoints != nil && c.offset < 0 }

// endChange finishes the pending change, if any, and responds. A nil err means that the change is
// committed.
func (q *Quorum) endChange(l *leaderState, err *kerr.Error, message string) {
	c := l.pendingChange
	if c == nil {
		return
	}
	l.pendingChange = nil
	if c.respond == nil {
		return // already acknowledged, before the commit
	}
	if err == nil {
		c.respond(0, "")
		return
	}
	if message == "" {
		message = defaultMessages[err]
	}
	c.respond(err.Code, message)
}

// abandonChange fails the pending change when the quorum stops.
func (q *Quorum) abandonChange() {
	if l, ok := q.state.(*leaderState); ok {
		q.endChange(l, kerr.NotLeaderOrFollower, "")
	}
}

// probe sends ApiVersions to the new voter's controller listener, to learn what it supports.
func (q *Quorum) probe(to destination, c *voterChange) {
	req := protocol.NewApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", "4.4.0"
	req.ClusterId, req.NodeId = &q.cfg.ClusterID, to.id
	generation := q.generation
	q.send(to, req, apiVersionsVersion, func(resp protocol.Response, err error) Event {
		r, _ := resp.(*protocol.ApiVersionsResponse)
		return newVoterProbeResponse{generation, c, r, err}
	})
}

// newVoterProbeResponse carries the new voter's response to ApiVersions.
type newVoterProbeResponse struct {
	generation uint64
	change     *voterChange
	resp       *protocol.ApiVersionsResponse
	err        error
}

func (newVoterProbeResponse) event() string { return "probe-response" }

// onNewVoterProbeResponse rejects the new voter if it is unreachable or incompatible. Otherwise the
// voter is added as soon as its log has caught up. (Kafka rejects a voter that is still behind.)
func (q *Quorum) onNewVoterProbeResponse(ev newVoterProbeResponse) {
	l, ok := q.state.(*leaderState)
	if !ok || ev.generation != q.generation || l.pendingChange != ev.change {
		return // the change has expired
	}
	v := Voter{Key: ev.change.key, Endpoints: ev.change.endpoints}
	if rejected := q.checkProbe(ev, &v); rejected.err != nil {
		q.logger.Info("Rejected new quorum voter", "voter", v.Key.String(), "reason", rejected.message)
		q.endChange(l, rejected.err, rejected.message)
		return
	}
	ev.change.newVoter = v
	q.admitVoter(l)
}

// newVoterCaughtUp reports that the replica that is being added has caught up with the leader.
type newVoterCaughtUp struct{ generation uint64 }

func (newVoterCaughtUp) event() string { return "caught-up" }

func (q *Quorum) onCaughtUp(ev newVoterCaughtUp) {
	if l, ok := q.state.(*leaderState); ok && ev.generation == q.generation {
		q.admitVoter(l)
	}
}

// admitVoter appends the enlarged voter set once the new voter has caught up.
func (q *Quorum) admitVoter(l *leaderState) {
	c := l.pendingChange
	if c == nil || !c.awaitsCatchUp() || !q.isCaughtUp(l, c.key) {
		return
	}
	if !q.appendVoters(l, c, q.voters().With(c.newVoter)) {
		return
	}
	if c.ackBeforeCommit && c.respond != nil {
		c.respond(0, "")
		c.respond = nil
	}
}

// checkProbe verifies the new voter's ApiVersions response, and copies its supported kraft.version
// range into v.
func (q *Quorum) checkProbe(ev newVoterProbeResponse, v *Voter) rejection {
	errorName := ""
	switch {
	case ev.err != nil || ev.resp == nil:
		errorName = kerr.BrokerNotAvailable.Name
	case ev.resp.ErrorCode != 0:
		errorName = kerr.Name(ev.resp.ErrorCode)
	}
	if errorName != "" {
		return reject(kerr.RequestTimedOut, "cannot add voter %s: ApiVersions to %v failed with %s; check that it is running",
			v.Key, v.Endpoints, errorName)
	}
	isVote := func(k protocol.ApiVersionsResponseApiVersion) bool { return k.ApiKey == protocol.KeyVote }
	if !slices.ContainsFunc(ev.resp.ApiKeys, isVote) {
		return reject(kerr.InvalidRequest, "cannot add voter %s: %v is not a controller listener", v.Key, v.Endpoints)
	}
	level, found := q.history.Latest().KRaftVersion, false
	for _, f := range ev.resp.SupportedFeatures {
		if f.Name == metadata.FeatureKRaft {
			v.MinKRaft, v.MaxKRaft, found = f.MinVersion, f.MaxVersion, true
		}
	}
	if !found || level < v.MinKRaft || level > v.MaxKRaft {
		return reject(kerr.InvalidRequest, "cannot add voter %s: it supports %s %d to %d, but the quorum uses %d",
			v.Key, metadata.FeatureKRaft, v.MinKRaft, v.MaxKRaft, level)
	}
	return rejection{}
}

// isCaughtUp reports whether an observer has reached the log end at least once and still fetches.
// Such a replica will not hold back the high watermark for long when it becomes a voter.
func (q *Quorum) isCaughtUp(l *leaderState, k ReplicaKey) bool {
	r := l.observers[k]
	return r != nil && r.lastCaughtUpWallMs > 0 && r.lastFetchWallMs > q.env.Now().Add(-newVoterMaxFetchAge).UnixMilli()
}

// appendVoters appends a voter set, which takes effect at once, and reports whether this node still
// leads. change, if not nil, then waits for the commit.
func (q *Quorum) appendVoters(l *leaderState, change *voterChange, set *VoterSet) bool {
	last, err := q.accumulator.prepareControl(q.election.Epoch, q.env.Now().UnixMilli(), set.Record())
	if err != nil {
		panic(fmt.Sprintf("raft: append voters as leader of epoch %d: %v", q.election.Epoch, err))
	}
	if change != nil {
		change.offset = last
	}
	q.onAppendScheduled()
	return !q.stopped && q.state == l
}

func (q *Quorum) onRemoveVoterRequest(ev removeVoterRequest) {
	respond := func(code int16, message string) { ev.respond(removeVoterResponse(code, message)) }
	if code, message := q.checkChangeRequest(ev.req.ClusterId); code != 0 {
		respond(code, message)
		return
	}
	l := q.state.(*leaderState)
	c := &voterChange{key: ReplicaKey{ID: ev.req.VoterId, DirectoryID: ev.req.VoterDirectoryId}, offset: -1, respond: respond}
	if rejected := q.checkRemove(l, c.key); rejected.err != nil {
		respond(rejected.err.Code, rejected.message)
		return
	}
	q.logger.Info("Removing quorum voter", "voter", c.key.String(), "principal", ev.principal)
	q.beginChange(l, c)
	q.appendVoters(l, c, voterset.New(q.voters().Except(c.key.ID)...))
}

func (q *Quorum) checkRemove(l *leaderState, k ReplicaKey) rejection {
	if k.ID < 0 || k.DirectoryID == uuid.Zero {
		return reject(kerr.InvalidRequest, "cannot remove voter %s: a node id and a directory id are required", k)
	}
	if rejected := q.checkChange(l, "remove"); rejected.err != nil {
		return rejected
	}
	voters := q.voters()
	if v := voters.Get(k.ID); v == nil || v.Key != k {
		return reject(kerr.VoterNotFound, "cannot remove voter %s: it is not among the voters %v", k, voters.Keys())
	}
	if voters.Len() == 1 {
		return reject(kerr.VoterNotFound, "cannot remove voter %s: it is the only voter", k)
	}
	if err := voterset.CheckRemoval(k.ID, q.runningVoters(l)); err != nil {
		return reject(kerr.InvalidRequest, "cannot remove voter %s: %v", k, err)
	}
	return rejection{}
}

// runningVoters says for each voter whether it is this leader, or has fetched within the fetch timeout.
func (q *Quorum) runningVoters(l *leaderState) map[int32]bool {
	isRunning := map[int32]bool{}
	for _, r := range l.voterStates {
		hasFetched := r.lastFetchWallMs >= 0 && q.env.Monotonic()-r.lastFetchMonotonic <= q.cfg.FetchTimeout
		isRunning[r.key.ID] = hasFetched || r.key.ID == q.cfg.key().ID
	}
	return isRunning
}

// maybeCompleteChange responds to the pending change once it is committed. A leader that has
// removed itself keeps leading until the removal is committed, and then resigns here.
func (q *Quorum) maybeCompleteChange(l *leaderState) {
	if c := l.pendingChange; c != nil && c.offset >= 0 && q.highWatermark > c.offset {
		q.endChange(l, nil, "")
	}
	latest := q.history.Latest()
	if latest.VotersInLog && q.highWatermark > latest.Offset && !latest.Voters.Contains(q.cfg.key()) && !l.removed {
		l.removed = true
		q.post(resign{q.election.Epoch})
	}
}

// votersChanged adapts the current state to a new voter set.
func (q *Quorum) votersChanged() {
	switch s := q.state.(type) {
	case *leaderState:
		q.updateReplicas(s)
	case *followerState:
		q.armFetchTimeout(s, q.cfg.FetchTimeout)
	case *unattachedState, *prospectiveState, *candidateState, *resignedState:
	}
}

// updateReplicas divides the leader's replicas into voters and observers according to the current
// voter set. Each replica keeps its fetch state.
func (q *Quorum) updateReplicas(l *leaderState) {
	previousVoters := l.voterStates
	l.voterStates = nil
	for _, v := range q.voters().All() {
		r := newReplicaState(v.Key, q.env.Monotonic())
		for i, o := range previousVoters {
			if o != nil && o.key.ID == v.Key.ID && (o.key.DirectoryID == uuid.Zero || o.key == v.Key) {
				r, previousVoters[i] = o, nil
				r.key = v.Key // a static voter had no directory id
			}
		}
		if o := l.observers[v.Key]; o != nil {
			r = o
			delete(l.observers, v.Key)
		}
		l.voterStates = append(l.voterStates, r)
	}
	// The previous voters that were not matched above have been removed, and become observers.
	for _, o := range previousVoters {
		if o != nil {
			l.observers[o.key] = o
			delete(l.fetchedVoters, o.key.ID)
		}
	}
	q.armLeaderTimers(l)
}

// applyControlRecords adds the control records of a newly appended batch to the voter history.
func (q *Quorum) applyControlRecords(b record.Batch) error {
	if !b.IsControl() {
		return nil
	}
	before := q.voters()
	err := raftlog.ApplyControlRecords(b, q.history)
	q.logVoterChange(before, b.LastOffset())
	return err
}
