package mirrorapi

// Cutover asks what would differ between the clusters after a promotion or a failover. It changes nothing.
type Cutover struct {
	Mirror string   `json:"mirror"`
	Topics []string `json:"topics,omitempty"` // none means the whole mirror
	// Force asks about a failover, and does not contact the source.
	Force   bool  `json:"force,omitempty"`
	QuietMs int64 `json:"quietMs,omitempty"`
}

// Comparison is the response to a Cutover.
type Comparison struct {
	// Findings are sorted: those that block come first, and then by kind.
	Findings []Finding `json:"findings"`
	Groups   []Group   `json:"groups"`
}

// Kind is a class of findings, which an operator can accept as a whole.
type Kind string

// The kinds of findings that can block a promotion.
const (
	KindTopics     Kind = "topics"     // a topic of the source is not copied, or cannot be any more
	KindRecords    Kind = "records"    // the destination lacks committed records
	KindMinISR     Kind = "min-isr"    // the source has records that it cannot commit
	KindProducers  Kind = "producers"  // a producer still writes to the source
	KindConsumers  Kind = "consumers"  // a group has members at the source
	KindOffsets    Kind = "offsets"    // a group would continue at another offset
	KindRedelivery Kind = "redelivery" // a share group would get records that it has processed
)

// The kinds of findings that never block.
const (
	KindRetention Kind = "retention"
	KindSettings  Kind = "settings"
	KindTrust     Kind = "trust" // the source's clients may refuse the destination's certificate
	KindUsers     Kind = "users"
	KindQuotas    Kind = "quotas"
	KindACLs      Kind = "acls"
	KindUnchecked Kind = "unchecked" // something could not be compared
)

// BlockingKinds are the kinds that a Promotion can accept.
var BlockingKinds = []Kind{KindTopics, KindRecords, KindMinISR, KindProducers, KindConsumers, KindOffsets, KindRedelivery}

// Finding is one difference between the clusters.
type Finding struct {
	Kind Kind `json:"kind"`
	// Blocks is set if a promotion would lose, skip or repeat records.
	Blocks bool   `json:"blocks"`
	Topic  string `json:"topic,omitempty"`
	Group  string `json:"group,omitempty"`
	// Setting is the source's key=value in a finding about a topic's or a group's own setting.
	Setting string `json:"setting,omitempty"`
	// IsAboutLateWrites marks a finding of another kind than KindRecords after which the source may have
	// records that a promoted topic lacks.
	IsAboutLateWrites bool `json:"aboutLateWrites,omitempty"`
	// IsAboutSettings marks a finding of KindUnchecked that stands for findings of KindSettings.
	IsAboutSettings bool   `json:"aboutSettings,omitempty"`
	Text            string `json:"text"`
	// Remedy says what resolves it. Its commands lack --bootstrap-server.
	Remedy string `json:"remedy"`
}

func (f Finding) String() string { return "[" + string(f.Kind) + "] " + f.Text + "; " + f.Remedy }

// Group is a group as both clusters have it.
type Group struct {
	ID      string `json:"id"`
	IsShare bool   `json:"share,omitempty"`
	// IsListed is set if the source lists the group.
	IsListed bool `json:"listedAtSource"`
	// WasCopied is set if the source does not list the group, and the mirror has copied it for a topic that is not promoted.
	WasCopied bool `json:"copiedEarlier,omitempty"`
	// IsActive is set if the group has members at the source, and IsInUse if it has some at the destination.
	IsActive bool `json:"membersAtSource,omitempty"`
	IsInUse  bool `json:"membersAtDestination,omitempty"`
	// IsCommitting is set if its offsets at the source have lately changed while it had no members there.
	IsCommitting bool `json:"commitsAtSource,omitempty"`
	// Unreadable is why the offsets of a side are unknown, and Uncopied why the last copy has failed.
	Unreadable string        `json:"unreadable,omitempty"`
	Uncopied   string        `json:"uncopied,omitempty"`
	Offsets    []GroupOffset `json:"offsets"`
}

// GroupOffset is a group's position in a partition. An offset that a side lacks is -1.
type GroupOffset struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Source      int64  `json:"source"`
	Destination int64  `json:"destination"`
	Writer      Writer `json:"writer,omitempty"`
	// Unfinished counts the records that a share group has yet to process at the source, if the source says so.
	Unfinished *int64 `json:"unfinished,omitempty"`
}

// Writer says who has written a group's offset at the destination.
type Writer string

// The writers of an offset.
const (
	ByMirror Writer = "mirror"
	// ByConsumer means that the group has read its way to the offset at the destination.
	ByConsumer Writer = "consumer"
	// ByUnknown means that the group has been used at the destination, but may have skipped records.
	ByUnknown Writer = "unknown"
)

// Retention asks to give promoted topics the retention that their source had. A failover leaves it unlimited.
type Retention struct {
	Mirror string   `json:"mirror"`
	Topics []string `json:"topics,omitempty"` // none means all
	DryRun bool     `json:"dryRun,omitempty"`
}

// TopicRetention is one topic in the response to a Retention.
type TopicRetention struct {
	Topic    string            `json:"topic"`
	Settings map[string]string `json:"settings"`
	// Deletes describes the records that are already beyond the settings, or is empty.
	Deletes string `json:"deletes,omitempty"`
	// Skipped is why the topic keeps its unlimited retention, or is empty.
	Skipped string `json:"skipped,omitempty"`
	// Failure is why the controller has refused the settings, or is empty.
	Failure string `json:"failure,omitempty"`
}

// Expiry is what the source's retention would delete from a partition at once, at most.
type Expiry struct {
	// Offsets counts those that are older than retention.ms. It is -1 if that is unknown.
	Offsets int64 `json:"offsets,omitempty"`
	// Bytes is by how much the log exceeds retention.bytes.
	Bytes int64 `json:"bytes,omitempty"`
}
