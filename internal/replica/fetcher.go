package replica

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// fetcher copies partitions from one leader: one request under way at a time, in a session that names only what changed (KIP-227). A core.
type fetcher struct {
	m        *Manager
	id       fetcherID
	queue    *fetcherQueue
	assigned int // of Manager.Apply, not of the core

	client *rpc.Client
	parts  []*followed // by topic and index
	byID   map[partitionID]*followed
	// pending are the partitions that the next request may have to name or forget. All others are in
	// the session as they are, so a round costs what has changed.
	pending []*followed
	busy    bool
	closed  bool
	timer   env.Timer // set while there is nothing to fetch before it

	sentAt, nextInterrupt time.Duration // of the last Fetch; see interrupt
	interrupting          bool

	session      int32
	sessionEpoch int32
	gone         []*followed // left the fetcher, but not its session
}

// partitionID names a partition in answers.
type partitionID struct {
	topic uuid.UUID
	index int32
}

// followed is a partition that a fetcher copies.
type followed struct {
	p       *Partition
	epoch   int32 // of the leader
	at      position
	until   time.Duration // not before: an error came
	behind  int           // how often in a row the leader had not heard yet that it leads
	outOf   bool          // the leader does not have its offset
	inStep  bool          // the last answer left nothing that is committed to be fetched
	gone    bool
	pending bool // in fetcher.pending
	inside  bool // the session has it,
	sent    sent // like this
}

// sent is what a session knows of a partition, and so what an answer is about.
type sent struct {
	epoch int32
	at    position
	high  int64 // watermark that this follower says it knows
}

func newFetcher(m *Manager, id fetcherID) *fetcher {
	return &fetcher{m: m, id: id, client: m.newLeaderClient(id), queue: &fetcherQueue{Queue: m.env.NewQueue(id.String())}, byID: map[partitionID]*followed{}}
}

func (m *Manager) newLeaderClient(id fetcherID) *rpc.Client {
	return m.cfg.Fetch.Dialer.NewClient(m.env, rpc.Peer{
		ClientID: fmt.Sprintf("broker-%d-%s", m.cfg.NodeID, id), Address: func() string { return m.address(id.leader) },
	})
}

// interruptDelay gives a fetch that is not parked the time to complete by itself.
const interruptDelay = 20 * time.Millisecond

// interrupt abandons the fetch in flight, which the leader may park for replica.fetch.wait.max.ms
// while the producers of a partition that it has just taken over wait for this follower. Only closing
// the connection cancels a fetch, so a fetcher does that at most once per wait time.
func (f *fetcher) interrupt() {
	now, sentAt := f.m.env.Monotonic(), f.sentAt
	if !f.busy || f.interrupting || now < f.nextInterrupt || now >= sentAt+f.m.cfg.Fetch.MaxWait {
		return
	}
	f.interrupting = true
	f.queue.After(interruptDelay, "interrupt", func() {
		if f.interrupting = false; f.busy && f.sentAt == sentAt {
			f.nextInterrupt = now + f.m.cfg.Fetch.MaxWait
			f.client.Close()
			f.client = f.m.newLeaderClient(f.id)
		}
	})
}

// follow begins to copy a partition, or goes on in a new leader epoch. Any goroutine.
func (f *fetcher) follow(p *Partition, epoch int32) {
	f.queue.Post("follow", func() {
		i, found := f.find(p)
		if !found {
			x := &followed{p: p, epoch: -1}
			f.parts = slices.Insert(f.parts, i, x)
			f.byID[partitionID{p.ID, p.Index}] = x
		}
		if x := f.parts[i]; x.epoch != epoch {
			x.epoch, x.until, x.behind, x.outOf, x.inStep = epoch, 0, 0, false, false
			f.place(x)
			f.touch(x)
			if epoch > 0 {
				f.interrupt()
			}
		}
		f.next()
	})
}

// leave ends the copying of a partition. Any goroutine.
func (f *fetcher) leave(p *Partition) {
	f.queue.Post("leave", func() {
		if i, found := f.find(p); found {
			x := f.parts[i]
			x.gone = true
			if x.inside {
				f.gone = append(f.gone, x)
			}
			f.parts = slices.Delete(f.parts, i, i+1)
			delete(f.byID, partitionID{p.ID, p.Index})
		}
	})
}

func (f *fetcher) close() {
	f.queue.Post("close", func() {
		f.closed = true
		f.client.Close()
		f.queue.Close(nil)
	})
}

func (f *fetcher) find(p *Partition) (int, bool) {
	i, found := slices.BinarySearchFunc(f.parts, p, (*followed).compare)
	return i, found && f.parts[i].p == p
}

func (x *followed) compare(p *Partition) int {
	return cmp.Or(strings.Compare(x.p.Topic, p.Topic), cmp.Compare(x.p.Index, p.Index), x.p.ID.Compare(p.ID))
}

// touch makes the next round look at a partition.
func (f *fetcher) touch(x *followed) {
	if !x.pending {
		x.pending, f.pending = true, append(f.pending, x)
	}
}

// prune keeps only those partitions pending that can change without a response: by a backoff, a
// throttle, or a local consumer going away.
func (f *fetcher) prune() {
	f.pending = slices.DeleteFunc(f.pending, func(x *followed) bool {
		x.pending = x.until > 0 || x.outOf || !x.inStep && x.p.throttledTo.Load() || x.sent.high != math.MaxInt64
		return !x.pending
	})
}

// place looks where the log ends. A partition that does not follow any more waits to be told.
func (f *fetcher) place(x *followed) {
	at, err := x.p.position(x.epoch)
	if err != nil {
		f.failed(x, err)
		return
	}
	x.at = at
}

// failed lets a partition rest. One whose log directory has failed does not come back.
func (f *fetcher) failed(x *followed, err error) {
	if x.p.Log() == nil {
		f.leave(x.p)
	}
	x.until = f.m.env.Monotonic() + f.m.cfg.Fetch.Backoff
	if !errors.Is(err, errNotFollowing) {
		f.m.env.Logger().Error(fmt.Sprintf("Error for partition %s at offset %d", x.p.Name(), x.at.offset), "leader", f.id.leader, "err", err)
	}
}

// next sends the next request, if it is time.
func (f *fetcher) next() {
	if f.busy || f.closed {
		return
	}
	if f.timer != nil {
		f.timer.Stop()
		f.timer = nil
	}
	now := f.m.env.Monotonic()
	soonest := time.Duration(-1)
	throttled := f.m.throttles.follower.wait()
	f.pending = slices.DeleteFunc(f.pending, func(x *followed) bool { return x.gone })
	slices.SortFunc(f.pending, func(a, b *followed) int { return a.compare(b.p) })
	f.flush()
	var ready, lost []*followed
	for _, x := range f.pending {
		if throttled > 0 && !x.inStep && x.p.throttledTo.Load() {
			x.until = max(x.until, now+throttled)
		}
		switch {
		case x.until > now:
			if soonest < 0 || x.until < soonest {
				soonest = x.until
			}
		case x.outOf:
			lost = append(lost, x)
		default:
			ready = append(ready, x)
		}
	}
	switch {
	case len(lost) > 0:
		f.ask(lost)
	case len(ready) > 0 || len(f.pending) < len(f.parts):
		wait := f.m.cfg.Fetch.MaxWait
		if soonest >= 0 { // a partition's backoff must not be prolonged by a parked fetch
			wait = min(wait, soonest-now+time.Millisecond)
		}
		f.fetch(ready, wait)
	case soonest >= 0:
		f.timer = f.queue.After(soonest-now, "back-off", func() { f.timer = nil; f.next() })
	}
}

func (f *fetcher) endSession() {
	f.session, f.sessionEpoch, f.gone = 0, initialSessionEpoch, nil
	for _, x := range f.parts {
		x.inside = false
		f.touch(x)
	}
}

// fetch sends a Fetch that updates the ready partitions. The other pending ones leave the session.
func (f *fetcher) fetch(ready []*followed, wait time.Duration) {
	version := f.m.img.Load().Features.MetadataVersion().FetchVersion()
	req := f.request(ready, version)
	req.MaxWaitMs = int32(wait.Milliseconds())
	f.busy, f.sentAt = true, f.m.env.Monotonic()
	f.client.SendLent(req, version, f.m.cfg.Fetch.Timeout+f.m.cfg.Fetch.MaxWait, func(resp protocol.Response, b *env.Buffer, err error) {
		f.queue.run(func() {
			f.busy = false
			if f.closed {
				return
			}
			r, _ := resp.(*protocol.FetchResponse)
			f.fetched(r, err)
			if b != nil {
				b.Release() // what it held is in the logs
			}
			f.next()
		})
	})
}

// request names what of the ready partitions the session does not know yet, or knows differently.
func (f *fetcher) request(ready []*followed, version int16) *protocol.FetchRequest {
	c := &f.m.cfg.Fetch
	req := protocol.NewFetchRequest()
	if version < 15 {
		req.ReplicaId = f.m.cfg.NodeID
	} else {
		req.ReplicaState.ReplicaId, req.ReplicaState.ReplicaEpoch = f.m.cfg.NodeID, f.m.peers.BrokerEpoch()
	}
	req.MinBytes, req.MaxBytes = int32(c.MinBytes), int32(c.MaxBytes)
	req.SessionId, req.SessionEpoch = f.session, f.sessionEpoch
	for _, x := range f.pending {
		if x.inside && (x.until > 0 || x.outOf) {
			f.gone = append(f.gone, x)
		}
	}
	for _, x := range ready {
		x.until = 0
		now := sent{x.epoch, x.at, x.p.knownHigh(f.m.env.Monotonic())}
		if x.inside && x.sent == now {
			continue
		}
		x.inside, x.sent = true, now
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = x.p.Index, x.epoch, x.at.offset, x.at.epoch
		p.LogStartOffset, p.PartitionMaxBytes = x.at.logStart, int32(c.PartitionBytes)
		p.HighWatermark = now.high
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicId != x.p.ID {
			req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: x.p.Topic, TopicId: x.p.ID})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	if f.sessionEpoch != initialSessionEpoch {
		req.ForgottenTopicsData = f.forgotten()
	}
	f.gone = nil
	f.prune()
	return req
}

func (f *fetcher) forgotten() (list []protocol.FetchRequestForgottenTopic) {
	for _, x := range f.gone {
		if !x.gone && x.until == 0 && !x.outOf {
			continue // it is asked for again
		}
		if again := f.byID[partitionID{x.p.ID, x.p.Index}]; x.gone && again != nil && again.inside {
			continue // it has come back, and the leader applies forgotten partitions last
		}
		x.inside = false
		if n := len(list); n == 0 || list[n-1].TopicId != x.p.ID {
			list = append(list, protocol.FetchRequestForgottenTopic{Topic: x.p.Topic, TopicId: x.p.ID})
		}
		t := &list[len(list)-1]
		t.Partitions = append(t.Partitions, x.p.Index)
	}
	return list
}

// fetched takes the answer to a Fetch.
func (f *fetcher) fetched(resp *protocol.FetchResponse, err error) {
	if err == nil {
		err = kerr.FromCode(resp.ErrorCode)
	}
	if err != nil {
		f.lost(err)
		return
	}
	f.session = resp.SessionId
	if f.sessionEpoch = nextSessionEpoch(f.sessionEpoch); f.session == 0 {
		f.endSession()
	}
	for i := range resp.Responses {
		t := &resp.Responses[i]
		for j := range t.Partitions {
			d := &t.Partitions[j]
			// What left, or has a new leader epoch since it was asked for, is not looked at.
			if x := f.byID[partitionID{t.TopicId, d.PartitionIndex}]; x != nil && x.epoch == x.sent.epoch {
				f.touch(x)
				f.got(x, d)
			}
		}
	}
}

// lost lets all partitions rest after an error of the whole request. An answer that the session is not known needs no rest.
func (f *fetcher) lost(err error) {
	session, asked := f.session, slices.DeleteFunc(slices.Clone(f.parts), func(x *followed) bool { return !x.inside || x.epoch != x.sent.epoch })
	f.endSession()
	if errors.Is(err, rpc.ErrClosed) {
		f.session = session // interrupted: a full fetch that names the old session frees it on the leader
		return
	}
	for _, k := range []error{kerr.FetchSessionIdNotFound, kerr.InvalidFetchSessionEpoch, kerr.FetchSessionTopicIdError} {
		if errors.Is(err, k) {
			return
		}
	}
	f.m.env.Logger().Warn("Error in response for fetch request", "leader", f.id.leader, "fetcher", f.id.shard, "err", err)
	for _, x := range asked {
		x.until = f.m.env.Monotonic() + f.m.cfg.Fetch.Backoff
	}
}

// got takes the answer for one partition.
func (f *fetcher) got(x *followed, d *protocol.FetchResponsePartitionData) {
	err := kerr.FromCode(d.ErrorCode)
	switch {
	case f.needsRebuild(x, err):
		f.rebuild(x)
		return
	case errors.Is(err, kerr.OffsetOutOfRange):
		x.outOf = true
		return
	case notYetKnown(err):
		f.m.env.Logger().Debug(fmt.Sprintf("Leader %d answered %s for partition %s", f.id.leader, err, x.p.Name()))
		x.until = f.m.env.Monotonic() + f.untilKnown(x, err)
		return
	case err == nil && d.DivergingEpoch.EndOffset >= 0:
		err = x.p.diverged(x.epoch, d.DivergingEpoch.Epoch, d.DivergingEpoch.EndOffset)
	case err == nil:
		err = x.p.take(x.epoch, x.sent.at.offset, d)
		if x.p.throttledTo.Load() {
			f.m.throttles.follower.copied(len(d.Records))
		}
	}
	if err == nil {
		err = f.movedOn(x, len(d.Records) > 0 || d.DivergingEpoch.EndOffset >= 0)
	}
	if err != nil {
		f.failed(x, err)
		return
	}
	x.inStep, x.behind = x.at.offset >= d.HighWatermark, 0
}

// movedOn looks where the log ends now. If that is where it ended before, though the leader had something to say, the next answer will be the same:
// only part of a batch, say, or an epoch that the metadata has not come to.
func (f *fetcher) movedOn(x *followed, said bool) error {
	before := x.at
	f.place(x)
	if said && x.at == before && x.until == 0 {
		return errNothingTaken
	}
	return nil
}

var errNothingTaken = errors.New("nothing in the leader's answer could be taken")

// untilKnown is how long a partition rests whose leader answered that it is none. If it has not heard yet what we have, that comes in a moment, and
// producers wait for it: we ask soon, and then less and less often.
func (f *fetcher) untilKnown(x *followed, err error) time.Duration {
	if errors.Is(err, kerr.FencedLeaderEpoch) {
		return f.m.cfg.Fetch.Backoff // it is ours that has to come
	}
	x.behind++
	return min(f.m.cfg.Fetch.Backoff, 5*time.Millisecond<<min(x.behind, 10))
}

// notYetKnown: here or at the leader metadata is on its way.
func notYetKnown(err error) bool {
	for _, k := range []error{
		kerr.NotLeaderOrFollower, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.UnknownTopicId, kerr.UnknownTopicOrPartition, kerr.InconsistentTopicId,
	} {
		if errors.Is(err, k) {
			return true
		}
	}
	return false
}
