package backup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/record"
)

// This file finds out why a partition's log does not continue its copy.

// maxTruncations bounds those that a topic's entry lists.
const maxTruncations = 10

// mayHaveBeenReplaced reports whether the round must compare the copy's last record with the cluster's.
// Neither ids nor epochs show a topic that was re-created in a cluster without topic ids, or a node that
// has returned to a snapshot of its disk. A copy that is catching up has only just fetched that record.
func (p *partition) mayHaveBeenReplaced() bool {
	c := &p.Current
	if c.LastRecord == 0 || c.End <= p.Start {
		return false
	}
	wasCaughtUp := c.SyncedMs == p.r.last.FromMs
	return !p.r.continued[c.ID] || wasCaughtUp && p.second > c.End
}

// compareLast takes a response from the copy's last offset on, and reports whether the copy can go on.
func (k *cursor) compareLast(fetched []byte) bool {
	b, _, err := record.NextStored(fetched)
	if err == nil {
		err = b.CheckCRC()
	}
	if err != nil {
		k.fail(fmt.Errorf("the records at offset %d are damaged: %w", k.copy.End-1, err))
		return false
	}
	k.mustCompare = false
	k.r.hasProgress = true
	sum := recordChecksum(b, k.copy.End-1)
	if sum == k.copy.LastRecord || sum == 0 && k.topic.IsCompacted() {
		return true
	}
	k.restartAfterLoss()
	return false
}

// recordChecksum returns 0 if the batch has no readable record at the offset. The batch's own CRC would
// not do: compaction changes it, and some products build their batches for each fetch.
func recordChecksum(b record.Batch, offset int64) uint32 {
	var dec record.Decompressor
	defer dec.Release()
	var r record.Fingerprint
	for it := b.Fingerprints(&dec); it.Next(&r); {
		if r.Offset == offset {
			return max(r.Checksum, 1)
		}
	}
	return 0
}

// restartAfterLoss begins a new copy of a log that no longer has the records of the old one.
func (p *partition) restartAfterLoss() {
	r, t := p.r, p.topic
	r.logger.Warn("The cluster has lost records that the backup has, as after an unclean election; copying the partition anew. "+
		"Earlier checkpoints keep those records", "partition", p.name, "copiedTo", p.Current.End, "highWatermark", p.second)
	r.status.FullCopies++
	if n := len(t.Truncations); n == 0 || t.Truncations[n-1].NoticedMs != r.checkpoint.FromMs {
		t.Truncations = append(slices.Clone(t.Truncations[max(n+1-maxTruncations, 0):]), archive.Truncation{
			NoticedMs: r.checkpoint.FromMs, BeforeMs: t.LastWholeMs(r.last), Partition: p.name.Index, OldEnd: p.Current.End, NewEnd: p.second,
		})
	}
	t.Truncations[len(t.Truncations)-1].Count++
	p.restart(min(p.start, p.second))
}

// isPurged reports whether an application has deleted the records below an offset after it had consumed
// them, as Kafka Streams does in its repartition topics. They are then no loss.
func (p *partition) isPurged(start int64) bool {
	isRepartition := strings.HasSuffix(p.name.Topic, "-repartition")
	if !isRepartition && (p.topic.Setting("retention.ms") != "-1" || p.topic.Setting("retention.bytes") != "-1") {
		return false
	}
	offsets := p.r.committedOffsets()[p.name]
	return len(offsets) > 0 && (slices.Min(offsets) >= start || isRepartition && slices.Max(offsets) >= start)
}

var anyGroup = regexp.MustCompile("")

// committedOffsets returns the offsets of all groups that can be read. The checkpoint's own are older than
// the log start offsets, so a purge may have overtaken them.
func (r *round) committedOffsets() map[source.Partition][]int64 {
	if r.consumed != nil {
		return r.consumed
	}
	r.consumed = map[source.Partition][]int64{}
	groups, _ := task.Await(r.task, func(done func([]source.Group, error)) { r.cluster.Groups(r.metadata, anyGroup, done) })
	commits, _ := task.Await(r.task, func(done func(map[string]source.Commits, error)) {
		r.cluster.Commits(r.metadata, groups, false /* stable */, r.selects, func(all map[string]source.Commits) { done(all, nil) })
	})
	for _, group := range commits {
		for p, commit := range group.Offsets {
			r.consumed[p] = append(r.consumed[p], commit.Offset)
		}
	}
	return r.consumed
}
