package broker

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ShareState runs an operation on the share coordinator that has the key.
func (h GroupHost) ShareState(op share.Op, key share.Key, in share.State, done func(share.State, error)) {
	h().shareState.ShareState(op, key, in, done)
}

// DeleteRecords moves the start of a partition that this broker leads.
func (h GroupHost) DeleteRecords(topic string, partition int32, before int64) {
	b := h()
	p, err := b.data.Partition(replica.TopicPartition{Topic: topic, Partition: partition})
	b.data.DeleteRecords([]replica.Deletion{{Partition: p, Offset: before, Err: err}}, b.requestTimeout, func(d []replica.Deletion) {
		if d[0].Err != nil {
			b.env.Logger().Warn("Could not prune a coordinator's log", "topic", topic, "partition", partition, "error", d[0].Err)
		}
	})
}

// CurrentLeader is where a client of a listener finds a partition.
func (h GroupHost) CurrentLeader(topic uuid.UUID, partition int32, listener string) (protocol.ShareFetchResponseLeaderIdAndEpoch, *protocol.ShareFetchResponseNodeEndpoint) {
	t, _ := h.TopicByID(topic)
	l := h().leaderOf(t.Name, partition, listener)
	leader := protocol.ShareFetchResponseLeaderIdAndEpoch{LeaderId: l.id, LeaderEpoch: l.epoch}
	if !l.reachable {
		return leader, nil
	}
	return leader, &protocol.ShareFetchResponseNodeEndpoint{NodeId: l.id, Host: l.node.host, Port: l.node.port, Rack: l.node.rack}
}

// PrepareDeadLetterTopic checks a dead-letter topic, and has it created if that is allowed (KIP-1191).
func (h GroupHost) PrepareDeadLetterTopic(name string) (maxBatchBytes int, err error) {
	const enable = "errors.deadletterqueue.group.enable"
	setting := func(key string) string { return h.Setting("", membership.Setting{Broker: key}) }
	own, exists := h().Image().Configs.Get(image.ResourceTopic, name), h.PartitionCount(name) > 0
	switch {
	case strings.HasPrefix(name, "__") || !legalTopicName(name) || !strings.HasPrefix(name, setting("errors.deadletterqueue.topic.name.prefix")):
		return 0, fmt.Errorf("%q is not a valid topic name that starts with errors.deadletterqueue.topic.name.prefix", name)
	case exists && !strings.EqualFold(strings.TrimSpace(own[enable]), "true"):
		return 0, fmt.Errorf("topic %s does not have %s=true", name, enable)
	case exists:
		return strconv.Atoi(cmp.Or(strings.TrimSpace(own["max.message.bytes"]), setting("message.max.bytes")))
	case !strings.EqualFold(setting("errors.deadletterqueue.auto.create.topics.enable"), "true"):
		return 0, fmt.Errorf("topic %s does not exist, and errors.deadletterqueue.auto.create.topics.enable is false", name)
	}
	on, createTime := "true", "CreateTime"
	h.CreateTopics(nil, []protocol.CreateTopicsRequestCreatableTopic{{
		Name: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []protocol.CreateTopicsRequestCreatableTopicConfig{{Name: enable, Value: &on}, {Name: "message.timestamp.type", Value: &createTime}},
	}}, func(err error) {
		if err != nil {
			h().env.Logger().Warn("Could not create a dead-letter topic", "topic", name, "error", err)
		}
	})
	return 0, kerr.UnknownTopicOrPartition
}

// ProduceDeadLetters writes a batch with acks=all, as a client of the partition's leader.
func (h GroupHost) ProduceDeadLetters(topic string, sourcePartition int32, batch record.Batch, done func(error)) {
	partition := sourcePartition % max(h.PartitionCount(topic), 1)
	leader, _ := h.Leader(topic, partition)
	h.Send(leader, &protocol.ProduceRequest{
		Acks: replica.AcksAll, TimeoutMs: int32(h().requestTimeout.Milliseconds()),
		TopicData: []protocol.ProduceRequestTopicProduceData{{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}}}},
	}, 9, func(resp protocol.Response, _ error) {
		if r, ok := resp.(*protocol.ProduceResponse); ok && len(r.Responses) == 1 && len(r.Responses[0].PartitionResponses) == 1 {
			done(kerr.FromCode(r.Responses[0].PartitionResponses[0].ErrorCode))
			return
		}
		done(kerr.NetworkException)
	})
}

// OpenLog finds a partition that this broker leads.
func (h GroupHost) OpenLog(topic uuid.UUID, partition int32) (sharepartition.Log, error) {
	t, ok := h.TopicByID(topic)
	if !ok {
		return nil, kerr.UnknownTopicId
	}
	if applied := h().data.Image().Topics.ByID(topic); applied == nil {
		return nil, kerr.NotLeaderOrFollower // the name may still be that of a deleted topic
	}
	p, missing := h().data.Partition(replica.TopicPartition{Topic: t.Name, Partition: partition})
	log, err := h().data.CoordinatorLog(t.Name, partition)
	if err = cmp.Or(missing, err); err != nil {
		return nil, err
	}
	_, epoch := p.Leadership()
	if l := (&sharedLog{log, p, epoch}); l.Leads() {
		return l, nil
	}
	return nil, kerr.NotLeaderOrFollower
}

// sharedLog implements sharepartition.Log.
type sharedLog struct {
	*replica.CoordinatorLog
	partition *replica.Partition
	epoch     int32
}

func (l *sharedLog) LeaderEpoch() int32 { return l.epoch }
func (l *sharedLog) Leads() bool        { return !errors.Is(l.Writable(l.epoch), kerr.NotLeaderOrFollower) }

func (l *sharedLog) IsRemote(offset int64) bool {
	log := l.partition.Log()
	return log != nil && log.IsRemote(offset)
}

func (l *sharedLog) OffsetAt(timestamp int64) (int64, error) {
	found, err := l.partition.FindOffset(replica.OffsetQuery{Timestamp: timestamp, CurrentLeaderEpoch: l.epoch, Client: true})
	if errors.Is(err, replica.ErrRemotePending) || errors.Is(err, kerr.ReplicaNotAvailable) {
		err = kerr.NotLeaderOrFollower // the client retries, and then the cache has the segment
	}
	return found.Offset, err
}

// region calls use with what a consumer may read from offset on, unless that is nothing.
func (l *sharedLog) region(offset int64, maxBytes int, committed bool, use func(replica.Log, replica.Slice) error) error {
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
	case errors.Is(err, kerr.OffsetOutOfRange): // retention has just moved the start
		return nil
	case err != nil:
		return err
	}
	defer s.Release()
	return use(log, s)
}

func (l *sharedLog) Read(offset int64, maxBytes int, committed bool) (data []byte, aborted []sharepartition.AbortedTxn, err error) {
	err = l.region(offset, maxBytes, committed, func(log replica.Log, s replica.Slice) (err error) {
		if committed {
			aborted = membership.Map(log.AbortedTxns(offset, s.Next), func(t replica.AbortedTxn) sharepartition.AbortedTxn { return sharepartition.AbortedTxn(t) })
		}
		data, err = s.Bytes()
		return err
	})
	if log := l.partition.Log(); log != nil && log.IsRemote(offset) {
		return l.readRemote(log, replica.RemoteRead{Offset: offset, MaxBytes: maxBytes, MinOne: true, ReadCommitted: committed})
	}
	return data, aborted, err
}

// readRemote returns no records until they are cached. The partition's listeners hear of that.
func (l *sharedLog) readRemote(log replica.Log, r replica.RemoteRead) ([]byte, []sharepartition.AbortedTxn, error) {
	r.UpTo = log.LastStableOffset()
	s, aborted, err := l.partition.ReadRemote(log, r)
	defer s.Release()
	if errors.Is(err, kerr.ReplicaNotAvailable) {
		err = nil
	}
	data, readErr := s.Bytes()
	return data, membership.Map(aborted, func(t replica.AbortedTxn) sharepartition.AbortedTxn { return sharepartition.AbortedTxn(t) }), cmp.Or(err, readErr)
}

func (l *sharedLog) ReadableBytes(offset int64, maxBytes int, committed bool) (n int) {
	if log := l.partition.Log(); log != nil && log.IsRemote(offset) {
		return l.partition.RemoteBytes(offset, maxBytes)
	}
	if l.region(offset, maxBytes, committed, func(_ replica.Log, s replica.Slice) error { n = s.Len; return nil }) != nil {
		return maxBytes // so that Read reports the error without a wait
	}
	return n
}
