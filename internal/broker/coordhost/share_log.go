package coordhost

import (
	"cmp"
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// OpenLog returns the log of a partition that this broker leads, for delivery to share groups. The
// result is valid for the current leader epoch only.
func (h *Host) OpenLog(topic uuid.UUID, partition int32) (sharepartition.Log, error) {
	t, ok := h.TopicByID(topic)
	if !ok {
		return nil, kerr.UnknownTopicId
	}
	if applied := h.replicas.Image().Topics.ByID(topic); applied == nil {
		// The replica manager has not applied the topic's creation yet. A lookup by name could
		// find the replica of a deleted topic that had the same name.
		return nil, kerr.NotLeaderOrFollower
	}
	p, partitionErr := h.replicas.Partition(replica.TopicPartition{Topic: t.Name, Partition: partition})
	log, err := h.replicas.CoordinatorLog(t.Name, partition)
	if err = cmp.Or(partitionErr, err); err != nil {
		return nil, err
	}
	_, epoch := p.Leadership()
	if l := (&shareLog{CoordinatorLog: log, env: h.env, partition: p, epoch: epoch}); l.Leads() {
		return l, nil
	}
	return nil, kerr.NotLeaderOrFollower
}

// shareLog implements sharepartition.Log.
type shareLog struct {
	*replica.CoordinatorLog
	partition *replica.Partition
	epoch     int32 // the leader epoch in which the log was opened
	env       env.Env
	prefetch  prefetch
}

func (l *shareLog) LeaderEpoch() int32 { return l.epoch }

func (l *shareLog) Leads() bool { return !errors.Is(l.Writable(l.epoch), kerr.NotLeaderOrFollower) }

func (l *shareLog) Ends() (epochStart, end int64) {
	end = l.EndOffset()
	if log := l.partition.Log(); log != nil {
		_, epochStart = log.EndOffsetForEpoch(l.epoch - 1)
	}
	return max(epochStart, l.StartOffset()), end
}

func (l *shareLog) CountRead(records, bytes int64) { l.partition.CountRead(records, bytes) }

func (l *shareLog) IsRemote(offset int64) bool {
	log := l.partition.Log()
	return log != nil && log.IsRemote(offset)
}

func (l *shareLog) OffsetAt(timestamp int64) (int64, error) {
	found, err := l.partition.FindOffset(replica.OffsetQuery{Timestamp: timestamp, CurrentLeaderEpoch: l.epoch, Client: true})
	if errors.Is(err, replica.ErrRemotePending) || errors.Is(err, kerr.ReplicaNotAvailable) {
		// The offset is in remote storage and is not cached yet. Return a retriable error: by the
		// time the client retries, the segment has been downloaded.
		err = kerr.NotLeaderOrFollower
	}
	return found.Offset, err
}

// withRecords calls use with the range of the local log that a consumer may read from offset on. If
// there are no such records, it returns nil without calling use.
func (l *shareLog) withRecords(offset int64, maxBytes int, readCommitted bool, use func(replica.Log, replica.Slice) error) error {
	log := l.partition.Log()
	if log == nil {
		return kerr.KafkaStorageError
	}
	end := log.HighWatermark()
	if readCommitted {
		end = log.LastStableOffset()
	}
	if offset >= end {
		return nil
	}
	const atLeastOneBatch = true
	s, err := log.ReadForConsumer(env.ConsumerRead, offset, maxBytes, atLeastOneBatch, end)
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange): // retention has just advanced the log start offset
		return nil
	case err != nil:
		return err
	}
	defer s.Release()
	return use(log, s)
}

func (l *shareLog) Read(
	offset int64, maxBytes int, readCommitted bool,
) (data []byte, aborted []sharepartition.AbortedTxn, err error) {
	err = l.withRecords(offset, maxBytes, readCommitted, func(log replica.Log, s replica.Slice) (err error) {
		if readCommitted {
			aborted = toShareAbortedTxns(log.AbortedTxns(offset, s.Next))
		}
		data, err = s.Bytes()
		return err
	})
	if log := l.partition.Log(); log != nil && log.IsRemote(offset) {
		read := replica.RemoteRead{Offset: offset, MaxBytes: maxBytes, MinOne: true, ReadCommitted: readCommitted}
		return l.readRemote(log, read)
	}
	return data, aborted, err
}

// readRemote reads records that are only in remote storage. If they are not cached yet, it returns
// no records and no error. When the download has finished, the partition notifies its listeners,
// which makes the share partition read again.
func (l *shareLog) readRemote(log replica.Log, r replica.RemoteRead) ([]byte, []sharepartition.AbortedTxn, error) {
	r.UpTo = log.LastStableOffset()
	s, aborted, err := l.partition.ReadRemote(log, r)
	defer s.Release()
	if errors.Is(err, kerr.ReplicaNotAvailable) {
		err = nil
	}
	data, readErr := s.Bytes()
	return data, toShareAbortedTxns(aborted), cmp.Or(err, readErr)
}

func toShareAbortedTxns(txns []replica.AbortedTxn) []sharepartition.AbortedTxn {
	return coordinator.ListField(txns, func(t replica.AbortedTxn) sharepartition.AbortedTxn {
		return sharepartition.AbortedTxn(t)
	})
}

func (l *shareLog) ReadableBytes(offset int64, maxBytes int, readCommitted bool) (n int) {
	if log := l.partition.Log(); log != nil && log.IsRemote(offset) {
		return l.partition.RemoteBytes(offset, maxBytes)
	}
	err := l.withRecords(offset, maxBytes, readCommitted, func(_ replica.Log, s replica.Slice) error {
		n = s.Len
		return nil
	})
	if err != nil {
		// Claim that there is enough to read, so that the caller does not wait but calls Read,
		// which reports the error.
		return maxBytes
	}
	return n
}
