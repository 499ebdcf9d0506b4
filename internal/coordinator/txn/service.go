package txn

import (
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// StateTopic is the internal topic whose partitions hold the transactional ids.
const StateTopic = "__transaction_state"

// Config is the coordinator's settings. NewConfig names their keys.
type Config struct {
	NodeID         int32
	MaxTimeoutMs   int32
	IDExpiration   time.Duration
	AbortInterval  time.Duration // between checks for transactions that timed out
	ExpiryInterval time.Duration // between checks for expired transactional ids
	CommitTimeout  time.Duration
	LoadBufferSize int
	// MarkerWait is how long a request waits for overdue markers of the previous transaction before it
	// gets CONCURRENT_TRANSACTIONS. A partition leader retries that error for RetryTimeout.
	MarkerWait, RetryTimeout time.Duration
	// Budget, which may be nil, bounds the memory of transactional ids.
	Budget *budget.Budget
	// Conditions, which may be nil, counts the transactions that time out in its table of refusals.
	Conditions *condition.Set
}

// NewConfig reads the settings of a node.
func NewConfig(n *config.Node) Config {
	return Config{
		NodeID:         n.NodeID,
		MaxTimeoutMs:   int32(n.Int("transaction.max.timeout.ms")),
		IDExpiration:   n.Duration("transactional.id.expiration.ms"),
		AbortInterval:  n.Duration("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		ExpiryInterval: n.Duration("transaction.remove.expired.transaction.cleanup.interval.ms"),
		CommitTimeout:  n.Duration("request.timeout.ms"),
		LoadBufferSize: n.Int("transaction.state.log.load.buffer.size"),
		MarkerWait:     n.Duration("add.partitions.to.txn.retry.backoff.ms"),
		RetryTimeout:   min(n.Duration("add.partitions.to.txn.retry.backoff.max.ms"), n.Duration("request.timeout.ms")),
	}
}

// Cluster is what the coordinator needs of its broker. Any goroutine may call it.
type Cluster interface {
	// Leader is the broker that leads a partition, or -1; exists is false if there is no such partition.
	Leader(topic string, partition int32) (broker int32, exists bool)
	// PartitionCount is 0 for a topic that does not exist.
	PartitionCount(topic string) int32
	// IsInternal reports whether only brokers write to a topic.
	IsInternal(topic string) bool
	// OffsetsPartition is where a group commits its offsets.
	OffsetsPartition(groupID string) Partition
	// FeatureLevel is the finalized level of a feature.
	FeatureLevel(name string) int16
	// NewProducerID calls done with an id that nobody had before.
	NewProducerID(done func(int64, *kerr.Error))
	// MayPipeline reports whether a broker is known to run the requests of one connection concurrently.
	MayPipeline(broker int32) bool
	// Send sends a request to a broker, which may be this one, and calls done once.
	Send(broker int32, req protocol.Request, version int16, done func(protocol.Response, error))
}

// Service is the transaction coordinator of one node. Any goroutine may call it.
type Service struct {
	env         env.Env
	cfg         Config
	cluster     Cluster
	runtime     *coordinator.Runtime[*shard]
	enlistments coordinator.Outbox[string, *enlistCall]
	// Abort markers wait for fsyncs, so they share no request with commit markers.
	commitMarkers, abortMarkers coordinator.Outbox[int64, *markerWrite]

	refusedPatterns *rpc.RejectionLog
}

// NewService makes a coordinator that has no partitions yet: OnElection brings them.
func NewService(e env.Env, cfg Config, cluster Cluster, logs coordinator.Logs) *Service {
	s := &Service{env: e, cfg: cfg, cluster: cluster}
	s.refusedPatterns = rpc.NewRejectionLog(e, "Rejected a request to list transactions",
		rpc.Mistake{Err: kerr.InvalidRegularExpression, Remedy: "use a pattern with fewer repetitions"})
	s.runtime = coordinator.NewRuntime(e, coordinator.Config{
		Name: "TransactionCoordinator", Topic: StateTopic, CommitTimeout: cfg.CommitTimeout, LoadBufferSize: cfg.LoadBufferSize,
		Budget: cfg.Budget,
	}, logs, s.newShard)
	for _, outbox := range []*coordinator.Outbox[int64, *markerWrite]{&s.commitMarkers, &s.abortMarkers} {
		*outbox = coordinator.Outbox[int64, *markerWrite]{
			Env: e, Key: func(w *markerWrite) int64 { return w.marker.ProducerId }, Send: s.sendMarkers, MayPipeline: cluster.MayPipeline,
		}
	}
	s.enlistments = coordinator.Outbox[string, *enlistCall]{
		Env: e, Key: func(c *enlistCall) string { return c.TransactionalID }, Send: s.sendEnlistments, MayPipeline: cluster.MayPipeline,
	}
	return s
}

// OnElection makes this node the coordinator of a partition of __transaction_state that it now leads.
func (s *Service) OnElection(partition, leaderEpoch int32) { s.runtime.Load(partition, leaderEpoch) }

// OnResignation unloads a partition that another node leads in leaderEpoch; -1 if the replica is gone.
func (s *Service) OnResignation(partition, leaderEpoch int32) {
	s.runtime.Unload(partition, leaderEpoch)
}

// Close unloads everything and calls done.
func (s *Service) Close(done func()) { s.runtime.Close(done) }

func (s *Service) partitionOf(id string) int32 {
	return coordinator.PartitionFor(id, max(s.cluster.PartitionCount(StateTopic), 1))
}

// run runs a transition on the shard of a transactional id. done gets the state after it, once that
// is committed and, if need be, durable. from is nil for a transition that cannot add state.
func (s *Service) run(name, id string, from budget.Requester, step transition, done func(transaction, error)) {
	if id == "" {
		done(unused, kerr.InvalidRequest)
		return
	}
	op := &operation{id: id, from: from, step: step, done: done, newID: -1}
	s.runtime.Do(s.partitionOf(id), name, func(sh *shard) { sh.run(op) }, op.fail)
}
