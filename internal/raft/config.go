package raft

import (
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage/stall"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Topic is the name of the metadata topic.
const Topic = raftlog.Topic

// Config is Kafka's QuorumConfig, together with the node's identity.
type Config struct {
	NodeID      int32
	ClusterID   string
	DirectoryID uuid.UUID // the directory id in MetadataDir's meta.properties
	MetadataDir string    // metadata.log.dir
	// Voter is true if the node has the controller role, which allows it to be in the voter set.
	// Other nodes are always observers.
	Voter bool
	// Stalls, which may be nil, measures how long the writes of the metadata log wait for the disk.
	Stalls *stall.Meter
	// AutoJoin makes a controller outside the voter set ask to be added
	// (controller.quorum.auto.join.enable).
	AutoJoin bool
	// WaitsForSetUp delays the warnings of a node that has never seen a quorum. A long
	// initial.broker.registration.timeout.ms says that the other hosts may come much later.
	WaitsForSetUp bool
	// StaticVoters is controller.quorum.voters. It applies while kraft.version is 0.
	StaticVoters []Voter
	// Bootstrap lists the addresses at which to look for the leader:
	// controller.quorum.bootstrap.servers, or else those of the static voters.
	Bootstrap []string // host:port
	// Listeners are the advertised controller listeners of this node, in the order of
	// controller.listener.names.
	Listeners []Endpoint
	// ListenerName is the first of controller.listener.names, which nodes use to reach controllers.
	ListenerName string
	// Dialer has the settings for connections to other controllers.
	Dialer rpc.Dialer

	ElectionTimeout    time.Duration // controller.quorum.election.timeout.ms
	ElectionBackoffMax time.Duration // controller.quorum.election.backoff.max.ms
	FetchTimeout       time.Duration // controller.quorum.fetch.timeout.ms
	RequestTimeout     time.Duration // controller.quorum.request.timeout.ms
	RetryBackoff       time.Duration // controller.quorum.retry.backoff.ms
	// EarlyPreVote makes a follower start a pre-vote as soon as its leader's host refuses
	// connections (ottla.quorum.early.prevote.enable).
	EarlyPreVote bool

	MaxBatchBytes         int           // internal.metadata.max.batch.size.in.bytes
	FetchMaxBytes         int           // controller.quorum.fetch.max.bytes
	FetchSnapshotMaxBytes int           // controller.quorum.fetch.snapshot.max.bytes
	SegmentBytes          int32         // metadata.log.segment.bytes
	SegmentMs             int64         // metadata.log.segment.ms
	RetentionBytes        int64         // metadata.max.retention.bytes, for log and snapshots; < 0: no limit
	Retention             time.Duration // metadata.max.retention.ms; < 0: no limit
	DeleteDelay           time.Duration // internal.metadata.delete.delay.millis

	// OnFault is called after the quorum has stopped on an unrecoverable error, usually of the
	// disk. It must shut the node down. If OnFault is nil, the node panics.
	OnFault func(error)
}

// DefaultConfig returns Kafka's defaults, without a node identity.
func DefaultConfig() Config {
	return Config{
		NodeID:             NoNode,
		ElectionTimeout:    time.Second,
		ElectionBackoffMax: time.Second,
		FetchTimeout:       2 * time.Second,
		RequestTimeout:     2 * time.Second,
		RetryBackoff:       20 * time.Millisecond,
		EarlyPreVote:       true,

		MaxBatchBytes:         codec.MaxBatchBytes,
		FetchMaxBytes:         1 << 20,
		FetchSnapshotMaxBytes: 1 << 20,
		SegmentBytes:          1 << 30,
		SegmentMs:             7 * 24 * 3600 * 1000,
		RetentionBytes:        100 << 20,
		Retention:             7 * 24 * time.Hour,
		DeleteDelay:           time.Minute,
	}
}

// ConfigFrom builds the quorum's configuration from a node's settings. directoryID comes from
// meta.properties in the metadata directory.
func ConfigFrom(n *config.Node, clusterID string, directoryID uuid.UUID) Config {
	c := DefaultConfig()
	c.NodeID, c.ClusterID, c.DirectoryID, c.MetadataDir = n.NodeID, clusterID, directoryID, n.MetadataLogDir
	c.Voter = n.HasRole(config.RoleController)
	if len(n.ControllerListeners) > 0 {
		c.ListenerName = n.ControllerListeners[0]
	}
	for _, v := range n.QuorumVoters {
		c.StaticVoters = append(c.StaticVoters, Voter{
			Key:       ReplicaKey{ID: v.ID},
			Endpoints: []Endpoint{{Name: c.ListenerName, Host: v.Host, Port: uint16(v.Port)}},
		})
		c.Bootstrap = append(c.Bootstrap, v.String())
	}
	if len(n.QuorumBootstrapServer) > 0 {
		c.Bootstrap = nil
		for _, s := range n.QuorumBootstrapServer {
			c.Bootstrap = append(c.Bootstrap, s.String())
		}
	}
	if c.Voter {
		c.Listeners = voterset.ControllerEndpoints(n)
		c.AutoJoin = n.Bool("controller.quorum.auto.join.enable")
	}
	c.WaitsForSetUp = n.Duration("initial.broker.registration.timeout.ms") >= rpc.SetUpPatience
	c.ElectionTimeout = n.Duration("controller.quorum.election.timeout.ms")
	c.ElectionBackoffMax = n.Duration("controller.quorum.election.backoff.max.ms")
	c.FetchTimeout, c.RequestTimeout = n.Duration("controller.quorum.fetch.timeout.ms"), n.Duration("controller.quorum.request.timeout.ms")
	c.RetryBackoff = n.Duration("controller.quorum.retry.backoff.ms")
	c.EarlyPreVote = n.Bool("ottla.quorum.early.prevote.enable")
	c.MaxBatchBytes = n.Int("internal.metadata.max.batch.size.in.bytes")
	c.FetchMaxBytes = n.Int("controller.quorum.fetch.max.bytes")
	c.FetchSnapshotMaxBytes = n.Int("controller.quorum.fetch.snapshot.max.bytes")
	c.SegmentBytes, c.SegmentMs = int32(n.Int("metadata.log.segment.bytes")), n.Long("metadata.log.segment.ms")
	if b := n.Int("internal.metadata.log.segment.bytes"); b > 0 {
		c.SegmentBytes = int32(b)
	}
	c.RetentionBytes, c.Retention = n.Long("metadata.max.retention.bytes"), n.Duration("metadata.max.retention.ms")
	c.DeleteDelay = n.Duration("internal.metadata.delete.delay.millis")
	return c
}

// LogDir returns the metadata log's directory.
func (c *Config) LogDir() string { return raftlog.Dir(c.MetadataDir) }

// SegmentOptions returns the settings of the metadata log's segments.
func (c *Config) SegmentOptions() raftlog.SegmentOptions {
	return raftlog.SegmentOptions{SegmentBytes: c.SegmentBytes, SegmentMs: c.SegmentMs, DeleteDelay: c.DeleteDelay, Stalls: c.Stalls}
}

// key returns this node's replica key.
func (c *Config) key() ReplicaKey { return ReplicaKey{ID: c.NodeID, DirectoryID: c.DirectoryID} }
