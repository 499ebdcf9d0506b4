package archive

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/uuid"
)

// State is what a checkpoint knows of the cluster. Its values are shared between checkpoints, so a
// change replaces a value and never modifies it.
type State struct {
	Topics     Table[Topic]       `json:"topics,omitempty"`     // by name
	Partitions Table[Partition]   `json:"partitions,omitempty"` // by PartitionKey
	Deleted    Table[Deleted]     `json:"deleted,omitempty"`    // by topic id
	Groups     Table[Group]       `json:"groups,omitempty"`     // by group id
	Producers  Table[Producer]    `json:"producers,omitempty"`  // by producer id
	ACLs       Table[acl.Binding] `json:"acls,omitempty"`
	Quotas     Table[Quota]       `json:"quotas,omitempty"`
}

// Topic is a topic that existed at a checkpoint.
type Topic struct {
	ID                uuid.UUID `json:"id"`
	Partitions        int32     `json:"partitions"`
	ReplicationFactor int       `json:"replicationFactor"`
	// Settings are the topic's own, and Defaults those of the broker that decide what the topic keeps.
	Settings map[string]string `json:"settings,omitempty"`
	Defaults map[string]string `json:"defaults,omitempty"`
	// FirstMs is the time of the first checkpoint that had all of the topic, or 0.
	FirstMs int64 `json:"firstMs,omitempty"`
	// Lacks says why this checkpoint does not have all of the topic. WholeMs is then the time of the last
	// one that had, or 0.
	Lacks   string `json:"lacks,omitempty"`
	WholeMs int64  `json:"wholeMs,omitempty"`
	// Missed names the last records that the cluster deleted before they were copied, which was noticed at MissedMs.
	Missed   string `json:"missed,omitempty"`
	MissedMs int64  `json:"missedMs,omitempty"`
	// Truncations are the last times at which the cluster lost records that the backup had, the oldest first.
	Truncations []Truncation `json:"truncations,omitempty"`
}

// Truncation describes the partitions of a topic whose logs one checkpoint found shorter or replaced.
type Truncation struct {
	NoticedMs int64 `json:"noticedMs"`
	// BeforeMs is the time of the last checkpoint that has all of the topic with those records, or 0.
	BeforeMs int64 `json:"beforeMs"`
	// Partition is the first of Count partitions, and the end offsets are its own.
	Partition int32 `json:"partition"`
	Count     int   `json:"count"`
	OldEnd    int64 `json:"oldEnd"`
	NewEnd    int64 `json:"newEnd"`
}

// Setting returns the effective value of a setting, or "".
func (t *Topic) Setting(key string) string {
	if value, isOwn := t.Settings[key]; isOwn {
		return value
	}
	return t.Defaults[key]
}

// IsCompacted reports whether the cleaner works on the topic.
func (t *Topic) IsCompacted() bool { return strings.Contains(t.Setting("cleanup.policy"), "compact") }

// Deleted is a topic that only earlier checkpoints have. The times are 0 if none has all of it.
type Deleted struct {
	Name       string `json:"name"`
	Partitions int32  `json:"partitions"`
	FirstMs    int64  `json:"firstMs"`
	LastMs     int64  `json:"lastMs"`
	// IsExcluded is set if the backup's pattern has stopped matching the topic, which may still exist.
	IsExcluded bool `json:"excluded,omitempty"`
}

// PartitionKey identifies a partition across deletions of its topic's name.
func PartitionKey(topic uuid.UUID, index int32) string { return fmt.Sprintf("%s/%d", topic, index) }

// Partition is a partition at a checkpoint. A restore has its offsets from Start to Current.End.
type Partition struct {
	Start int64 `json:"start,omitempty"` // the log start offset
	// LeaderEpoch is the last in which the partition's log was found to continue the copies.
	LeaderEpoch int32 `json:"leaderEpoch,omitempty"`
	Current     Copy  `json:"current"`
	// Next is a full copy in progress, which replaces Current once it has caught up.
	Next *Copy `json:"next,omitempty"`
	// Commits are the producers of Current.Open whose transactions a restore commits. It aborts the others.
	Commits []int64 `json:"commits,omitempty"`
	// Aborts are the offsets of the commit markers that a restore turns into abort markers.
	Aborts []int64 `json:"aborts,omitempty"`
	// Doubts are the producers with a transaction that a restore may have only a part of.
	Doubts []int64 `json:"doubts,omitempty"`
}

// Copy is one unbroken reading of a partition. Its extents cover the offsets from First to End.
type Copy struct {
	ID        uint64 `json:"id,string"` // random
	CreatedMs int64  `json:"createdMs"`
	First     int64  `json:"first,omitempty"`
	End       int64  `json:"end,omitempty"`
	LastEpoch int32  `json:"lastEpoch,omitempty"` // of the last batch; -1 if it has none
	// MaxTimestamp is that of its last batch. The next offsets count as hidden only if no record is later.
	MaxTimestamp int64 `json:"maxTimestamp,omitempty"`
	// LastRecord is a checksum of the record before End, or 0. It shows whether a log still continues the copy.
	LastRecord uint32 `json:"lastRecord,omitempty"`
	// Needs is the high watermark at the last fetch that showed compaction. The cleaner may have removed
	// values in favor of any below it, so the copy is no state of the partition until End has reached it.
	Needs int64 `json:"needs,omitempty"`
	// SyncedMs is when the copy last had every record. It is 0 if that is the checkpoint's FromMs.
	SyncedMs int64         `json:"syncedMs,omitempty"`
	Open     []Transaction `json:"open,omitempty"` // at End
}

// Transaction identifies a producer's transaction by the epoch of its records.
type Transaction struct {
	ProducerID int64 `json:"producerId"`
	Epoch      int16 `json:"epoch"`
}

// Producer is the last transaction of a producer that has a commit marker in the backup.
type Producer struct {
	Epoch int16 `json:"epoch"`
	// HasOwnEpoch is set if the marker has the next epoch, so that no other transaction has this one (KIP-890).
	HasOwnEpoch bool  `json:"hasOwnEpoch,omitempty"`
	SeenMs      int64 `json:"seenMs"`
}

// Group is a group with offsets in the backed-up topics.
type Group struct {
	Offsets  map[string]Offset `json:"offsets,omitempty"` // by PartitionKey
	Settings map[string]string `json:"settings,omitempty"`
	IsShare  bool              `json:"share,omitempty"` // Offsets are then its start offsets
	// MissingMs is since when no broker has listed the group, or 0.
	MissingMs int64 `json:"missingMs,omitempty"`
}

// Offset is a committed offset.
type Offset struct {
	Offset   int64  `json:"offset"`
	Metadata string `json:"metadata,omitempty"`
}

// Quota holds the quotas of one entity.
type Quota struct {
	Entity map[string]*string `json:"entity"` // names by type; null is the type's default
	Values map[string]float64 `json:"values"`
}

// Table holds the entries of one kind. In the differences from a base, nil stands for a removed entry.
type Table[V any] map[string]*V

// Keys returns the keys in order.
func (t Table[V]) Keys() []string { return slices.Sorted(maps.Keys(t)) }

func (t Table[V]) minus(base Table[V]) Table[V] {
	differences := Table[V]{}
	for key, value := range t {
		if old := base[key]; old != value && !reflect.DeepEqual(old, value) {
			differences[key] = value
		}
	}
	for key := range base {
		if t[key] == nil {
			differences[key] = nil
		}
	}
	return differences
}

func (t Table[V]) plus(differences Table[V]) Table[V] {
	sum := make(Table[V], len(t))
	maps.Copy(sum, t)
	maps.Copy(sum, differences)
	maps.DeleteFunc(sum, func(_ string, value *V) bool { return value == nil })
	return sum
}

// Minus returns the differences that turn base into s.
func (s State) Minus(base State) State {
	return State{
		s.Topics.minus(base.Topics), s.Partitions.minus(base.Partitions), s.Deleted.minus(base.Deleted), s.Groups.minus(base.Groups),
		s.Producers.minus(base.Producers), s.ACLs.minus(base.ACLs), s.Quotas.minus(base.Quotas),
	}
}

// Plus returns s with differences applied, in new tables.
func (s State) Plus(d State) State {
	return State{
		s.Topics.plus(d.Topics), s.Partitions.plus(d.Partitions), s.Deleted.plus(d.Deleted), s.Groups.plus(d.Groups),
		s.Producers.plus(d.Producers), s.ACLs.plus(d.ACLs), s.Quotas.plus(d.Quotas),
	}
}

// Len returns the number of entries.
func (s State) Len() int {
	return len(s.Topics) + len(s.Partitions) + len(s.Deleted) + len(s.Groups) + len(s.Producers) + len(s.ACLs) + len(s.Quotas)
}

// Partition returns a partition of a topic of the state.
func (s State) Partition(t *Topic, index int32) *Partition {
	return s.Partitions[PartitionKey(t.ID, index)]
}

// check fails unless every topic has its partitions.
func (s State) check() error {
	for name, t := range s.Topics {
		for i := range t.Partitions {
			if s.Partition(t, i) == nil {
				return fmt.Errorf("it lacks partition %d of topic %q", i, name)
			}
		}
	}
	return nil
}
