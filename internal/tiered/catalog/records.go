package catalog

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// A record's value is the frame version, the type, the type's version and the fields.
const frameVersion = 1

var (
	segmentRecord  = int(new(protocol.RemoteLogSegmentMetadataRecord).RecordKey())
	updateRecord   = int(new(protocol.RemoteLogSegmentMetadataUpdateRecord).RecordKey())
	deletionRecord = int(new(protocol.RemotePartitionDeleteMetadataRecord).RecordKey())
)

// StartRecord returns the value that announces an upload.
func (s *Segment) StartRecord() ([]byte, error) {
	r := protocol.RemoteLogSegmentMetadataRecord{
		StartOffset: s.Base, EndOffset: s.Next - 1, BrokerId: s.Broker, MaxTimestampMs: s.MaxTimestamp,
		EventTimestampMs: s.StartedMs, SegmentSizeInBytes: int32(s.Size), TxnIndexEmpty: s.TxnIndexEmpty,
	}
	p := &r.RemoteLogSegmentId.TopicIdPartition
	r.RemoteLogSegmentId.Id, p.Name, p.Id, p.Partition = s.ID, s.Topic, s.TopicID, s.Partition
	for _, e := range s.Epochs() {
		r.SegmentLeaderEpochs = append(r.SegmentLeaderEpochs,
			protocol.RemoteLogSegmentMetadataRecordSegmentLeaderEpochEntry{LeaderEpoch: e.Epoch, Offset: e.Start})
	}
	return r.Encode([]byte{frameVersion, byte(segmentRecord), 0}, 0)
}

// UpdateRecord returns the value that moves the segment to a state.
func (s *Segment) UpdateRecord(state State, broker int32, nowMs int64) ([]byte, error) {
	r := protocol.RemoteLogSegmentMetadataUpdateRecord{
		BrokerId: broker, EventTimestampMs: nowMs, CustomMetadata: s.custom(), RemoteLogSegmentState: int8(state),
	}
	p := &r.RemoteLogSegmentId.TopicIdPartition
	r.RemoteLogSegmentId.Id, p.Name, p.Id, p.Partition = s.ID, s.Topic, s.TopicID, s.Partition
	return r.Encode([]byte{frameVersion, byte(updateRecord), 0}, 0)
}

// MarkRecord returns the value that marks the partition of a deleted topic (DELETE_PARTITION_MARKED).
func (p PartitionID) MarkRecord(broker int32, nowMs int64) ([]byte, error) {
	r := protocol.RemotePartitionDeleteMetadataRecord{BrokerId: broker, EventTimestampMs: nowMs}
	r.TopicIdPartition.Name, r.TopicIdPartition.Id, r.TopicIdPartition.Partition = p.Topic, p.TopicID, p.Partition
	return r.Encode([]byte{frameVersion, byte(deletionRecord), 0}, 0)
}

// Apply replays the value of one record. After an error the catalog is unchanged.
func (c Catalog) Apply(value []byte) error {
	return c.ApplyIf(value, func(PartitionID) bool { return true })
}

// ApplyIf is Apply, but only checks the record of a partition that keep rejects.
func (c Catalog) ApplyIf(value []byte, keep func(PartitionID) bool) error {
	d := wire.NewDecoder(value)
	frame, kind, version := d.Uvarint(), d.Uvarint(), d.Uvarint()
	switch {
	case d.Failed():
		return d.Err()
	case frame != frameVersion || version != 0 || kind > deletionRecord:
		return fmt.Errorf("unknown record: frame version %d, type %d, version %d", frame, kind, version)
	case kind == segmentRecord:
		return c.applyStart(d, keep)
	case kind == updateRecord:
		return c.applyUpdate(d, keep)
	}
	var r protocol.RemotePartitionDeleteMetadataRecord
	if err := r.Decode(d, 0); err != nil {
		return err
	}
	p := r.TopicIdPartition
	if id := (PartitionID{p.Name, p.Id, p.Partition}); keep(id) {
		c.Partition(id).Marked = true
	}
	return nil
}

func (c Catalog) applyStart(d *wire.Decoder, keep func(PartitionID) bool) error {
	var r protocol.RemoteLogSegmentMetadataRecord
	if err := r.Decode(d, 0); err != nil {
		return err
	}
	p := r.RemoteLogSegmentId.TopicIdPartition
	var epochs []checkpoint.EpochStart
	for _, e := range r.SegmentLeaderEpochs {
		epochs = append(epochs, checkpoint.EpochStart{Epoch: e.LeaderEpoch, Start: e.Offset})
	}
	slices.SortFunc(epochs, func(a, b checkpoint.EpochStart) int { return cmp.Compare(a.Epoch, b.Epoch) })
	s := Segment{
		PartitionID: &PartitionID{p.Name, p.Id, p.Partition}, ID: r.RemoteLogSegmentId.Id,
		Base: r.StartOffset, Next: r.EndOffset + 1, Size: int64(r.SegmentSizeInBytes), MaxTimestamp: r.MaxTimestampMs,
		TxnIndexEmpty: r.TxnIndexEmpty, Broker: r.BrokerId, StartedMs: r.EventTimestampMs,
	}.WithEpochs(epochs...)
	s.setCustom(r.CustomMetadata)
	// The topic's name becomes part of a file name.
	if s.Base < 0 || s.Next <= s.Base || s.Size < 0 || len(epochs) == 0 || strings.ContainsAny(s.Topic, `/\`) {
		return fmt.Errorf("segment %s has an invalid topic, offset range, size or epoch list", s.ID)
	}
	if keep(*s.PartitionID) {
		c.Partition(*s.PartitionID).add(s)
	}
	return nil
}

func (c Catalog) applyUpdate(d *wire.Decoder, keep func(PartitionID) bool) error {
	var r protocol.RemoteLogSegmentMetadataUpdateRecord
	if err := r.Decode(d, 0); err != nil {
		return err
	}
	state, p := State(r.RemoteLogSegmentState), r.RemoteLogSegmentId.TopicIdPartition
	if state < CopyStarted || state > DeleteFinished {
		return fmt.Errorf("unknown segment state %d", state)
	}
	if id := (PartitionID{p.Name, p.Id, p.Partition}); keep(id) {
		c.Partition(id).update(r.RemoteLogSegmentId.Id, state, r.CustomMetadata, r.EventTimestampMs)
	}
	return nil
}

// MetadataPartition returns the partition of __remote_log_metadata that Kafka uses for p: murmur2
// of the Java hash code of the topic id's two halves and the index.
func (p PartitionID) MetadataPartition(partitions int) int32 {
	half := func(b []byte) uint32 { return binary.BigEndian.Uint32(b) ^ binary.BigEndian.Uint32(b[4:]) }
	code := ((31+half(p.TopicID[8:]))*31+half(p.TopicID[:8]))*31 + uint32(p.Partition)

	const m = 0x5bd1e995
	h, k := uint32(0x9747b28c^4), bits.ReverseBytes32(code)*m
	h = h*m ^ (k^k>>24)*m
	h = (h ^ h>>13) * m
	return int32((h^h>>15)&math.MaxInt32) % int32(partitions)
}
