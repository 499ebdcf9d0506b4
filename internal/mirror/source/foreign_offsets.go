package source

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Kafka's log always ends with a batch. Redpanda gives offsets to entries that it shows to no consumer, such as the
// fence at the start of a transaction, so its high watermark can lie beyond the last batch. A filler, which is a batch
// without records, stands for such offsets.
//
// A read that is slow, as from a remote tier, gives an empty response too, and a filler in its place would lose
// records. So the offsets count as hidden only if they are few, and if ListOffsets finds no sign of a record there.
// No request proves it, since ListOffsets misses a record whose timestamp is not the highest so far. A caller
// therefore stores a filler only if the operator has allowed that.

const (
	// MaxHiddenOffsets bounds a filler.
	MaxHiddenOffsets = 100
	// probeWaitMs is how long the source may take to find a record.
	probeWaitMs = 500

	earliestLocal int64 = -4
	// earliestLocalFrom is the first version of ListOffsets that knows earliestLocal.
	earliestLocalFrom = 8
)

// Tail is the end of a partition, from which fetches bring no batch although it is below the high watermark.
type Tail struct {
	Partition
	LeaderEpoch int32
	Offset      int64
	// LastTimestamp is that of the last record that the reader has, or -1.
	LastTimestamp int64
}

// FillHidden finds the tails that consist of hidden offsets. For each of them, it returns the response that
// Kafka would give: one with a filler up to the high watermark. It leaves out all that are in doubt.
func (c *Cluster) FillHidden(addr string, tails []Tail, done func(map[Partition]*protocol.FetchResponsePartitionData)) {
	c.fetchTails(addr, tails, func(empty map[Partition]*protocol.FetchResponsePartitionData) {
		tails = slices.DeleteFunc(slices.Clone(tails), func(t Tail) bool { return empty[t.Partition] == nil })
		c.listTails(addr, tails, func(t Tail) int64 { return t.LastTimestamp + 1 }, func(later map[Partition]int64) {
			c.listTails(addr, tails, func(Tail) int64 { return earliestLocal }, func(localStarts map[Partition]int64) {
				filled := map[Partition]*protocol.FetchResponsePartitionData{}
				for _, t := range tails {
					d := empty[t.Partition]
					next, hasNext := later[t.Partition]
					localStart, hasStart := localStarts[t.Partition]
					if hasNext && (next < t.Offset || next >= d.HighWatermark) && hasStart && localStart <= t.Offset {
						b := record.NewBuilder(t.Offset, record.None)
						b.SetLastOffset(d.HighWatermark - 1)
						d.Records, _ = b.Build() // its range is small
						filled[t.Partition] = d
					}
				}
				done(filled)
			})
		})
	})
}

// fetchTails returns the responses for the short tails, if the source has no batch for any tail. Otherwise one
// partition may have taken the place of another.
func (c *Cluster) fetchTails(addr string, tails []Tail, done func(map[Partition]*protocol.FetchResponsePartitionData)) {
	const maxBytes = 1 << 20
	req, offsets := protocol.NewFetchRequest(), map[Partition]int64{}
	req.MaxWaitMs, req.MinBytes, req.MaxBytes = probeWaitMs, 1, maxBytes
	for _, t := range tails {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != t.Topic {
			req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: t.Topic})
		}
		p, topic := protocol.NewFetchRequestFetchPartition(), &req.Topics[len(req.Topics)-1]
		p.Partition, p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = t.Index, t.Offset, t.LeaderEpoch, maxBytes
		topic.Partitions, offsets[t.Partition] = append(topic.Partitions, p), t.Offset
	}
	ask(c, addr, req, 12, func(resp *protocol.FetchResponse, err error) {
		if err != nil || resp.ErrorCode != kerr.None || resp.ThrottleTimeMs > 0 {
			done(nil)
			return
		}
		empty := map[Partition]*protocol.FetchResponsePartitionData{}
		for _, t := range resp.Responses {
			for i := range t.Partitions {
				d := &t.Partitions[i]
				name := Partition{t.Topic, d.PartitionIndex}
				if len(WithoutBatchesBelow(d.Records, offsets[name])) > 0 {
					done(nil)
					return
				}
				if n := d.HighWatermark - offsets[name]; d.ErrorCode == kerr.None && 0 < n && n <= MaxHiddenOffsets {
					empty[name] = d
				}
			}
		}
		done(empty)
	})
}

// listTails asks for an offset of each tail's partition, which is -1 if there is none. The result lacks those that fail.
func (c *Cluster) listTails(addr string, tails []Tail, timestamp func(Tail) int64, done func(map[Partition]int64)) {
	if len(tails) == 0 {
		done(nil)
		return
	}
	askBuilt(c, addr, func(v rpc.Versions) (protocol.Request, error) {
		req := protocol.NewListOffsetsRequest()
		req.ReplicaId = -1
		for _, t := range tails {
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Name != t.Topic {
				req.Topics = append(req.Topics, protocol.ListOffsetsRequestListOffsetsTopic{Name: t.Topic})
			}
			p := protocol.ListOffsetsRequestListOffsetsPartition{PartitionIndex: t.Index, CurrentLeaderEpoch: t.LeaderEpoch, Timestamp: timestamp(t)}
			if p.Timestamp == earliestLocal && v[protocol.KeyListOffsets].MaxVersion < earliestLocalFrom {
				p.Timestamp = Earliest
			}
			topic := &req.Topics[len(req.Topics)-1]
			topic.Partitions = append(topic.Partitions, p)
		}
		return req, nil
	}, earliestLocalFrom, func(resp *protocol.ListOffsetsResponse, err error) {
		if err != nil {
			done(nil)
			return
		}
		offsets := map[Partition]int64{}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == kerr.None {
					offsets[Partition{t.Name, p.PartitionIndex}] = p.Offset
				}
			}
		}
		done(offsets)
	})
}
