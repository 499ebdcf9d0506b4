package replica

import (
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Fetch is one fetch operation: the request, its results and the wait for more bytes (Kafka's
// DelayedFetch). Get one from NewFetch and return it with Release. Its slices are reused, so the
// fetches of an established session allocate nothing.
type Fetch struct {
	ReplicaID     int32 // -1 for a consumer
	ReplicaEpoch  int64 // the follower's broker epoch, or -1
	Version       int16 // of the request
	ReadCommitted bool
	MaxWait       time.Duration
	MinBytes      int
	Rack          string // of a consumer
	Listener      string // on which the request arrived
	MaxBytes      int    // of records; the first batch is returned even if it is larger

	// Parts are the partitions to read. Earlier ones have the first claim on MaxBytes.
	Parts []FetchPart
	// Check, if set, may set the Err of each part before it is read. A session adds parts during a wait.
	Check func(*FetchPart)
	// Results has an entry for each of Parts.
	Results []FetchResult

	m    *Manager
	use  sessionUse
	done func(*Fetch)
	idle int // the number of the session's partitions that are not in Parts

	moved          []*Partition // partitions whose high or low watermark this fetch has moved
	waiter         purgatory.Waiter
	throttledBytes int // the bytes in Results that count against the leader's throttle
	// While the fetch waits, readable holds the bytes that each part could return.
	readable      []int
	totalReadable int
}

// FetchPart is one partition of a fetch.
type FetchPart struct {
	Topic              string
	TopicID            uuid.UUID // zero before version 13
	Index              int32
	CurrentLeaderEpoch int32 // -1 if the request has none
	LastFetchedEpoch   int32 // -1 if the request has none
	MaxBytes           int32
	Offset             int64
	LogStart           int64 // of a follower
	HighWatermark      int64 // as a follower knows it; math.MaxInt64 if the request has none

	// Err is an error found before the read. It becomes the part's result, but does not end a wait.
	Err int16

	partition *Partition        // set by the read; nil if there is no local replica
	entry     *sessionPartition // nil outside an incremental fetch
}

// FetchResult is the result for one partition. Its offsets are -1 after an error.
type FetchResult struct {
	Err              int16
	HighWatermark    int64
	LastStableOffset int64
	LogStartOffset   int64
	DivergingEpoch   int32 // -1 for none
	DivergingEnd     int64
	PreferredReplica int32 // -1 for none
	// Aborted is non-nil for a read_committed fetch, and for a part whose Err was set.
	Aborted []AbortedTxn
	// Records is the region of the log to send; it stays pinned until Release.
	Records Slice
	// Omit is set if the session's client already knows everything in this result.
	Omit bool

	settled bool // see Partition.isSettled
}

var noAborted = []AbortedTxn{}

// MaxPooledPartitions is the partition count above which a request's buffers are not reused.
const MaxPooledPartitions = 1 << 15

var fetchPool = sync.Pool{New: func() any { return new(Fetch) }}

// NewFetch returns an empty fetch.
func (m *Manager) NewFetch() *Fetch {
	f := fetchPool.Get().(*Fetch)
	f.m = m
	return f
}

// Release unpins the records of f and returns it to the pool. Its results are invalid afterwards.
func (f *Fetch) Release() {
	f.count()
	f.unpin()
	clear(f.Parts)
	clear(f.Results)
	f.Parts, f.Results = f.Parts[:0], f.Results[:0]
	f.ReplicaID, f.ReplicaEpoch, f.Version, f.ReadCommitted = 0, 0, 0, false
	f.MaxWait, f.MinBytes, f.MaxBytes = 0, 0, 0
	f.Rack, f.Listener = "", ""
	f.m, f.use, f.done, f.Check, f.idle = nil, sessionUse{}, nil, nil, 0
	if cap(f.Parts) <= MaxPooledPartitions {
		fetchPool.Put(f)
	}
}

// Bytes returns the size of the records that were read.
func (f *Fetch) Bytes() (n int) {
	for i := range f.Results {
		n += f.Results[i].Records.Len
	}
	return n
}

// Discard drops the results, in place of Sessions.Finish, and returns the session id for an empty
// response. The session's next fetch reads them again.
func (f *Fetch) Discard() (sessionID int32) {
	f.unpin()
	clear(f.Results)
	f.Results = f.Results[:0]
	if f.use.kind == sessionIncremental {
		return f.use.session.id
	}
	return 0
}

func (f *Fetch) unpin() {
	for i := range f.Results {
		r := &f.Results[i]
		if r.Records.Len > 0 {
			r.Records.Release()
			r.Records = Slice{}
		}
	}
}

func (f *Fetch) isFollower() bool { return f.ReplicaID >= 0 }

// onlyLeader reports whether only the leader may serve f. Consumers may read from followers from
// version 11 on (KIP-392).
func (f *Fetch) onlyLeader() bool { return f.isFollower() || f.Version < 11 }

// Fetch reads f.Parts into f.Results and calls done, which must release f. It does so at once if it
// finds f.MinBytes, an error, or no partition to wait for. Otherwise it waits for up to f.MaxWait.
//
// A partition is checked in this order: topic id, leader epoch, leadership, replica id, last
// fetched epoch, offset. An offset between the high watermark and the log end offset is valid, and
// returns no records to a consumer.
func (m *Manager) Fetch(f *Fetch, done func(*Fetch)) {
	f.done = done
	enough := f.read(true)
	wakeAll(f.moved...)
	f.moved = slices.Delete(f.moved, 0, len(f.moved))
	if enough || f.MaxWait <= 0 {
		f.complete()
		return
	}
	f.unpin()
	if s := f.use.session; s != nil {
		s.park(f)
		f.waiter.Watch(1, func(int) *purgatory.WatchList { return &s.fetches })
	} else {
		f.watchParts()
	}
	m.purgatory.Wait(&f.waiter, f, m.env.Monotonic()+f.MaxWait)
}

// watchParts prepares the wait of a fetch that has no session to notify it.
func (f *Fetch) watchParts() {
	n := len(f.Parts)
	if cap(f.readable) < n {
		f.readable = make([]int, n)
	}
	f.readable = f.readable[:n]
	clear(f.readable)
	f.totalReadable = 0
	f.waiter.Watch(n, func(i int) *purgatory.WatchList {
		if p := f.Parts[i].partition; p != nil {
			return &p.fetches
		}
		return nil
	})
}

// read reads all parts, and reports whether the fetch should complete without waiting.
func (f *Fetch) read(firstRead bool) (enough bool) {
	f.Results, f.throttledBytes = f.Results[:0], 0
	limit, minOne := f.MaxBytes, true
	bytes, anyReadable := 0, f.idle > 0
	for i := range f.Parts {
		f.Results = append(f.Results, FetchResult{
			HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1,
			DivergingEpoch: -1, DivergingEnd: -1, PreferredReplica: -1,
		})
		part, r := &f.Parts[i], &f.Results[i]
		if f.Check != nil && (firstRead || part.entry != nil) {
			f.Check(part)
		}
		if part.Err != 0 {
			r.Err, r.Aborted = part.Err, noAborted
			continue
		}
		anyReadable = true
		err := f.readPart(part, min(int(part.MaxBytes), limit), minOne, firstRead, r)
		if errors.Is(err, kerr.OffsetMovedToTieredStorage) {
			r.Err = kerr.Code(err) // a Kafka follower takes the log start offset from this response
		} else if err != nil {
			*r = FetchResult{
				Err: kerr.Code(err), HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1,
				DivergingEpoch: -1, DivergingEnd: -1, PreferredReplica: -1,
			}
		}
		if r.Records.Len > 0 {
			minOne = false
		}
		limit = max(limit-r.Records.Len, 0)
		bytes += r.Records.Len
		if r.Err != 0 || r.DivergingEpoch >= 0 || r.PreferredReplica >= 0 || f.needsHighWatermark(part, r.HighWatermark) {
			enough = true
		}
	}
	return enough || !anyReadable || bytes >= f.MinBytes
}

// readPart looks the partition up again for each read, because its topic may have been recreated
// during the wait.
func (f *Fetch) readPart(part *FetchPart, maxBytes int, minOne, firstRead bool, r *FetchResult) (err error) {
	if part.partition, err = f.m.Partition(TopicPartition{Topic: part.Topic, Partition: part.Index}); err != nil {
		return err
	}
	return part.partition.fetch(f, part, maxBytes, minOne, firstRead, r)
}

// needsHighWatermark reports whether a follower knows an older high watermark, in which case it
// gets the new one without waiting (KIP-1166).
func (f *Fetch) needsHighWatermark(part *FetchPart, highWatermark int64) bool {
	return f.isFollower() && part.HighWatermark < highWatermark
}

// TryComplete implements purgatory.Operation. Part i may have more to read, or an error.
func (f *Fetch) TryComplete(i int) bool {
	if s := f.use.session; s != nil {
		return !s.isParked(f)
	}
	part := &f.Parts[i]
	n, err := part.partition.availableBytes(f, part)
	if err != nil {
		return true
	}
	f.totalReadable += n - f.readable[i]
	f.readable[i] = n
	return f.totalReadable >= f.MinBytes || f.isFollower() && f.needsHighWatermark(part, part.partition.HighWatermark())
}

// OnComplete implements purgatory.Operation.
func (f *Fetch) OnComplete(bool) {
	if s := f.use.session; s != nil {
		s.unpark(f)
	}
	f.read(false)
	f.complete()
}

func (f *Fetch) complete() {
	f.m.throttles.leader.Record(f.throttledBytes)
	f.done(f)
}

// readLimit returns the offset at which the fetch must stop reading.
func (f *Fetch) readLimit(log Log) int64 {
	switch {
	case f.isFollower():
		return log.EndOffset()
	case f.ReadCommitted:
		return log.LastStableOffset()
	}
	return log.HighWatermark()
}

// availableBytes returns how many bytes a part could return now. It skips the exact count when any
// data at all would end the wait.
func (p *Partition) availableBytes(f *Fetch, part *FetchPart) (int, error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	log, err := p.logForRead(part.CurrentLeaderEpoch, f.onlyLeader())
	if err != nil {
		return 0, err
	}
	readLimit := f.readLimit(log)
	switch {
	case f.isFollower() && p.isThrottledFor(f.ReplicaID) && p.m.throttles.leader.Allowance() == 0:
		return 0, nil
	case part.Offset >= readLimit:
		if part.Offset > log.EndOffset() { // the log was truncated
			return 0, kerr.OffsetOutOfRange
		}
		return 0, nil
	case log.IsRemote(part.Offset):
		return p.RemoteBytes(part.Offset, f.MinBytes), nil
	case f.MinBytes <= 1:
		return 1, nil
	}
	s, err := log.Read(part.Offset, math.MaxInt32, true, readLimit)
	if err != nil {
		return 0, err
	}
	defer s.Release()
	if s.EndsSegment { // a read never crosses into the next segment, so waiting adds nothing
		return f.MinBytes, nil
	}
	return min(s.Len, int(part.MaxBytes)), nil
}

// fetch reads the partition for one part of a fetch.
func (p *Partition) fetch(f *Fetch, part *FetchPart, maxBytes int, minOne, firstRead bool, r *FetchResult) error {
	if part.TopicID != uuid.Zero && part.TopicID != p.ID {
		return kerr.InconsistentTopicId
	}
	p.mu.RLock()
	log, err := p.logForRead(part.CurrentLeaderEpoch, f.onlyLeader())
	if err == nil && f.isFollower() && !p.hasFollower(f.ReplicaID) {
		err = kerr.NotLeaderOrFollower
		if part.CurrentLeaderEpoch >= 0 {
			err = kerr.UnknownLeaderEpoch // the reassignment may not have arrived here yet; the follower retries
		}
	}
	if err != nil {
		p.mu.RUnlock()
		return err
	}
	if id := p.preferredReadReplica(f, part); id != NoLeader {
		r.HighWatermark, r.LogStartOffset, r.LastStableOffset = log.HighWatermark(), log.StartOffset(), log.LastStableOffset()
		r.PreferredReplica = id
		p.mu.RUnlock()
		return nil
	}
	if !p.isLeader {
		p.lastConsumerRead.Store(int64(p.m.env.Monotonic()))
	}
	// Take the log end offset before the read, so that later appends cannot keep a follower from
	// counting as caught up.
	end := log.EndOffset()
	moved := false
	err = p.readLog(log, f, part, maxBytes, minOne, r)
	if err == nil && f.isFollower() && firstRead && r.DivergingEpoch < 0 {
		moved, err = p.updateFollower(f.ReplicaID, f.ReplicaEpoch, part.Offset, part.LogStart, end, part.entry)
		if err != nil && r.Records.Len > 0 {
			r.Records.Release()
		}
	}
	r.settled = err == nil && p.isSettled(f, part, r)
	p.mu.RUnlock()
	if moved {
		f.moved = append(f.moved, p)
	}
	return err
}

// readLog fills r. If the fetcher's log diverges from this one, it reports where instead of reading
// (KIP-595). The caller holds mu shared.
func (p *Partition) readLog(log Log, f *Fetch, part *FetchPart, maxBytes int, minOne bool, r *FetchResult) error {
	readLimit := f.readLimit(log)
	start, end := log.StartOffset(), log.EndOffset()
	r.HighWatermark, r.LogStartOffset, r.LastStableOffset = log.HighWatermark(), start, log.LastStableOffset()
	if f.ReadCommitted {
		r.Aborted = noAborted
	}
	if part.LastFetchedEpoch >= 0 {
		epoch, epochEnd := log.EndOffsetForEpoch(part.LastFetchedEpoch)
		if epoch < 0 || epochEnd < 0 || part.Offset < start {
			return kerr.OffsetOutOfRange
		}
		if epoch < part.LastFetchedEpoch || epochEnd < part.Offset {
			r.DivergingEpoch, r.DivergingEnd = epoch, epochEnd
			return nil
		}
	}
	switch {
	case part.Offset < start || part.Offset > end:
		return kerr.OffsetOutOfRange
	case part.Offset >= readLimit:
		return nil
	case maxBytes < 0:
		return kerr.UnknownServerError
	case !minOne && (maxBytes == 0 || log.FilesExhausted()): // a region keeps its file open until it is sent
		return nil
	}
	if f.isFollower() && p.isThrottledFor(f.ReplicaID) {
		allowance := p.m.throttles.leader.Allowance() - int64(f.throttledBytes)
		if allowance <= 0 {
			return nil
		}
		maxBytes, minOne = int(min(int64(maxBytes), allowance)), true // or a batch above the allowance would never be sent
	}
	s, err := log.Read(part.Offset, maxBytes, minOne, readLimit)
	var aborted []AbortedTxn
	if f.ReadCommitted && s.Len > 0 {
		aborted = log.AbortedTxns(part.Offset, s.Next)
	}
	if log.IsRemote(part.Offset) { // checked last, because local retention may run meanwhile
		s.Release()
		read := RemoteRead{
			Offset: part.Offset, UpTo: readLimit, MaxBytes: maxBytes, MinOne: minOne, ReadCommitted: f.ReadCommitted,
		}
		return p.fetchRemote(log, f, read, r)
	}
	if err != nil {
		return diskError(err)
	}
	r.Records = s
	if f.isFollower() && p.leaderThrottled.Load() {
		f.throttledBytes += s.Len
	}
	if len(aborted) > 0 {
		r.Aborted = aborted
	}
	return nil
}
