package protocol

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

// KeyReport is an API of Ottla's own, with which a broker tells the controllers about a fault. A
// healthy cluster never uses it. It is not in APIs, and ApiVersions does not advertise it.
const KeyReport int16 = 20309

var reportAPI = API{Key: KeyReport, Name: "OttlaReport", On: OnController, ClusterAction: true}

// IsPrivate reports whether an API is Ottla's own. Kafka closes the connection on such a request.
func IsPrivate(key int16) bool {
	return key == KeyInspect || key == KeyReport || key == KeyUsage || key == KeyMirror
}

// ReportsLogsSuffix ends the client id of the heartbeats of a broker that reports its logs. The
// controller waits for no report from any other broker.
const ReportsLogsSuffix = "-reports-logs"

// ReportsLogs reports whether a heartbeat's client id ends in ReportsLogsSuffix.
func ReportsLogs(clientID string) bool { return strings.HasSuffix(clientID, ReportsLogsSuffix) }

// ReportRequest is a broker's report. A later release may add tagged fields, which Decode skips.
type ReportRequest struct {
	BrokerID    int32
	BrokerEpoch int64
	// Relayed is set if a standby controller passes the report on.
	Relayed bool
	// A report has either Logs, which add to the logs that the broker has reported before, or Health.
	Health BrokerHealth
	Logs   []ReportedLog
}

// BrokerHealth is everything that a broker currently sees wrong. It replaces the previous report's.
type BrokerHealth struct {
	// Stall is how long the oldest running append has been stuck, and WorstStall the largest such
	// value of the last 30 s. SlowDisk is set if appends were stuck for most of the last 20 s.
	Stall, WorstStall time.Duration
	SlowDisk          bool
	// SilentLeaders are the brokers that do not respond to this broker's fetches.
	SilentLeaders []SilentLeader
	// SilentControllers are the voters that do not respond to this broker's reports. They are listed
	// only while its heartbeats fail.
	SilentControllers []int32
	// HandOvers are the partitions that this broker would rather not lead.
	HandOvers []PartitionID
	// Released travels in a tagged field.
	Released Handovers
	// SlowCheckpoint is how long a recent write of a checkpoint file took, or 0 if all were quick. It travels in a tagged field.
	SlowCheckpoint time.Duration
}

// slowCheckpointTag is the tagged field of a ReportRequest that has BrokerHealth.SlowCheckpoint.
const slowCheckpointTag = 20372

func (h *BrokerHealth) slowCheckpointTags() []wire.Tag {
	if h.SlowCheckpoint == 0 {
		return nil
	}
	return []wire.Tag{{Number: slowCheckpointTag, Value: binary.BigEndian.AppendUint64(nil, uint64(h.SlowCheckpoint))}}
}

func (h *BrokerHealth) decodeSlowCheckpoint(d *wire.Decoder) (ok bool) {
	h.SlowCheckpoint = time.Duration(d.Int64())
	return !d.Failed()
}

// SilentLeader is a leader whose response to a fetch is overdue.
type SilentLeader struct {
	Broker  int32
	Overdue time.Duration
}

// PartitionID identifies a partition by topic id.
type PartitionID struct {
	TopicID   uuid.UUID
	Partition int32
}

// ReportedLog describes a broker's replica of a partition that has no leader.
type ReportedLog struct {
	PartitionID
	// LeaderEpoch is the partition's leader epoch. The log cannot change before the next one.
	LeaderEpoch              int32
	EndOffset, HighWatermark int64
	// Replaced is set if the replica used to be in a log directory that the broker no longer has.
	Replaced bool
	// StartOffset and Epochs travel in a tagged field.
	// Epochs begins with the epoch of the last committed record. The last one may have no records.
	StartOffset int64
	Epochs      []ReportedEpoch
	// These travel in another tagged field. IsStartConfirmed is set if a deletion has moved the start offset, and not if
	// the log may have lost its first segments. WasInSyncWhileEmpty tells an empty follower from an emptied disk.
	IsStartConfirmed, WasInSyncWhileEmpty bool
}

// startEvidenceTag is the tagged field of a ReportRequest that has one byte for each log: one of the first two values,
// and wasInSyncBit.
const startEvidenceTag = 20371

const (
	startUnconfirmed = 1
	startConfirmed   = 2
	wasInSyncBit     = 0x10
)

// ReportedEpoch is a leader epoch of a log, and the offset at which it starts.
type ReportedEpoch struct {
	Epoch int32
	Start int64
}

// logEpochsTag is the tagged field of a ReportRequest that has StartOffset and Epochs for each log.
const logEpochsTag = 0

// APIKey returns KeyReport.
func (*ReportRequest) APIKey() int16 { return KeyReport }

// SetDefaults empties the request.
func (m *ReportRequest) SetDefaults() { *m = ReportRequest{} }

// Encode appends the request to b.
func (m *ReportRequest) Encode(b []byte, version int16) ([]byte, error) {
	e, h := wire.NewEncoder(b), &m.Health
	e.Int32(m.BrokerID)
	e.Int64(m.BrokerEpoch)
	e.Bool(m.Relayed)
	e.Int64(int64(h.Stall))
	e.Int64(int64(h.WorstStall))
	e.Bool(h.SlowDisk)
	encodeList(&e, h.SilentLeaders, func(l SilentLeader) {
		e.Int32(l.Broker)
		e.Int64(int64(l.Overdue))
	})
	encodeList(&e, h.SilentControllers, e.Int32)
	partition := func(p PartitionID) {
		e.UUID(p.TopicID)
		e.Int32(p.Partition)
	}
	encodeList(&e, h.HandOvers, partition)
	encodeList(&e, m.Logs, func(l ReportedLog) {
		partition(l.PartitionID)
		e.Int32(l.LeaderEpoch)
		e.Int32(-1) // two unused fields
		e.Int64(0)
		e.Int64(l.EndOffset)
		e.Int64(l.HighWatermark)
		e.Bool(l.Replaced)
	})
	tags := e.BeginTags()
	if len(m.Logs) > 0 {
		start := e.BeginTag(&tags, logEpochsTag)
		for _, l := range m.Logs {
			e.Int64(l.StartOffset)
			encodeList(&e, l.Epochs, func(epoch ReportedEpoch) {
				e.Int32(epoch.Epoch)
				e.Int64(epoch.Start)
			})
		}
		e.EndTag(start)
	}
	e.EndTags(&tags, slices.Concat(h.Released.tags(), m.startEvidenceTags(), h.slowCheckpointTags()))
	return e.Result("ReportRequest", version)
}

func (m *ReportRequest) startEvidenceTags() []wire.Tag {
	if len(m.Logs) == 0 {
		return nil
	}
	value := make([]byte, len(m.Logs))
	for i, l := range m.Logs {
		value[i] = startUnconfirmed
		if l.IsStartConfirmed {
			value[i] = startConfirmed
		}
		if l.WasInSyncWhileEmpty {
			value[i] |= wasInSyncBit
		}
	}
	return []wire.Tag{{Number: startEvidenceTag, Value: value}}
}

func (m *ReportRequest) decodeStartEvidence(d *wire.Decoder) (ok bool) {
	for i := range m.Logs {
		value := d.Int8()
		m.Logs[i].IsStartConfirmed = value&^wasInSyncBit == startConfirmed
		m.Logs[i].WasInSyncWhileEmpty = value&wasInSyncBit != 0
	}
	return !d.Failed()
}

// Decode reads the request.
func (m *ReportRequest) Decode(d *wire.Decoder, version int16) error {
	const silentLeaderBytes, brokerIDBytes, partitionBytes, logBytes = 12, 4, 20, 53
	*m = ReportRequest{BrokerID: d.Int32(), BrokerEpoch: d.Int64(), Relayed: d.Bool()}
	h := &m.Health
	h.Stall, h.WorstStall, h.SlowDisk = time.Duration(d.Int64()), time.Duration(d.Int64()), d.Bool()
	h.SilentLeaders = decodeList(d, silentLeaderBytes, func() SilentLeader {
		return SilentLeader{d.Int32(), time.Duration(d.Int64())}
	})
	h.SilentControllers = decodeList(d, brokerIDBytes, d.Int32)
	partition := func() PartitionID { return PartitionID{d.UUID(), d.Int32()} }
	h.HandOvers = decodeList(d, partitionBytes, partition)
	m.Logs = decodeList(d, logBytes, func() ReportedLog {
		l := ReportedLog{PartitionID: partition(), LeaderEpoch: d.Int32()}
		d.Int32() // two unused fields
		d.Int64()
		l.EndOffset = d.Int64()
		l.HighWatermark = d.Int64()
		l.Replaced = d.Bool()
		return l
	})
	tags := d.KeepTags()
	h.Released = taggedHandovers(tags)
	for _, tag := range tags {
		if tag.Number == logEpochsTag && !m.decodeLogEpochs(wire.NewDecoder(tag.Value)) {
			d.Fail("malformed leader epochs")
		}
		if tag.Number == startEvidenceTag && !m.decodeStartEvidence(wire.NewDecoder(tag.Value)) {
			d.Fail("malformed evidence of log start offsets")
		}
		if tag.Number == slowCheckpointTag && !h.decodeSlowCheckpoint(wire.NewDecoder(tag.Value)) {
			d.Fail("malformed time of a checkpoint")
		}
	}
	if d.Failed() {
		return wire.DecodeError("ReportRequest", version, d.Err())
	}
	return nil
}

func (m *ReportRequest) decodeLogEpochs(d *wire.Decoder) (ok bool) {
	const epochBytes = 12
	for i := range m.Logs {
		m.Logs[i].StartOffset = d.Int64()
		m.Logs[i].Epochs = decodeList(d, epochBytes, func() ReportedEpoch { return ReportedEpoch{d.Int32(), d.Int64()} })
	}
	return !d.Failed()
}

func encodeList[T any](e *wire.Encoder, list []T, encode func(T)) {
	e.ArrayLen(len(list), true)
	for _, item := range list {
		encode(item)
	}
}

func decodeList[T any](d *wire.Decoder, itemBytes int, decode func() T) (list []T) {
	for n := d.ArrayLen(itemBytes, true); n > 0 && !d.Failed(); n-- {
		list = append(list, decode())
	}
	return list
}

// ReportResponse acknowledges a report. A standby controller responds with NOT_CONTROLLER.
type ReportResponse struct {
	ErrorCode int16
	// Demoted is the reason why the controller has demoted the broker, or empty.
	Demoted string
	// Wanted are the leaderships that the broker should release. They travel in a tagged field.
	Wanted Handovers
}

// APIKey returns KeyReport.
func (*ReportResponse) APIKey() int16 { return KeyReport }

// SetDefaults empties the response.
func (m *ReportResponse) SetDefaults() { *m = ReportResponse{} }

// Encode appends the response to b.
func (m *ReportResponse) Encode(b []byte, version int16) ([]byte, error) {
	e := wire.NewEncoder(b)
	e.Int16(m.ErrorCode)
	e.String(m.Demoted, true)
	tags := e.BeginTags()
	e.EndTags(&tags, m.Wanted.tags())
	return e.Result("ReportResponse", version)
}

// Decode reads the response.
func (m *ReportResponse) Decode(d *wire.Decoder, version int16) error {
	*m = ReportResponse{d.Int16(), d.String(true), taggedHandovers(d.KeepTags())}
	if d.Failed() {
		return wire.DecodeError("ReportResponse", version, d.Err())
	}
	return nil
}
