package raft

import (
	"errors"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// The errors of PrepareAppend.
var (
	ErrNotLeader     = errors.New("not the leader of the quorum")
	ErrEpochFenced   = errors.New("the quorum has moved on to a later epoch")
	ErrBatchTooLarge = errors.New("records do not fit into one batch")
)

// NoNode is the node id that stands for no leader or no vote.
const NoNode = voterset.NoNode

// LeaderAndEpoch is an epoch and its leader. LeaderID is NoNode while the leader is unknown.
type LeaderAndEpoch struct {
	LeaderID int32
	Epoch    int32
}

// The value types that Quorum's methods and listeners exchange.
type (
	// Batch is a batch of committed records, or of a snapshot's records.
	Batch = codec.Batch
	// SnapshotID identifies a snapshot by end offset and epoch.
	SnapshotID = snapshot.ID
	// SnapshotReader reads the batches of a snapshot.
	SnapshotReader = snapshot.Reader
	// VoterSet is an immutable set of voters.
	VoterSet = voterset.Set
	// Voter is a member of a VoterSet.
	Voter = voterset.Voter
	// ReplicaKey identifies a replica by node and directory.
	ReplicaKey = voterset.ReplicaKey
	// Endpoint is a listener of a node.
	Endpoint = voterset.Endpoint
)

// LeaderListener receives leader changes. Calls arrive on raft's queue, so a listener should post
// the work to its own queue.
type LeaderListener interface {
	// HandleLeaderChange reports a new leader or epoch. If this node is the new leader, the
	// listener is told only after it has received all records of earlier epochs.
	HandleLeaderChange(l LeaderAndEpoch)
}

// Listener is Kafka's RaftClient.Listener. It also receives the committed records, in order.
type Listener interface {
	LeaderListener
	// HandleCommit delivers the next committed batches.
	HandleCommit(batches []Batch)
	// HandleLoadSnapshot replaces all state. The listener must read r to its end, on its own queue,
	// or close it.
	HandleLoadSnapshot(r *SnapshotReader)
	// HandleLoadBootstrap delivers the records of the bootstrap snapshot, if there is one, before
	// any batch.
	HandleLoadBootstrap(records []metadata.Versioned)
}

// PacedListener is a Listener with flow control. It receives a long log in chunks, each after it
// has processed the previous one.
type PacedListener interface {
	Listener
	// AfterProcessed calls fn, from any goroutine, once the listener has processed everything delivered
	// so far. It never calls fn if the listener stops first.
	AfterProcessed(fn func())
}
