// Package mirrorledger is the stored state of mirrors: their definitions, and the state of each mirror topic.
//
// Used by the controller, which writes it, and by package mirror, which acts on it.
//
// Never does I/O. Never treats an entry that it cannot read as absent: its topic stays read-only.
package mirrorledger

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/ottla-io/ottla/internal/uuid"
)

// The entries are settings of broker -2. No node has that id, so no node applies them, no client can
// read or change them, and Kafka replays them without effect.
const (
	Resource     = "-2"
	mirrorPrefix = "ottla.mirror.definition."
	topicPrefix  = "ottla.mirror.topic."
	// Version is the format of the entries that this release reads and writes.
	Version = 1
	// MaxBytes is the longest value of a ConfigRecord.
	MaxBytes = 32767
)

// MirrorKey returns the key of a mirror's definition.
func MirrorKey(name string) string { return mirrorPrefix + name }

// TopicKey returns the key of a topic's entry.
func TopicKey(name string) string { return topicPrefix + name }

// MirrorOf returns the mirror that a key defines, if it is such a key.
func MirrorOf(key string) (string, bool) { return strings.CutPrefix(key, mirrorPrefix) }

// TopicOf returns the topic that a key describes, if it is such a key.
func TopicOf(key string) (string, bool) { return strings.CutPrefix(key, topicPrefix) }

// Definition is what an operator has asked a mirror to do.
type Definition struct {
	Version int      `json:"version"`
	Source  []string `json:"source"` // bootstrap addresses
	// ClusterID is the source's. A cluster with another id is never read.
	ClusterID string `json:"clusterId"`
	// Client holds the client settings for the source, with secrets and unresolved placeholders.
	Client      map[string]string `json:"client,omitempty"`
	Topics      string            `json:"topics"`
	Exclude     string            `json:"exclude,omitempty"` // topics that are left out although Topics matches them
	Groups      string            `json:"groups"`
	Throttle    int64             `json:"throttle,omitempty"` // bytes per second and broker; 0 is no limit
	Connections int               `json:"connections"`        // from each broker to each source broker
	Paused      bool              `json:"paused,omitempty"`
	// ACLs is set if the mirror copies ACLs. ACLOwner marks the copies, and stays when ACLs is cleared.
	ACLs     bool      `json:"acls,omitempty"`
	ACLOwner uuid.UUID `json:"aclOwner,omitzero"`
	// LocalRetentionMs, if set, makes the mirror tier its topics.
	LocalRetentionMs int64 `json:"localRetentionMs,omitempty"`
	// Closed is set once the whole mirror is being promoted. It then takes no new topics.
	Closed bool `json:"closed,omitempty"`
	// Failback is set if the mirror was created to take over topics that exist here.
	Failback bool `json:"failback,omitempty"`
	// SkipsHidden is the operator's word that the source has offsets which it shows to no consumer.
	SkipsHidden bool `json:"skipsHidden,omitempty"`
	// AcceptsDamage is set once a run of a restore may have served fillers for lost records.
	AcceptsDamage bool `json:"acceptsDamage,omitempty"`
	// Upstream holds the ids of the clusters that the source was mirroring itself.
	Upstream []string `json:"upstream,omitempty"`
}

// Phase is how far a topic is on its way to being an ordinary one.
type Phase string

// The phases, in their order.
const (
	Copying Phase = "copying"
	// Sealed topics take neither the source's records and offsets nor clients' writes.
	Sealed   Phase = "sealed"
	Promoted Phase = "promoted"
)

// Topic is the state of one mirror topic.
type Topic struct {
	Version int       `json:"version"`
	Mirror  string    `json:"mirror"`
	ID      uuid.UUID `json:"id"` // of the local topic; the entry says nothing about a later topic of that name
	// SourceID is zero if the source has no topic ids.
	SourceID  uuid.UUID `json:"sourceId"`
	CreatedMs int64     `json:"createdMs"`
	Phase     Phase     `json:"phase"`
	// Retention holds the source's retention settings, which the topic gets at its promotion.
	Retention map[string]string `json:"retention,omitempty"`
	// Overrides holds the source's own values of OverrideSettings, as of their last copy.
	Overrides map[string]string `json:"overrides,omitempty"`
	// Stopped holds the causes for which partitions have stopped. AllPartitions stands for every one.
	Stopped map[int32]string `json:"stopped,omitempty"`
	// IsOnlyCopy is set if the source had deleted or re-created the topic when it last responded, or if the
	// topic had stopped at its failover.
	IsOnlyCopy bool `json:"onlyCopy,omitempty"`
	// Forced is set if the topic was sealed by a failover, or by a promotion that accepted missing records.
	Forced bool `json:"forced,omitempty"`
	// End is the sum of the partitions' end offsets at the promotion, or -1 if some had no leader.
	End int64 `json:"end,omitempty"`
	// FirstEpoch is the leader epoch in which the partitions began to copy. It is above the source's, or 0.
	FirstEpoch int32 `json:"firstEpoch,omitempty"`
	PromotedMs int64 `json:"promotedMs,omitempty"`
	// Ends is set at the promotion, unless the topic has too many partitions for an entry.
	Ends []End `json:"ends,omitempty"`
	Cuts []Cut `json:"cuts,omitempty"`
	// HasOldOffsets is set from a cut until no group has an offset beyond it.
	HasOldOffsets bool `json:"hasOldOffsets,omitempty"`
}

// AllPartitions is the key in Topic.Stopped that stops the whole topic.
const AllPartitions int32 = -1

// StopCause returns why a partition has stopped, or "".
func (t *Topic) StopCause(partition int32) string {
	if cause := t.Stopped[partition]; cause != "" {
		return cause
	}
	return t.Stopped[AllPartitions]
}

// Text returns the value to store.
func (d Definition) Text() string {
	d.Version = Version
	text, _ := json.Marshal(d) // its types always encode
	return string(text)
}

// Text returns the value to store.
func (t Topic) Text() string {
	t.Version = Version
	text, _ := json.Marshal(t) // its types always encode
	return string(text)
}

// errUnreadable does not quote the entry, which can hold secrets.
var errUnreadable = fmt.Errorf("its stored state is not of version %d; upgrade this node", Version)

// ParseDefinition reads a stored definition.
func ParseDefinition(text string) (d Definition, err error) {
	if json.Unmarshal([]byte(text), &d) != nil || d.Version != Version {
		return Definition{}, errUnreadable
	}
	return d, nil
}

// ParseTopic reads a stored topic entry.
func ParseTopic(text string) (t Topic, err error) {
	if json.Unmarshal([]byte(text), &t) != nil || t.Version != Version {
		return Topic{}, errUnreadable
	}
	return t, nil
}

// ReadOnly reports whether a stored entry, which may be empty, closes the topic with that id to writes.
func ReadOnly(text string, id uuid.UUID) (mirror string, isReadOnly bool) {
	if text == "" {
		return "", false
	}
	t, err := ParseTopic(text)
	if err != nil {
		return "(unknown)", true
	}
	return t.Mirror, t.ID == id && t.Phase != Promoted
}

// Pattern compiles an expression that must match a whole name. The empty one matches no name.
func Pattern(expression string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expression); err != nil {
		if strings.HasPrefix(expression, "*") {
			err = fmt.Errorf("%w; it is a regular expression, so write '.%s'", err, expression)
		}
		return nil, err
	}
	return regexp.Compile("^(?s:" + expression + ")$") // a group id may have a line break
}

// TopicFilter returns a function that reports whether the definition selects a topic.
func (d Definition) TopicFilter() (func(name string) bool, error) {
	included, err := Pattern(d.Topics)
	if err != nil {
		return nil, fmt.Errorf("--topics: %w", err)
	}
	excluded, err := Pattern(d.Exclude)
	if err != nil {
		return nil, fmt.Errorf("--exclude: %w", err)
	}
	return func(name string) bool { return included.MatchString(name) && !excluded.MatchString(name) }, nil
}

// The topic settings that a mirror owns.
var (
	// FollowedSettings have the source's effective values.
	FollowedSettings = []string{
		"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
		"message.timestamp.type", "min.compaction.lag.ms",
	}
	// RetentionSettings are -1 until the promotion, so that only the source's log start offset deletes records.
	RetentionSettings = []string{"retention.bytes", "retention.ms"}
)

// OverrideSettings are copied if a topic sets them itself at the source. An operator may set other values here.
var OverrideSettings = []string{
	"compression.gzip.level", "compression.lz4.level", "compression.zstd.level", "errors.deadletterqueue.group.enable",
	"file.delete.delay.ms", "flush.messages", "flush.ms", "index.interval.bytes", "max.decompressed.message.bytes",
	"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "min.cleanable.dirty.ratio", "min.insync.replicas",
	"preallocate", "segment.bytes", "segment.index.bytes", "segment.jitter.ms", "segment.ms", "unclean.leader.election.enable",
}

// Change is one atomic write of a mirror's state. The controller refuses it unless every Before is the
// stored text, where "" is no entry.
type Change struct {
	Mirror string `json:"mirror"`
	// The definition changes from Before to After. They are equal if only topics change.
	Before string        `json:"before"`
	After  string        `json:"after"`
	Topics []TopicChange `json:"topics,omitempty"`
	ACLs   *ACLChange    `json:"acls,omitempty"`
	Groups []GroupChange `json:"groups,omitempty"`
	// Brokers, if set, must have the epoch of every registered broker.
	Brokers map[int32]int64 `json:"brokers,omitempty"`
	// ValidateOnly checks the change and writes nothing.
	ValidateOnly bool `json:"validateOnly,omitempty"`
}

// TopicChange changes a topic's entry, and with it the topic.
type TopicChange struct {
	Name   string `json:"name"`
	Before string `json:"before"`
	After  *Topic `json:"after"` // nil removes the entry
	// ReplicationFactor is set to create the topic. The controller then fills in After.ID.
	ReplicationFactor int16 `json:"replicationFactor,omitempty"`
	// RaisesToDefault asks the controller to raise the factor to its own default.replication.factor, as
	// far as there are brokers.
	RaisesToDefault bool `json:"raisesToDefault,omitempty"`
	// Partitions, if set, is the count for a new topic, or the higher count for an existing one.
	Partitions int32             `json:"partitions,omitempty"`
	Settings   map[string]string `json:"settings,omitempty"`
	// Unset lists the settings that an existing topic loses.
	Unset []string `json:"unset,omitempty"`
}

// GroupChange changes the settings of a group.
type GroupChange struct {
	ID       string            `json:"id"`
	Settings map[string]string `json:"settings,omitempty"`
	Unset    []string          `json:"unset,omitempty"`
}

// Written is the controller's response to a Change.
type Written struct {
	// Offset is one that an image must reach to include the change.
	Offset int64 `json:"offset"`
	// DefaultReplicas is the controller's default.replication.factor.
	DefaultReplicas int `json:"defaultReplicas,omitempty"`
}
