package source

import (
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Position is an offset in a partition.
type Position struct {
	Partition
	Offset int64
}

// FetchRequest returns a read_uncommitted request without a session, and the highest version to send it in.
// It names the leader epochs and the topic ids of the metadata, so it reads no other log than that describes.
func (m *Metadata) FetchRequest(positions []Position, maxBytes, partitionBytes int32, maxWait time.Duration) (_ *protocol.FetchRequest, version int16) {
	const byName, byID = 12, 13
	req, version := protocol.NewFetchRequest(), int16(byID)
	req.MaxWaitMs, req.MinBytes, req.MaxBytes = int32(maxWait.Milliseconds()), 1, maxBytes
	for _, at := range positions {
		id := m.Topics[at.Topic].ID
		if id.IsZero() {
			version = byName
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != at.Topic {
			req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: at.Topic, TopicId: id})
		}
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition, p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = at.Index, at.Offset, m.Leader(at.Partition).Epoch, partitionBytes
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req, version
}

// Fetched holds the partitions of a Fetch response, which names topics either by name or by id.
type Fetched map[fetchedKey]*protocol.FetchResponsePartitionData

type fetchedKey struct {
	Partition
	id uuid.UUID
}

// FetchedPartitions indexes a response.
func FetchedPartitions(resp *protocol.FetchResponse) Fetched {
	f := Fetched{}
	for _, t := range resp.Responses {
		for i, p := range t.Partitions {
			f[fetchedKey{Partition{t.Topic, p.PartitionIndex}, t.TopicId}] = &t.Partitions[i]
		}
	}
	return f
}

// Of returns a partition's data, or nil.
func (f Fetched) Of(m *Metadata, p Partition) *protocol.FetchResponsePartitionData {
	if d := f[fetchedKey{Partition: p}]; d != nil {
		return d
	}
	return f[fetchedKey{Partition{Index: p.Index}, m.Topics[p.Topic].ID}]
}
