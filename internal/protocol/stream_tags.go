package protocol

import (
	"encoding/binary"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// The private tagged fields of Fetch with which two Ottla brokers turn a fetch session into a stream.
// Kafka skips them. docs/design/4-streaming.md describes the exchange.
const (
	canStreamTag    = 20350 // in a request and its response; empty
	streamUpdateTag = 20351 // in a request
	streamPushTag   = 20352 // in a response
	streamFlagsTag  = 20353 // in a partition of a request
)

// SetCanStream says that the follower is willing to stream.
func (m *FetchRequest) SetCanStream() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: canStreamTag})
}

// CanStream reports whether SetCanStream was called.
func (m *FetchRequest) CanStream() bool { return wire.HasTag(m.UnknownTags, canStreamTag) }

// SetCanStream says that the leader would stream the response's session.
func (m *FetchResponse) SetCanStream() {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: canStreamTag})
}

// CanStream reports whether SetCanStream was called.
func (m *FetchResponse) CanStream() bool { return wire.HasTag(m.UnknownTags, canStreamTag) }

// The throttles of a follower, as indexes of StreamUpdate.Credits.
const (
	FollowerThrottle = iota
	BalancerThrottle
	StreamThrottles // their number
)

// StreamUpdate marks a Fetch request as an update of a stream. An update gets no response.
type StreamUpdate struct {
	// Received is the number of pushes that the follower has handled.
	Received uint64
	// Probe asks for a push even if the leader has nothing to send.
	Probe bool
	// Credits holds, for each throttle, how many bytes of its partitions may follow those pushes.
	Credits [StreamThrottles]int64
}

const streamUpdateBytes = 8 + 1 + 8*StreamThrottles

// SetStreamUpdate adds the field to a request of version 12 or later.
func (m *FetchRequest) SetStreamUpdate(u StreamUpdate) {
	b := append(binary.BigEndian.AppendUint64(make([]byte, 0, streamUpdateBytes), u.Received), 0)
	if u.Probe {
		b[8] = 1
	}
	for _, credit := range u.Credits {
		b = binary.BigEndian.AppendUint64(b, uint64(credit))
	}
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: streamUpdateTag, Value: b})
}

// StreamUpdate returns the value of SetStreamUpdate, and false if the request has none or an invalid one.
func (m *FetchRequest) StreamUpdate() (u StreamUpdate, ok bool) {
	b := wire.TagValue(m.UnknownTags, streamUpdateTag)
	if len(b) < streamUpdateBytes {
		return u, false
	}
	u.Received, u.Probe = binary.BigEndian.Uint64(b), b[8] != 0
	for i := range u.Credits {
		u.Credits[i] = int64(binary.BigEndian.Uint64(b[9+8*i:]))
	}
	return u, true
}

// StreamFlags qualify a partition of an update.
type StreamFlags uint8

// Seek makes the leader continue from the partition's fetch offset. Without it, the offset only confirms.
const Seek StreamFlags = 1

// ThrottledBy returns the flag that subjects a partition to the credit of a throttle.
func ThrottledBy(throttle int) StreamFlags { return 2 << throttle }

// SetStreamFlags adds the flags, unless there are none.
func (m *FetchRequestFetchPartition) SetStreamFlags(flags StreamFlags) {
	if flags != 0 {
		m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: streamFlagsTag, Value: []byte{byte(flags)}})
	}
}

// StreamFlags returns the value of SetStreamFlags.
func (m *FetchRequestFetchPartition) StreamFlags() StreamFlags {
	if b := wire.TagValue(m.UnknownTags, streamFlagsTag); len(b) > 0 {
		return StreamFlags(b[0])
	}
	return 0
}

// StreamPush marks a Fetch response as a push of a stream, and is kept in its encoded form. It has the
// number of updates that the leader had applied before it read the records. For each partition of the
// response, in order, it then has the offset that the leader has read from, and the one at which it continues.
type StreamPush []byte

// Reset reuses the memory of p for a push without partitions.
func (p StreamPush) Reset(updates uint64) StreamPush {
	return binary.BigEndian.AppendUint64(p[:0], updates)
}

// Add appends the offsets of the next partition.
func (p StreamPush) Add(from, next int64) StreamPush {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(p, uint64(from)), uint64(next))
}

// Updates returns the argument of Reset.
func (p StreamPush) Updates() uint64 { return binary.BigEndian.Uint64(p) }

// Offsets returns the arguments of the i-th call of Add.
func (p StreamPush) Offsets(i int) (from, next int64) {
	return int64(binary.BigEndian.Uint64(p[8+16*i:])), int64(binary.BigEndian.Uint64(p[16+16*i:]))
}

// SetStreamPush adds the field to a response of version 12 or later.
func (m *FetchResponse) SetStreamPush(p StreamPush) {
	m.UnknownTags = append(m.UnknownTags, wire.Tag{Number: streamPushTag, Value: p})
}

// StreamPush returns the value of SetStreamPush, and false unless it has offsets for each partition.
func (m *FetchResponse) StreamPush() (StreamPush, bool) {
	partitions := 0
	for i := range m.Responses {
		partitions += len(m.Responses[i].Partitions)
	}
	b := wire.TagValue(m.UnknownTags, streamPushTag)
	return b, len(b) == 8+16*partitions
}
