package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// machine runs one Quorum for the explorer, and is its Env, its Queue, its transport and its Listener.
//
// The clock stands still and every timeout is 0. So each deadline has always passed, and only an input decides
// when a timer fires. That allows every order that real clocks allow.
type machine struct {
	env.Env
	env.Queue
	bound *quorumBound
	cfg   Config
	disk  *memoryDisk
	log   *memorySegments
	q     *Quorum

	posted    []func()
	timers    []*machineTimer
	calls     [1 + maxExploredNodes]*call // the latest request to each node
	deferred  *call                       // its response is late
	delivered epochList                   // what the listener has got
	clock     time.Duration               // only a scene moves it
}

const (
	maxExploredNodes = 4
	// bootstrapServer is the receiver of a search for the leader. Any node may respond, as behind a load balancer.
	bootstrapServer = 0
)

// epochList has a digit for each offset of a log: its epoch, which with the offset identifies a record.
type epochList string

func (l epochList) extend(epoch int32, records int64) epochList {
	return l + epochList(strings.Repeat(string('0'+epoch), int(records)))
}

func (l epochList) contains(prefix epochList) bool {
	return strings.HasPrefix(string(l), string(prefix))
}

func (l epochList) lastEpoch() int32 {
	if l == "" {
		return 0
	}
	return int32(l[len(l)-1] - '0')
}

// call is a request that awaits its response.
type call struct {
	generation uint64
	request    *message
	done       func(protocol.Response, error)
}

type verb int8

const (
	isFormatted verb = iota
	losesDisk
	copiesDirectory
	restarts
	timesOut
	appends
	takesSnapshot
	addsVoter
	removesVoter
	getsRequest
	getsResponse
	defersResponse
	getsDeferredResponse
)

// input is one thing that happens to a machine.
type input struct {
	verb    verb
	peer    int8
	disk    int8 // of the peer that is added: how many it has lost
	message *message
	source  *nodeState // whose directory is copied
}

// apply runs an input and all events that follow from it. It returns the response to a request.
func (m *machine) apply(in input) (response protocol.Response) {
	switch in.verb {
	case isFormatted:
		m.format(new(cluster).voterSet(int(m.bound.voters)))
	case losesDisk:
		m.cfg.DirectoryID[1]++
		m.format(nil)
	case copiesDirectory:
		m.copyDirectory(in.source)
	case restarts:
		m.boot()
	case timesOut:
		m.timeOut()
	case appends:
		orPanic(m.q.PrepareAppend(m.q.election.Epoch, values(1)))
		m.q.SchedulePreparedAppend()
	case takesSnapshot:
		m.takeSnapshot()
	case addsVoter:
		m.addVoter(int32(in.peer), in.disk)
	case removesVoter:
		m.removeVoter(int32(in.peer))
	case getsRequest:
		m.serve(in.message, func(r protocol.Response) { response = r })
	case getsResponse:
		m.takeCall(in.peer).done(in.message.body.(protocol.Response), nil)
	case defersResponse:
		m.deferred = m.takeCall(in.peer)
	case getsDeferredResponse:
		m.deferred.done(in.message.body.(protocol.Response), nil)
		m.deferred = nil
	}
	m.runPosted()
	// A leader repeats BeginQuorumEpoch, and gives up waiting for a change of the voters, which only allows more.
	m.fire("begin-epoch-timer")
	m.fire("change-expired")
	m.forgetRejections()
	m.runPosted()
	return response
}

// forgetRejections makes a node ask again for the votes that were refused. Refusals only end an election sooner than
// its timeout would, so remembering them would add states and no history.
func (m *machine) forgetRejections() {
	switch s := m.q.state.(type) {
	case *prospectiveState:
		s.rejected = nil
	case *candidateState:
		s.rejected = nil
	case *unattachedState, *leaderState, *followerState, *resignedState:
		return
	}
	m.q.post(retryRequests{m.q.generation})
}

func (m *machine) runPosted() {
	for ; len(m.posted) > 0; m.posted = m.posted[1:] {
		m.posted[0]()
	}
}

func (m *machine) format(voters *VoterSet) {
	head := snapshot.Header{KRaftVersion: 1, Voters: voters}
	if m.bound.static == 1 {
		head = snapshot.Header{}
		for _, v := range voters.All() {
			m.cfg.StaticVoters = append(m.cfg.StaticVoters, Voter{Key: ReplicaKey{ID: v.Key.ID}, Endpoints: v.Endpoints})
		}
	}
	m.disk = &memoryDisk{files: map[string]*memoryFile{}}
	m.log = new(memorySegments)
	m.bootWith(head)
}

// copyDirectory takes another node's files, and formats them with a new directory id as the only voter.
func (m *machine) copyDirectory(source *nodeState) {
	other := (&nodeStates{bound: m.bound}).machineIn(source)
	m.disk = other.disk
	m.log = other.log
	m.cfg.DirectoryID[1]++
	m.bootWith(snapshot.Header{KRaftVersion: 1, Voters: voterset.New(Voter{Key: m.cfg.key(), Endpoints: m.cfg.Listeners})})
}

// bootWith writes the bootstrap snapshot, and starts the process.
func (m *machine) bootWith(head snapshot.Header) {
	options := snapshot.WriterOptions{MaxBatchBytes: m.cfg.MaxBatchBytes, Clock: func() int64 { return 0 }}
	panicOn(orPanic(snapshot.Create(m.disk, m.cfg.LogDir(), snapshot.BootstrapID, head, options)).Freeze())
	m.boot()
}

// boot starts the process after a power cut.
func (m *machine) boot() {
	m.log.crash()
	*m = machine{bound: m.bound, cfg: m.cfg, disk: m.disk.afterPowerCut(), log: m.log}
	m.q = orPanic(open(m, m.cfg, m.log))
	m.q.net = m
	m.q.Register(m)
	m.q.Start()
}

// roleTimers end a role.
var roleTimers = []string{"election-timeout", "fetch-timeout", "check-quorum"}

// timeOut fires the timer of the role. An observer has none, and its fetch from the leader fails instead.
func (m *machine) timeOut() {
	hasFired := m.fire(roleTimers...)
	if _, follows := m.q.state.(*followerState); follows && !hasFired && m.startedAsObserver() {
		if c := m.takeCall(int8(m.q.election.LeaderID)); c != nil {
			c.done(nil, errors.New("timed out"))
		}
	}
}

func (m *machine) startedAsObserver() bool { return m.cfg.NodeID > int32(m.bound.voters) }

func (m *machine) takeCall(peer int8) *call {
	c := m.calls[peer]
	m.calls[peer] = nil
	return c
}

// takeSnapshot writes what the listener has got, with a record for each offset. Retention then deletes the log below it.
func (m *machine) takeSnapshot() {
	id := SnapshotID{EndOffset: int64(len(m.delivered)), Epoch: m.delivered.lastEpoch()}
	if id.EndOffset == 0 {
		return
	}
	if w := orPanic(m.q.CreateSnapshot(id, 0)); w != nil {
		for _, digit := range m.delivered {
			panicOn(w.Append(values(int64(digit - '0'))))
		}
		panicOn(w.Freeze())
	}
}

func readEpochs(r *SnapshotReader) (l epochList) {
	for _, record := range orPanic(r.ReadAll()) {
		l = l.extend(int32(valueOf(record)), 1)
	}
	return l
}

func (m *machine) addVoter(id int32, lostDisks int8) {
	e := new(cluster).endpoint(id)
	r := protocol.NewAddRaftVoterRequest()
	r.VoterId = id
	r.VoterDirectoryId = exploredDirectory(id, lostDisks)
	r.Listeners = []protocol.AddRaftVoterRequestListener{{Name: e.Name, Host: e.Host, Port: e.Port}}
	m.q.AddRaftVoter(new(rpc.Context), r, func(*protocol.AddRaftVoterResponse) {})
}

func (m *machine) removeVoter(id int32) {
	if v := m.q.voters().Get(id); v != nil {
		r := &protocol.RemoveRaftVoterRequest{VoterId: id, VoterDirectoryId: v.Key.DirectoryID}
		m.q.RemoveRaftVoter(new(rpc.Context), r, func(*protocol.RemoveRaftVoterResponse) {})
	}
}

func exploredDirectory(id int32, lostDisks int8) uuid.UUID {
	dir := directoryOf(id)
	dir[1] = byte(lostDisks)
	return dir
}

func (m *machine) serve(request *message, respond func(protocol.Response)) {
	switch r := request.body.(type) {
	case *protocol.VoteRequest:
		m.q.post(voteRequest{voteVersion, r, func(r *protocol.VoteResponse) { respond(r) }})
	case *protocol.BeginQuorumEpochRequest:
		m.q.post(beginEpochRequest{beginQuorumEpochVersion, r, func(r *protocol.BeginQuorumEpochResponse) { respond(r) }})
	case *protocol.EndQuorumEpochRequest: // its response is always lost
		m.q.post(endEpochRequest{endQuorumEpochVersion, r, func(*protocol.EndQuorumEpochResponse) {}})
	case *protocol.FetchSnapshotRequest:
		m.q.post(fetchSnapshotRequest{fetchSnapshotVersion, r, func(r *protocol.FetchSnapshotResponse) { respond(r) }})
	case *protocol.FetchRequest:
		m.q.post(fetchRequest{fetchVersion, r, func(r *rpc.FetchReply) { respond(m.fillAsKafka(r)) }})
	default:
		panic(fmt.Sprintf("the explorer does not carry a %T", r))
	}
}

// fillAsKafka adds what a Kafka leader sends and Ottla's leaves out: the high watermark beside a diverging epoch or
// a snapshot, and the beginning of a batch that does not fit. A follower must use neither.
func (m *machine) fillAsKafka(reply *rpc.FetchReply) *protocol.FetchResponse {
	if len(reply.Response.Responses) == 0 {
		return reply.Response
	}
	p := &reply.Response.Responses[0].Partitions[0]
	if l, leads := m.q.state.(*leaderState); leads && l.epochCommitted && p.ErrorCode == 0 {
		if p.DivergingEpoch.Epoch >= 0 || p.SnapshotId.EndOffset >= 0 {
			p.HighWatermark = m.q.highWatermark
		}
	}
	if len(reply.External) > 0 {
		batch := reply.External[0].Bytes
		p.Records = slices.Concat(batch, batch[:len(batch)/2])
	}
	return reply.Response
}

func (m *machine) send(to destination, req protocol.Request, version int16, _ time.Duration, done func(protocol.Response, error)) {
	switch r := req.(type) {
	case *protocol.ApiVersionsRequest: // the probe of a new voter
		done(&protocol.ApiVersionsResponse{
			ApiKeys:           []protocol.ApiVersionsResponseApiVersion{{ApiKey: protocol.KeyVote}},
			SupportedFeatures: []protocol.ApiVersionsResponseSupportedFeatureKey{{Name: metadata.FeatureKRaft, MaxVersion: 1}},
		}, nil)
		return
	case *protocol.FetchRequest:
		if _, follows := m.q.state.(*followerState); follows && to.id == NoNode && !m.startedAsObserver() {
			return // a voter finds the next leader without this search
		}
		// No fetch is parked, so the follower's high watermark means nothing to the leader.
		r.MaxWaitMs = 0
		r.Topics[0].Partitions[0].HighWatermark = -1
	}
	m.calls[max(to.id, bootstrapServer)] = &call{m.q.generation, internMessage(req, version), done}
}

func (m *machine) close() {}

type machineTimer struct {
	name string
	fn   func() // nil once it has fired or is stopped
}

func (t *machineTimer) Stop() bool {
	t.fn = nil
	return true
}

// After retries a request at once, and keeps the other timers for fire.
func (m *machine) After(_ time.Duration, name string, fn func()) env.Timer {
	t := &machineTimer{name, fn}
	switch name {
	case "send-again", "fetch-again", "ask-again":
		m.Post(name, fn)
	default:
		m.timers = append(m.timers, t)
	}
	return t
}

// fire runs the first timer that has one of the names, and reports whether there was one.
func (m *machine) fire(names ...string) bool {
	m.timers = slices.DeleteFunc(m.timers, func(t *machineTimer) bool { return t.fn == nil })
	i := slices.IndexFunc(m.timers, func(t *machineTimer) bool { return slices.Contains(names, t.name) })
	if i >= 0 {
		m.Post("timer", m.timers[i].fn)
		m.timers[i].Stop()
	}
	return i >= 0
}

var discardingLogger = slog.New(slog.DiscardHandler)

func (m *machine) Post(_ string, fn func())  { m.posted = append(m.posted, fn) }
func (m *machine) NewQueue(string) env.Queue { return m }
func (m *machine) Now() time.Time            { return time.Unix(1e9, 0) }
func (m *machine) Monotonic() time.Duration  { return m.clock }
func (m *machine) Logger() *slog.Logger      { return discardingLogger }
func (m *machine) FS() env.FS                { return m.disk }
func (m *machine) Rand() env.Rand            { return zeroRand{} }

type zeroRand struct{ env.Rand }

func (zeroRand) IntN(int) int { return 0 }
func (zeroRand) Read([]byte)  {}

func (m *machine) HandleCommit(batches []Batch) {
	for _, b := range batches {
		if b.BaseOffset != int64(len(m.delivered)) {
			panic(fmt.Sprintf("its listener gets offset %d instead of %d", b.BaseOffset, len(m.delivered)))
		}
		m.delivered = m.delivered.extend(b.Epoch, b.LastOffset+1-b.BaseOffset)
	}
}

func (m *machine) HandleLoadSnapshot(r *SnapshotReader)     { m.delivered = readEpochs(r) }
func (m *machine) HandleLoadBootstrap([]metadata.Versioned) {}

func (m *machine) HandleLeaderChange(now LeaderAndEpoch) {
	if now.LeaderID == m.cfg.NodeID && m.delivered.lastEpoch() != now.Epoch {
		panic("its controller is activated before it has every record of the earlier epochs")
	}
}

// orPanic returns v, unless there is an error. The explorer reports a panic as harm, with its history.
func orPanic[T any](v T, err error) T {
	panicOn(err)
	return v
}

func panicOn(err error) {
	if err != nil {
		panic(err)
	}
}
