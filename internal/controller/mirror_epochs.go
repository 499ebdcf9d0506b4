package controller

import (
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
)

// mirrorEpochRecords gives the partitions that the records create the entry's first leader epoch. It also
// starts a new leader epoch for each new cut, and writes that epoch into the entry.
func (c *Controller) mirrorEpochRecords(name string, entry *mirrorledger.Topic, records []metadata.Versioned) ([]metadata.Versioned, error) {
	for _, v := range records {
		if r, ok := v.Record.(*metadata.PartitionRecord); ok {
			r.LeaderEpoch = entry.FirstEpoch
		}
	}
	t, version := c.state.replication.TopicByName(name), c.state.features.MetadataVersion()
	entry.Cuts = slices.Clone(entry.Cuts)
	for i := range entry.Cuts {
		if entry.Cuts[i].Epoch != 0 {
			continue
		}
		if t == nil || i >= t.NumPartitions() {
			return nil, errMirrorChanged
		}
		p, ok := t.Partition(int32(i))
		if !ok {
			return nil, errMirrorChanged
		}
		// A PartitionChangeRecord could only add one to the epoch. Kafka replays this record too.
		r := p.Record(t.ID, int32(i), version)
		r.LeaderEpoch, r.PartitionEpoch = max(p.LeaderEpoch+1, entry.FirstEpoch), p.PartitionEpoch+1
		entry.Cuts[i].Epoch = r.LeaderEpoch
		records = append(records, version.Versioned(r))
	}
	return records, nil
}
