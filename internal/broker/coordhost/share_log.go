package coordhost

import (
	"cmp"
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// OpenLog finds a partition that this broker leads.
func (h *Host) OpenLog(topic uuid.UUID, partition int32) (sharepartition.Log, error) {
	t, ok := h.TopicByID(topic)
	if !ok {
		return nil, kerr.UnknownTopicId
	}
	if applied := h.replicas.Image().Topics.ByID(topic); applied == nil {
		return nil, kerr.NotLeaderOrFollower // the replicas may still know the name as a deleted topic's
	}
	p, partitionErr := h.replicas.Partition(replica.TopicPartition{Topic: t.Name, Partition: partition})
	log, err := h.replicas.CoordinatorLog(t.Name, partition)
	if err = cmp.Or(partitionErr, err); err != nil {
		return nil, err
	}
	_, epoch := p.Leadership()
	if l := (&shareLog{log, p, epoch}); l.Leads() {
		return l, nil
	}
	return nil, kerr.NotLeaderOrFollower
}

// shareLog implements sharepartition.Log.
type shareLog struct {
	*replica.CoordinatorLog
	partition *replica.Partition
	epoch     int32
}

func (l *shareLog) LeaderEpoch() int32 { return l.epoch }

func (l *shareLog) Leads() bool { return !errors.Is(l.Writable(l.epoch), kerr.NotLeaderOrFollower) }

func (l *shareLog) IsRemote(offset int64) bool {
	log := l.partition.Log()
	return log != nil && log.IsRemote(offset)
}

func (l *shareLog) OffsetAt(timestamp int64) (int64, error) {
	found, err := l.partition.FindOffset(replica.OffsetQuery{Timestamp: timestamp, CurrentLeaderEpoch: l.epoch, Client: true})
	if errors.Is(err, replica.ErrRemotePending) || errors.Is(err, kerr.ReplicaNotAvailable) {
		err = kerr.NotLeaderOrFollower // by the client's retry, the segment is in the cache
	}
	return found.Offset, err
}

// withSlice calls use with the records that a consumer may read from offset on, if there are any.
func (l *shareLog) withSlice(offset int64, maxBytes int, committed bool, use func(replica.Log, replica.Slice) error) error {
	log := l.partition.Log()
	if log == nil {
		return kerr.KafkaStorageError
	}
	end := log.HighWatermark()
	if committed {
		end = log.LastStableOffset()
	}
	if offset >= end {
		return nil
	}
	s, err := log.Read(offset, maxBytes, true, end)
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
	offset int64, maxBytes int, committed bool,
) (data []byte, aborted []sharepartition.AbortedTxn, err error) {
	err = l.withSlice(offset, maxBytes, committed, func(log replica.Log, s replica.Slice) (err error) {
		if committed {
			aborted = shareAborted(log.AbortedTxns(offset, s.Next))
		}
		data, err = s.Bytes()
		return err
	})
	if log := l.partition.Log(); log != nil && log.IsRemote(offset) {
		return l.readRemote(log, replica.RemoteRead{Offset: offset, MaxBytes: maxBytes, MinOne: true, ReadCommitted: committed})
	}
	return data, aborted, err
}

// readRemote returns no records until they are cached, and then the partition's listeners are
// notified.
func (l *shareLog) readRemote(log replica.Log, r replica.RemoteRead) ([]byte, []sharepartition.AbortedTxn, error) {
	r.UpTo = log.LastStableOffset()
	s, aborted, err := l.partition.ReadRemote(log, r)
	defer s.Release()
	if errors.Is(err, kerr.ReplicaNotAvailable) {
		err = nil
	}
	data, readErr := s.Bytes()
	return data, shareAborted(aborted), cmp.Or(err, readErr)
}

func shareAborted(txns []replica.AbortedTxn) []sharepartition.AbortedTxn {
	return coordinator.ListField(txns, func(t replica.AbortedTxn) sharepartition.AbortedTxn {
		return sharepartition.AbortedTxn(t)
	})
}

func (l *shareLog) ReadableBytes(offset int64, maxBytes int, committed bool) (n int) {
	if log := l.partition.Log(); log != nil && log.IsRemote(offset) {
		return l.partition.RemoteBytes(offset, maxBytes)
	}
	err := l.withSlice(offset, maxBytes, committed, func(_ replica.Log, s replica.Slice) error {
		n = s.Len
		return nil
	})
	if err != nil {
		return maxBytes // so that Read reports the error without a wait
	}
	return n
}
