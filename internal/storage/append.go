package storage

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// AppendInfo is what an append did.
type AppendInfo struct {
	BaseOffset, LastOffset int64
	// AppendTime is the broker's time in ms if the topic's timestamps are the log's, else -1; of a duplicate its largest timestamp.
	AppendTime int64
	// Duplicate says that an idempotent producer sent this before; offsets are those of then.
	Duplicate bool
}

// RecordError is what is wrong with one record of a refused batch (KIP-467).
type RecordError struct {
	Index   int32
	Message string
}

// RecordValidationError is a batch that was refused because of its records; it wraps the *record.Error.
type RecordValidationError struct {
	Cause   *record.Error
	Records []RecordError
	Message string // what clients are told of the whole batch, in Kafka's words
}

func (e *RecordValidationError) Error() string { return e.Cause.Error() }

// Unwrap returns the cause.
func (e *RecordValidationError) Unwrap() error { return e.Cause }

// AppendAsLeader checks what a client sent for the partition and appends it with the next offsets and the epoch. Headers are changed in
// place; b is not kept. Coordinators append a batch of their own, which is only given its place.
//
// Errors: *RefusedError and *record.Error; MessageTooLarge; OutOfOrderSequenceNumber, InvalidProducerEpoch, InvalidTxnState;
// TransactionCoordinatorFenced; KafkaStorageError means that the directory failed.
func (l *Log) AppendAsLeader(b []byte, leaderEpoch int32, o AppendOptions) (AppendInfo, error) {
	cfg := l.cfg.Load()
	a := appending{tp: l.tp, cfg: cfg, origin: o.Origin, now: l.env.Now().UnixMilli(), info: AppendInfo{AppendTime: -1}}
	if err := a.prepare(b, o.ProduceVersion); err != nil {
		return a.info, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil || l.closed {
		return a.info, l.unusable()
	}
	dup, isDup, err := l.producers.Check(a.batch, o, a.marker)
	switch {
	case err != nil:
		return a.info, err
	case isDup:
		// Kafka gives the batch's largest timestamp as the time of the append, whatever the topic's timestamps are.
		a.info.BaseOffset, a.info.LastOffset, a.info.AppendTime, a.info.Duplicate = dup.FirstOffset(), dup.LastOffset, dup.Timestamp, true
		return a.info, nil
	}
	if err := l.producers.Admit(a.batch.ProducerID(), a.batch.BaseSequence(), o, a.now); err != nil {
		return a.info, err
	}
	if len(a.batch) > cfg.SegmentBytes {
		return a.info, fmt.Errorf("the record batch has %d bytes, more than segment.bytes = %d: %w", len(a.batch), cfg.SegmentBytes, kerr.RecordListTooLarge)
	}
	end := l.published.end
	if end > math.MaxInt64-int64(a.batch.LastOffsetDelta())-1 {
		return a.info, fmt.Errorf("offsets of %s are used up: %w", l.tp, kerr.KafkaStorageError)
	}
	a.batch.SetBaseOffset(end)
	a.batch.SetLeaderEpoch(leaderEpoch)
	a.info.BaseOffset, a.info.LastOffset = end, a.batch.LastOffset()
	return a.info, l.write(a.batch, a.now, o.DeferFlush)
}

// appending is an append before it gets its place.
type appending struct {
	tp     TopicPartition
	cfg    *LogConfig
	origin Origin
	now    int64 // ms
	batch  record.Batch
	marker *record.EndTxn
	info   AppendInfo
}

// prepare does what needs no lock: checks, timestamps, compression.
func (a *appending) prepare(b []byte, version int16) error {
	if a.origin != FromClient {
		batch, rest, err := record.Next(b)
		if err != nil {
			return err
		}
		if len(rest) > 0 {
			return fmt.Errorf("%d bytes behind the batch of a coordinator: %w", len(rest), kerr.InvalidRecord)
		}
		a.batch = batch
		if a.marker, err = producer.MarkerOf(batch); err != nil {
			return err
		}
		return a.checkSize()
	}
	batch, err := record.FromProduce(b, version)
	if err != nil {
		return err
	}
	a.batch = batch
	if err := a.checkSize(); err != nil {
		return err
	}
	if err := batch.CheckCRC(); err != nil {
		return err
	}
	return a.validate()
}

func (a *appending) checkSize() error {
	if len(a.batch) > a.cfg.MaxMessageBytes {
		return fmt.Errorf("the record batch has %d bytes, more than max.message.bytes = %d: %w", len(a.batch), a.cfg.MaxMessageBytes, kerr.MessageTooLarge)
	}
	return nil
}

func (a *appending) validate() error {
	o := record.ValidateOptions{
		Now: a.now, TimestampType: a.cfg.TimestampType, Before: a.cfg.Before, After: a.cfg.After, Compacted: a.cfg.Compact, FromClient: true,
		MaxRecordBytes: a.cfg.MaxRecordBytes,
	}
	var dec *record.Decompressor
	if a.batch.Compression() != record.None {
		dec = record.GetDecompressor()
		defer dec.Release()
	}
	info, err := record.Validate(a.batch, o, dec)
	if err != nil {
		return refused(err, o, a.tp)
	}
	recompress := a.cfg.Recompress && a.cfg.Codec != a.batch.Compression()
	if dec != nil && (recompress || a.cfg.Compact) && info.UncompressedBytes > record.MaxBuffered { // both rebuild the batch in memory
		return fmt.Errorf("the record batch decompresses to %d bytes, more than %d: %w", info.UncompressedBytes, record.MaxBuffered, kerr.MessageTooLarge)
	}
	if recompress {
		if err := a.recompress(dec); err != nil {
			return err
		}
	}
	if a.cfg.TimestampType == record.LogAppendTime {
		a.batch.SetLogAppendTime(a.now)
		a.info.AppendTime = a.now
	} else {
		a.batch.SetMaxTimestamp(info.MaxTimestamp)
	}
	return nil
}

func (a *appending) recompress(dec *record.Decompressor) error {
	b, err := record.Recompress(nil, a.batch, a.cfg.Codec, a.cfg.Level, dec)
	if err != nil {
		return err
	}
	a.batch = b
	return a.checkSize()
}

// refused adds the texts for records to an error about a batch.
func refused(err error, o record.ValidateOptions, tp TopicPartition) error {
	var cause *record.Error
	if !errors.As(err, &cause) || len(cause.Records) == 0 {
		return err
	}
	r := &RecordValidationError{Cause: cause}
	var first []string
	for i, p := range cause.Records {
		text := p.Message(o, tp.String())
		r.Records = append(r.Records, RecordError{p.Index, text})
		if i < 3 {
			first = append(first, fmt.Sprintf("RecordError(batchIndex=%d, message='%s')", p.Index, text))
		}
	}
	r.Message = "One or more records have been rejected due to invalid timestamp"
	if errors.Is(cause, kerr.InvalidRecord) {
		r.Message = fmt.Sprintf("One or more records have been rejected due to %d record errors in total, and only showing the first three errors at most: [%s]",
			len(cause.Records)+cause.More, strings.Join(first, ", "))
	}
	return r
}

// AppendAsFollower appends batches that have offsets and epochs already, as a leader or the quorum gave them: all, or none if one
// of them cannot be right. Offsets must not lie below the end of the log. b is not kept.
func (l *Log) AppendAsFollower(b []byte) error { return l.appendAsFollower(b, false) }

// AppendUnflushed is AppendAsFollower that leaves flush.messages to the caller.
func (l *Log) AppendUnflushed(b []byte) error { return l.appendAsFollower(b, true) }

func (l *Log) appendAsFollower(b []byte, deferFlush bool) error {
	if err := checkFollowed(b); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil || l.closed {
		return l.unusable()
	}
	if first := record.Batch(b); len(b) > 0 && first.BaseOffset() < l.published.end {
		return fmt.Errorf("batch with base offset %d below the end %d of the log of %s: %w", first.BaseOffset(), l.published.end, l.tp, kerr.OffsetOutOfRange)
	}
	return l.write(b, l.env.Now().UnixMilli(), deferFlush)
}

// checkFollowed looks at what a leader sent: whole batches whose bytes are what was written, with rising offsets.
func checkFollowed(b []byte) error {
	for last := int64(-1); len(b) > 0; {
		batch, rest, err := record.NextStored(b)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err == nil {
			_, err = producer.MarkerOf(batch)
		}
		switch {
		case err != nil:
			return err
		case batch.BaseOffset() <= last || batch.LastOffset() < batch.BaseOffset() || batch.LastOffset() == math.MaxInt64:
			return fmt.Errorf("batch with offsets %d to %d behind offset %d: %w", batch.BaseOffset(), batch.LastOffset(), last, kerr.OffsetOutOfRange)
		}
		b, last = rest, batch.LastOffset()
	}
	return nil
}

func (l *Log) unusable() error {
	if l.failure != nil {
		return l.failure
	}
	return fmt.Errorf("the log of %s is closed: %w", l.tp, kerr.NotLeaderOrFollower)
}

// write appends batches that are all set, those that go into the same segment at once. mu is held.
func (l *Log) write(b []byte, nowMs int64, deferFlush bool) error {
	cfg := l.cfg.Load()
	for len(b) > 0 {
		if err := l.maybeRoll(b[:record.Batch(b).Length()], nowMs, cfg); err != nil {
			return l.check(err)
		}
		n := l.published.active().Room(b, cfg.SegmentBytes)
		if err := l.writeActive(b[:n], cfg.IndexInterval); err != nil {
			return l.check(err)
		}
		l.published.active().ModifiedMs = nowMs
		b = b[n:]
	}
	if !deferFlush && l.NeedsFlush() {
		return l.check(l.flushLocked(nowMs))
	}
	return nil
}

// writeActive appends batches to the active segment, and shows them to readers. mu is held.
func (l *Log) writeActive(b []byte, indexInterval int) error {
	s := l.published.active()
	if err := s.Append(b, indexInterval); err != nil {
		return err
	}
	var end int64
	for len(b) > 0 {
		batch := record.Batch(b[:record.Batch(b).Length()])
		if err := l.take(batch, s); err != nil {
			return err
		}
		end, b = batch.NextOffset(), b[len(batch):]
	}
	l.pub.Lock()
	l.published.end, l.published.size = end, s.Size.Load()
	l.pub.Unlock()
	return nil
}

// take notes what a batch that was just written to a segment says of epochs, producers and transactions. mu is held.
func (l *Log) take(b record.Batch, s *segment.Segment) error {
	if b.LeaderEpoch() > l.epochs.LatestLocked() {
		l.assignEpoch(b.LeaderEpoch(), b.BaseOffset())
	}
	marker, err := producer.MarkerOf(b)
	if err != nil {
		return err
	}
	l.producers.Update(b, marker)
	if marker != nil {
		if err := l.noteAborted(b.LastOffset(), s); err != nil {
			return err
		}
	}
	if marker != nil || b.IsTransactional() {
		l.noteUndecided()
	}
	return nil
}

// noteAborted puts the transaction that ended with the marker at an offset into the index of aborted ones, if it was aborted.
func (l *Log) noteAborted(marker int64, s *segment.Segment) error {
	n := len(l.producers.Ended)
	if n == 0 {
		return nil
	}
	t := l.producers.Ended[n-1]
	if !t.Aborted || t.Marker != marker {
		return nil
	}
	return s.Txns.Append(index.TxnEntry{ProducerID: t.ProducerID, First: t.FirstOffset, Last: t.Marker, LastStable: l.producers.StableAfter(t)})
}

// MaxBatchBytes is the size of the largest batch that AppendAsLeader accepts.
func (l *Log) MaxBatchBytes() int {
	cfg := l.cfg.Load()
	return min(cfg.MaxMessageBytes, cfg.SegmentBytes)
}
