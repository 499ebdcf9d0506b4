package balance

// Cluster is what the planner knows of a cluster.
type Cluster struct {
	// Brokers may lack a broker that a replica names. That broker then counts as Down and Unlistable.
	Brokers []Broker
	Topics  []Topic
}

// Health says whether a broker can take replicas and leaderships.
type Health uint8

// The states of a broker.
const (
	Healthy Health = iota
	Sick           // running, but demoted or shutting down: it keeps what it has and gets nothing
	Down           // fenced or unregistered: its replicas count as out of sync
)

// Broker is a broker and its log directories.
type Broker struct {
	ID     int32
	Rack   string // brokers without a rack form one rack
	Health Health
	// Drain asks for all replicas to move to other brokers. The broker may have any Health.
	Drain bool
	// Unlistable says that the controller refuses every assignment that lists the broker, even for a
	// replica that it already has. Kafka does so if it is unregistered or has only cordoned directories.
	Unlistable bool
	// Dirs may be empty if the directories are unknown. The broker then has no space limit.
	Dirs []Dir
}

// Dir is a log directory.
type Dir struct {
	// Path names the directory in the output. The planner does not interpret it.
	Path string
	// Capacity and Used describe the whole volume in bytes, with the files of other programs and of
	// other directories. A Capacity of 0 means unknown.
	Capacity, Used int64
	// Volume is the same non-empty text for all directories that share a volume, on any broker.
	Volume   string
	Cordoned bool // keeps its replicas and gets no new ones
	Offline  bool // its replicas count as out of sync
}

// Topic is a topic with its partitions.
type Topic struct {
	Name string
	// Factor is the replication factor that all partitions should have, or 0 to keep each one's.
	Factor int
	// MinISR is min.insync.replicas, or 0 if unknown. The planner does not lower a factor below it.
	MinISR     int
	Partitions []Partition
}

// Values for what the caller does not know.
const (
	UnknownSize = -1 // the planner assumes the mean of the topic, or else of the cluster
	UnknownDir  = -1
	NoLeader    = -1
)

// Partition is a partition and its replicas.
type Partition struct {
	Index  int32
	Leader int32 // a broker ID, or NoLeader
	// Size is the size in bytes of one replica's local log, without remote segments, or UnknownSize.
	Size int64
	// Replicas is the assignment. The first replica is the preferred leader.
	Replicas []Replica
	// Pinned keeps the planner from changing the partition, as when a reassignment is running. Its
	// replicas count where they will be, and those out of sync reserve their full size.
	Pinned bool
}

// Replica is the place of one replica.
type Replica struct {
	Broker    int32
	Dir       int16 // an index into the broker's Dirs, or UnknownDir
	OutOfSync bool
	// Lost says that the replica's directory has failed while its broker runs. The replica is no load
	// there, and the plan replaces it by one on another broker.
	Lost    bool
	Leaving bool // a running reassignment removes it; only in a Pinned partition
}

// Goals is a set of things that a plan tries to improve. Draining brokers, replacing lost replicas
// and changing replication factors are not goals: the input asks for them.
type Goals uint8

// The goals, from the most important to the least. A goal never undoes one before it.
const (
	GoalRacks    Goals = 1 << iota // spread each partition over the racks
	GoalSpace                      // relieve volumes that are fuller than MaxFill
	GoalBytes                      // even out the brokers' bytes, relative to capacity
	GoalReplicas                   // even out the brokers' replica counts, relative to capacity
	GoalTopics                     // spread each topic over the brokers
	GoalDirs                       // even out the directories of each broker
	GoalLeaders                    // even out the preferred leaders, and elect them

	AllGoals = GoalRacks | GoalSpace | GoalBytes | GoalReplicas | GoalTopics | GoalDirs | GoalLeaders
)

// Options tunes a plan. Start from Defaults: Plan takes every field as given.
type Options struct {
	Goals Goals
	// Tolerance is the fraction by which a broker or directory may differ from its share. One that
	// differs by more is brought to within half of it, so that drift does not start new moves.
	Tolerance float64
	// MinBytes is a difference in bytes that is always tolerated.
	MinBytes int64
	// MaxFill is the fraction of a volume that a plan may fill.
	MaxFill float64
	// FewerRacks lets a drain or a new factor leave a partition on fewer racks than it should span.
	FewerRacks bool
}

// Defaults returns the options of `ottla rebalance`.
func Defaults() Options {
	return Options{Goals: AllGoals, Tolerance: 0.05, MinBytes: 64 << 10, MaxFill: 0.85}
}
