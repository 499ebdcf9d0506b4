package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/deletions"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

const (
	// maxUncommitted is how many bytes a leader appends before it waits for its followers, which would
	// otherwise fall out of the ISR during a long copy.
	maxUncommitted = 4 << 20
	// maxStoppedPartitions bounds a topic's entry. One more stops the whole topic.
	maxStoppedPartitions = 50
)

// partition is a partition of a mirror topic that this broker leads in one leader epoch. partition_state.go
// has its states and invariants.
type partition struct {
	m           *mirror
	name        source.Partition
	replica     *replica.Partition
	leaderEpoch int32
	topic       *topic
	isRemoved   bool

	fetcher     *fetcher // nil while the partition waits
	session     sessionEntry
	sourceEpoch int32 // the highest leader epoch seen at the source
	step        step
	job         job
	offset      int64 // of the next fetch
	end         int64 // the local log end offset
	uncommitted int   // bytes appended since the followers last had everything
	restartedAt int64 // where this leader has restarted the log, or 0
	skipped     int64 // offsets that the source deleted before this leader could copy them

	sourceStart, sourceEnd int64 // -1 until the source has responded
	isVerified             bool  // the source has been found to continue the local log
	verifiedEpoch          int32 // the source's leader epoch in which that was last so, or -1
	// syncedMs is the latest time before which every record of the source is known to be here.
	syncedMs     int64
	lastCopy     time.Duration
	lastProducer int64
	withheld     *source.Tail // the last one that seemed hidden and was not filled, or nil

	audit       *audit       // set while the step is auditing
	restoration *restoration // the result of the last audit, or nil
	// atSource holds the source's cleanup settings as of this attempt, or is nil; see readCleanupSettings.
	atSource *cleanupSettings
	overruns int // audits in a row that took too long

	failures     int
	failure      failure
	shorterSince time.Duration // when the source's log was first found to end before the local one, or 0
	// stopCause is set from the decision to stop until the ledger has it.
	stopCause string
	isStoring bool
	// settledAt is the log end offset once the transactions that were open at the promotion are aborted, or -1.
	settledAt int64
}

func newPartition(m *mirror, name source.Partition, r *replica.Partition, leaderEpoch int32) *partition {
	return &partition{
		m: m, name: name, replica: r, leaderEpoch: leaderEpoch,
		sourceEpoch: -1, verifiedEpoch: -1, sourceStart: -1, sourceEnd: -1, settledAt: -1,
		lastProducer: record.NoProducerID, lastCopy: m.s.Env.Monotonic(),
	}
}

func (p *partition) setTopic(t *topic) {
	if cut, exists := t.Cut(p.name.Index); exists && p.topic == nil && !cut.Whole { // a follower may have had to give up more
		p.restartedAt = cut.Offset
	}
	p.topic, p.syncedMs = t, max(p.syncedMs, t.CreatedMs)
	if t.StopCause(p.name.Index) != "" {
		p.stopCause, p.failure.cause, p.shorterSince = "", "", 0
	}
	if !p.wantsRecords() {
		p.detach()
	}
	p.settle()
	p.checkInvariants()
}

func (p *partition) stoppedBy() string { return cmp.Or(p.topic.StopCause(p.name.Index), p.stopCause) }

func (p *partition) wantsRecords() bool {
	return !p.isRemoved && p.topic.Phase == mirrorledger.Copying && p.m.isRunning() && p.stoppedBy() == ""
}

func (p *partition) isWaiting() bool {
	return p.fetcher == nil && p.job == noJob && p.wantsRecords()
}

// caughtUpMs is syncedMs, including the fetches that had nothing to say about the partition.
func (p *partition) caughtUpMs() int64 {
	if p.session.isListed && p.isVerified && p.end >= p.sourceEnd {
		return max(p.syncedMs, p.fetcher.confirmedMs)
	}
	return p.syncedMs
}

func (p *partition) detach() {
	if p.fetcher != nil {
		p.syncedMs = p.caughtUpMs()
		p.fetcher.remove(p)
	}
	// The source's log may change before the next fetch, so an audit says nothing about it.
	if p.isVerified, p.restoration, p.atSource = false, nil, nil; p.audit != nil {
		p.step, p.offset = comparing, -1
		p.dropAudit()
	}
}

// fail takes the partition out of its fetcher until newer metadata has arrived. It is then compared with
// the source again, so no failure can hide a change of the source.
func (p *partition) fail(err error) {
	p.detach()
	p.failures++
	p.noteFailure(err)
	p.m.refreshIn(p.m.retryDelay)
}

// lastingError is a failure that only outdated metadata at the source would end by itself.
type lastingError string

func (e lastingError) Error() string { return string(e) }

// stop ends the copying until an operator acts, also under later leaders.
func (p *partition) stop(format string, args ...any) {
	p.detach()
	p.stopCause = fmt.Sprintf(format, args...)
	p.storeStop()
}

func (p *partition) storeStop() {
	if p.stopCause == "" || p.isStoring || p.topic.Phase != mirrorledger.Copying {
		return
	}
	entry := p.topic.Topic
	entry.Stopped = map[int32]string{p.name.Index: p.stopCause}
	if len(p.topic.Stopped) >= maxStoppedPartitions {
		entry.Stopped = map[int32]string{mirrorledger.AllPartitions: fmt.Sprintf("more than %d partitions of the topic have stopped", maxStoppedPartitions)}
	}
	maps.Copy(entry.Stopped, p.topic.Stopped)
	p.isStoring = true
	p.storeEntry(entry, func() { p.isStoring = false })
}

func (p *partition) tick() {
	p.storeStop()
	p.followStart()
	p.settle()
	p.checkInvariants()
}

// checkIdentity fails unless the source still has the topic that was mirrored.
func (t *topic) checkIdentity(metadata *source.Metadata) error {
	switch at := metadata.Topics[t.name]; {
	case at == nil || errors.Is(at.Err, kerr.UnknownTopicOrPartition):
		return lastingError("the source no longer lists topic " + t.name + "; it has deleted it, or the mirror's user has lost Describe on it")
	case errors.Is(at.Err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("the source denies access to topic %s", t.name)
	case at.Err != nil:
		return fmt.Errorf("the source responds with %w for topic %s", at.Err, t.name)
	case t.isRecreated(metadata):
		return lastingError(fmt.Sprintf("the source has re-created topic %s: its id is %s, and was %s", t.name, at.ID, t.SourceID))
	}
	return nil
}

// isRecreated reports whether the source has another topic of that name than the one that was mirrored.
func (t *topic) isRecreated(metadata *source.Metadata) bool {
	at := metadata.Topics[t.name]
	return at != nil && at.Err == nil && !t.SourceID.IsZero() && at.ID != t.SourceID
}

// onMetadata starts or moves the fetching, given the source's metadata or the error of asking for it.
func (p *partition) onMetadata(metadata *source.Metadata, err error) {
	if err != nil && !p.isWaiting() && !errors.Is(err, source.ErrReplaced) {
		return // the fetcher notices by itself if its broker is gone too
	}
	if err == nil {
		err = p.topic.checkIdentity(metadata)
	}
	if err != nil {
		p.fail(err)
		return
	}
	leader := metadata.Leader(p.name)
	switch isOutdated := leader.Epoch >= 0 && leader.Epoch < p.sourceEpoch; {
	case p.job != noJob, p.fetcher != nil && (isOutdated || leader.Epoch == p.sourceEpoch && leader.Addr == p.fetcher.key.addr):
	case leader.Addr == "":
		p.fail(errors.New("the partition has no leader at the source"))
	case isOutdated:
		p.fail(lastingError(fmt.Sprintf("the source's leader epoch has gone back from %d to %d", p.sourceEpoch, leader.Epoch)))
	default:
		p.detach()
		p.sourceEpoch = leader.Epoch
		p.start(leader.Addr)
	}
}

func (p *partition) start(addr string) {
	log := p.replica.Log()
	if log == nil {
		p.fail(errors.New("the local log is offline"))
		return
	}
	switch p.end = log.EndOffset(); {
	case p.step == probing:
		p.offset = p.end
	case p.end > 0:
		p.step, p.offset = comparing, p.end-1
	default:
		p.step, p.offset = copying, p.end
	}
	p.m.fetcherFor(p, addr).add(p)
}

// onLogStart continues after OFFSET_OUT_OF_RANGE from the broker at addr, given the source's log start offset.
func (p *partition) onLogStart(addr string, start int64) {
	log := p.replica.Log()
	switch now := p.m.s.Env.Monotonic(); {
	case log == nil:
		p.fail(errors.New("the local log is offline"))
	case p.offset < 0:
		p.fail(errors.New("the source's log start offset has moved while the mirror was reading it for missed deletions"))
	case start > p.end && p.topic.SourceID.IsZero() && p.end > log.StartOffset():
		p.stop("the source starts at offset %d, after the mirror's end %d, and has no topic ids to prove that it is the same topic", start, p.end)
	case start > p.offset: // the source has deleted all that is here, so nothing is left to compare
		p.step, p.offset = copying, start
		p.m.fetcherFor(p, addr).add(p)
	case p.shorterSince > 0 && now-p.shorterSince >= grace:
		p.stop("the source has lost records: its log ends before offset %d", p.end)
	default: // a deposed leader responds like this until the metadata names its successor
		p.shorterSince = cmp.Or(p.shorterSince, now)
		p.step = comparing
		p.fail(fmt.Errorf("the source's log ends before offset %d", p.end))
	}
}

// onFetched handles the source's response to a fetch at p.offset that was sent at sentMs.
func (p *partition) onFetched(d *protocol.FetchResponsePartitionData, sentMs int64) {
	if p.step == probing { // the log reaches far enough, so a new leader's high watermark is only behind
		p.step, p.shorterSince = comparing, 0
		p.fail(fmt.Errorf("the source has not committed offset %d again since its leader changed", p.end-1))
		return
	}
	if d.HighWatermark < p.end {
		p.step = probing
		p.fail(fmt.Errorf("the source's high watermark %d is below the mirror's end %d", d.HighWatermark, p.end))
		return
	}
	batches, err := translate(d.Records, p.producerIDMapping())
	if err != nil {
		p.fail(errDamaged(p.offset, err))
		return
	}
	p.syncedMs = p.caughtUpMs()
	p.sourceStart, p.sourceEnd = d.LogStartOffset, d.HighWatermark
	if p.step == auditing {
		p.continueAudit(batches)
		return
	}
	if p.step == comparing {
		if batches = p.compare(batches); p.step == comparing {
			return
		}
	}
	if p.append(batches, sentMs) {
		p.onCopied(sentMs)
	}
}

func errDamaged(offset int64, err error) error {
	return fmt.Errorf("the source's records at offset %d are damaged: %w", offset, err)
}

func (p *partition) producerIDMapping() func(int64) int64 {
	if log := p.replica.Log(); log != nil && p.topic.IsFailback() {
		return returningProducerIDs(log)
	}
	return localProducerID
}

// onCopied runs once the log has all batches of a fetch that was sent at sentMs.
func (p *partition) onCopied(sentMs int64) {
	p.isVerified, p.failure.cause, p.shorterSince, p.verifiedEpoch = true, "", 0, p.sourceEpoch
	if p.end >= p.sourceEnd {
		p.syncedMs, p.atSource, p.restoration = max(p.syncedMs, sentMs), nil, nil
	}
	p.followStart()
}

// compare checks that the source still has the last local batch. If so, it moves on to copying and
// returns the batches that follow.
func (p *partition) compare(batches []byte) []byte {
	if len(batches) == 0 {
		return nil // the response was full
	}
	fetched := record.Batch(batches[:record.Batch(batches).Length()])
	local, err := p.replica.LastBatch()
	result := compactedAway
	if err == nil && local != nil {
		p.noteTimestamp(local.MaxTimestamp())
		result, err = compareLast(local, fetched)
	}
	switch {
	case err != nil:
		p.fail(fmt.Errorf("cannot compare the last batch with the source's: %w", err))
	case local == nil && p.hasReturned(fetched):
		p.fail(lastingError(fmt.Sprintf("the source has lost its log, or deleted records have returned: it has offset %d again, and the mirror starts after it", p.end-1)))
	case result == different && p.cutFurther(fetched):
	case result == different, result == compactedAway && local != nil && (!p.isCompacted() || p.shorterSince > 0):
		p.stop("the source has lost or replaced records: it differs from the mirror at offset %d", p.end-1)
	default:
		p.step, p.offset = copying, p.end
		if fetched.LastOffset() < p.end {
			return batches[len(fetched):]
		}
		return batches
	}
	return nil
}

// hasReturned reports whether the source's batch before an empty log may be another than the one that the source had
// deleted. A new leader of the source can have an older log start offset, but its batches are then of a known epoch.
func (p *partition) hasReturned(fetched record.Batch) bool {
	log := p.replica.Log()
	if log == nil || log.StartOffset() < p.end || fetched.BaseOffset() >= p.end {
		return false
	}
	known := p.verifiedEpoch
	if cut, exists := p.topic.Cut(p.name.Index); exists && p.end <= cut.Offset { // this cluster has deleted the records itself
		known = max(known, cut.SourceEpoch)
	}
	return known < 0 || fetched.LeaderEpoch() > known
}

// noteTimestamp uses the time of a copied batch: the source wrote all that follows it later.
func (p *partition) noteTimestamp(ms int64) {
	if ms <= p.m.s.nowMs() {
		p.syncedMs = max(p.syncedMs, ms)
	}
}

func (p *partition) setting(key string) string {
	return p.m.s.img.Configs.Get(image.ResourceTopic, p.name.Topic)[key]
}

func (p *partition) isCompacted() bool {
	return strings.Contains(p.setting("cleanup.policy"), "compact")
}

// append adds the batches of a fetch at p.offset that was sent at sentMs, and reports whether the partition goes on.
func (p *partition) append(batches []byte, sentMs int64) bool {
	log := p.replica.Log()
	if log == nil {
		p.fail(errors.New("the local log is offline"))
		return false
	}
	batches, err := withoutOverlap(batches, p.end, p.replica.LastBatch)
	if err != nil {
		p.fail(fmt.Errorf("cannot compare the last batch with the source's: %w", err))
		return false
	}
	first, restartAt := p.offset, int64(-1)
	if len(batches) > 0 {
		first = min(first, record.Batch(batches).BaseOffset())
	} else if p.offset == p.end || p.sourceEnd > p.offset {
		return true // nothing is new, or the response was full
	}
	isEmpty := log.StartOffset() >= p.end
	s := summarize(batches, first)
	switch {
	case first < p.end && !isEmpty:
		p.stop("the source has lost or replaced records: its batch at offset %d reaches beyond the mirror's end %d", first, p.end)
		return false
	case first != p.end:
		restartAt, p.restoration = first, nil
	case s.hasGap && !isEmpty && !p.mayCrossGap(log):
		return false
	}
	if p.restoration != nil {
		if batches, err = p.restoration.Into(batches); err != nil {
			p.fail(fmt.Errorf("cannot restore missed deletions: %w", err))
			return false
		}
	}
	if p.isReplicated() {
		p.uncommitted = 0
	}
	if err := p.replica.AppendMirrored(p.leaderEpoch, p.end, restartAt, batches); err != nil {
		p.fail(fmt.Errorf("cannot append to the local log: %w", err))
		return false
	}
	p.restartedAt = max(p.restartedAt, restartAt)
	if restartAt > p.end && p.end > 0 {
		p.skipped += restartAt - p.end
		p.m.logger.Warn("The source deleted records before the mirror could copy them; raise its retention or the mirror's throttle",
			"partition", p.name, "from", p.end, "to", restartAt-1)
	}
	if isEmpty || restartAt >= 0 { // no earlier record is here that a missed tombstone would delete
		p.syncedMs = sentMs
	}
	p.advance(s, len(batches))
	return true
}

// advance moves past batches that have been appended.
func (p *partition) advance(s summary, bytes int) {
	p.noteTimestamp(s.maxTimestamp)
	p.end, p.offset, p.uncommitted = s.end, s.end, p.uncommitted+bytes
	p.lastCopy, p.lastProducer = p.m.s.Env.Monotonic(), s.producerID
}

// awaitsFollowers reports whether the partition must not fetch yet.
func (p *partition) awaitsFollowers() bool {
	if p.audit != nil && p.audit.startedMs == 0 || p.atSource != nil && !p.atSource.isKnown {
		return true // for the local log or the source's settings instead
	}
	return p.uncommitted >= maxUncommitted && !p.isReplicated()
}

// isReplicated reports whether the followers in the ISR have the whole log. Below the min ISR the high watermark
// stands still, but the copying must go on, or the source's retention could delete records first.
func (p *partition) isReplicated() bool {
	return p.replica.HighWatermark() >= p.end || p.replica.IsUnderMinISR() && p.replica.ISRHasReached(p.end)
}

func (p *partition) followStart() {
	if !p.isVerified {
		return
	}
	if log := p.replica.Log(); log != nil && min(p.sourceStart, log.HighWatermark()) > log.StartOffset() {
		if err := p.replica.FollowMirroredStart(p.leaderEpoch, p.sourceStart); err != nil {
			p.fail(fmt.Errorf("cannot move the local log start offset: %w", err))
		}
	}
}

// openTransactions returns the producers whose open transactions no coordinator here will end. Those are the
// source's, and after a failback all that began before the promotion.
func (p *partition) openTransactions(log replica.Log) (open []replica.Producer) {
	cut, isCut := p.topic.Cut(p.name.Index)
	copiedTo := cut.Offset
	if end, isKnown := p.replica.MirroredEnd(); isCut && isKnown {
		copiedTo = end
	} else if isCut && p.topic.Phase != mirrorledger.Promoted {
		copiedTo = log.EndOffset()
	}
	for _, producer := range log.OpenTransactions() {
		if producer.ID >= replica.FirstMirroredProducerID || producer.TxnStart < copiedTo {
			open = append(open, producer)
		}
	}
	return open
}

// settle aborts the source's open transactions in a promoted partition, since no coordinator here knows
// them. Every new leader checks, because it may lack the markers of its predecessor.
func (p *partition) settle() {
	if p.isSettled() || p.topic.Phase != mirrorledger.Promoted {
		return
	}
	log := p.replica.Log()
	writer, err := p.m.s.Replicas.CoordinatorLog(p.name.Topic, p.name.Index)
	if log == nil || err != nil || log.TopicID() != p.topic.ID {
		return
	}
	for _, producer := range p.openTransactions(log) {
		b := record.NewBuilder(0, record.None)
		deletions.AppendAbort(b, p.m.s.nowMs(), producer)
		marker, err := b.Build()
		if err == nil {
			_, err = writer.AppendAsLeader(p.leaderEpoch, marker)
		}
		if err != nil {
			p.noteFailure(fmt.Errorf("cannot abort the transaction that is open since offset %d: %w", producer.TxnStart, err))
			return
		}
		p.m.logger.Warn("Aborted a transaction that was open at the failover; other partitions may have it as committed",
			"partition", p.name, "sourceProducerId", sourceProducerID(producer.ID), "firstOffset", producer.TxnStart)
	}
	p.settledAt, p.failure.cause = log.EndOffset(), ""
}
