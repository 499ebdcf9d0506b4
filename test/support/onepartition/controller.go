// Package onepartition runs the controller's own managers for a cluster with one partition. The traces and
// the explorer of replication call it. It has no quorum and no clock: a record is committed when it is
// written, and a broker is fenced when the test says so. It panics on a record that does not apply.
package onepartition

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/features"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Topic is the name of the topic.
const Topic = "orders"

var topicID = uuid.UUID{1, 1}

// Directory returns the id of a broker's log directory.
func Directory(broker int32) uuid.UUID { return uuid.UUID{7, byte(broker)} }

// Controller is the active controller.
type Controller struct {
	Records []metadata.Record // the metadata log

	features    *features.Manager
	cluster     *cluster.Manager
	configs     *configs.Manager
	replication *replication.Manager
}

// New returns a cluster of the brokers 1 to n, all in epoch 1. The first member of the ISR leads.
func New(n int32, replicas, isr []int32, minISR int) *Controller {
	c := Load([]metadata.Record{
		&metadata.FeatureLevelRecord{Name: metadata.FeatureMetadata, FeatureLevel: int16(metadata.LatestVersion)},
		&metadata.FeatureLevelRecord{Name: metadata.FeatureELR, FeatureLevel: 1},
		&metadata.TopicRecord{Name: Topic, TopicId: topicID},
	})
	for id := int32(1); id <= n; id++ {
		c.register(id, 1)
		c.Unfence(id)
	}
	c.Configure("min.insync.replicas", fmt.Sprint(minISR))
	c.Configure("unclean.leader.election.enable", "false")
	p := &metadata.PartitionRecord{TopicId: topicID, Replicas: replicas, Isr: isr, Leader: isr[0]}
	for _, id := range replicas {
		p.Directories = append(p.Directories, Directory(id))
	}
	c.replay(p)
	return c
}

// Load returns a controller that has replayed a metadata log.
func Load(records []metadata.Record) *Controller {
	logger := slog.New(slog.DiscardHandler)
	r := timeline.NewRegistry()
	c := &Controller{features: features.New(logger, r, 0, false)}
	c.cluster = cluster.New(logger, r, "", c.features)
	c.configs = configs.New(logger, r, nil, 0, c.features, nil)
	cfg := replication.Config{SliceChanges: operation.DefaultSliceChanges, Monotonic: func() time.Duration { return 0 }}
	c.replication = replication.New(logger, r, cfg, c.features, c.cluster, c.configs)
	for _, record := range records {
		c.replay(record)
	}
	return c
}

// Partition returns the partition's state.
func (c *Controller) Partition() *registration.Partition {
	p, _ := c.replication.TopicByName(Topic).Partition(0)
	return p
}

// Broker returns a broker's registration.
func (c *Controller) Broker(id int32) *cluster.Broker { return c.cluster.Broker(id) }

// MinISR returns the topic's min.insync.replicas.
func (c *Controller) MinISR() int { return c.configs.MinISR(Topic) }

// Configure changes a setting of the topic.
func (c *Controller) Configure(name, value string) {
	const topicResource = 2
	records := []metadata.Versioned{{Record: &metadata.ConfigRecord{ResourceType: topicResource, ResourceName: Topic, Name: name, Value: &value}}}
	c.write(append(records, c.configs.ClearELRRecords(records)...))
}

// Fence ends a broker's session.
func (c *Controller) Fence(id int32) {
	c.run(c.replication.RemoveFromISRs(id, new(replication.Summary)), c.cluster.Fence(id))
}

// Unfence lets a broker serve, and lead a partition that has no leader.
func (c *Controller) Unfence(id int32) {
	c.run(c.cluster.Unfence(id), c.replication.ElectForLeaderless(id, new(replication.Summary)))
}

// Restart registers a broker's next incarnation after a crash. It is fenced.
func (c *Controller) Restart(id int32) {
	c.run(c.replication.RemovePreviousIncarnation(id, false /* cleanShutdown */, new(replication.Summary)))
	c.register(id, c.Broker(id).Epoch+1)
}

// ShutDown starts a broker's controlled shutdown.
func (c *Controller) ShutDown(id int32) {
	c.run(c.cluster.EnterControlledShutdown(id), c.replication.RemoveFromISRs(id, new(replication.Summary)))
}

// RestartCleanly registers a broker's next incarnation after a clean shutdown. It is fenced.
func (c *Controller) RestartCleanly(id int32) {
	c.run(c.replication.RemovePreviousIncarnation(id, true /* cleanShutdown */, new(replication.Summary)))
	c.register(id, c.Broker(id).Epoch+1)
}

// ElectPreferred makes the first replica the leader, if it is in the ISR.
func (c *Controller) ElectPreferred() { c.run(c.replication.BalanceLeaders()...) }

// Reassign starts to move the partition.
func (c *Controller) Reassign(replicas []int32) error {
	req := protocol.NewAlterPartitionReassignmentsRequest()
	req.Topics = []protocol.AlterPartitionReassignmentsRequestReassignableTopic{
		{Name: Topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}}},
	}
	result, err := c.replication.AlterReassignments(req, "")
	if err != nil {
		return err
	}
	c.write(result.Records)
	return kerr.FromCode(result.Response.Responses[0].Partitions[0].ErrorCode)
}

// The partition's part of an AlterPartition request, a member of its ISR, and its part of the response.
type (
	Proposal = protocol.AlterPartitionRequestPartitionData
	Member   = protocol.AlterPartitionRequestBrokerState
	Decision = protocol.AlterPartitionResponsePartitionData
)

// AlterPartition handles a leader's proposal.
func (c *Controller) AlterPartition(broker int32, brokerEpoch int64, p Proposal) (Decision, error) {
	const version = 3
	result, err := c.replication.AlterPartition(&protocol.AlterPartitionRequest{
		BrokerId: broker, BrokerEpoch: brokerEpoch,
		Topics: []protocol.AlterPartitionRequestTopicData{{TopicId: topicID, Partitions: []Proposal{p}}},
	}, version)
	if err != nil {
		return Decision{}, kerr.FromCode(kerr.Code(err))
	}
	c.write(result.Records)
	decision := result.Response.Topics[0].Partitions[0]
	return decision, kerr.FromCode(decision.ErrorCode)
}

func (c *Controller) register(id int32, epoch int64) {
	c.replay(&metadata.RegisterBrokerRecord{BrokerId: id, BrokerEpoch: epoch, Fenced: true, LogDirs: []uuid.UUID{Directory(id)}})
}

// run runs an operation, which with one partition takes one slice.
func (c *Controller) run(steps ...operation.Step) {
	var records []metadata.Versioned
	for _, step := range steps {
		step(&records)
	}
	c.write(records)
}

func (c *Controller) write(records []metadata.Versioned) {
	for _, r := range records {
		c.replay(r.Record)
	}
}

func (c *Controller) replay(record metadata.Record) {
	var err error
	switch r := record.(type) {
	case *metadata.FeatureLevelRecord:
		err = c.features.Replay(r)
	case *metadata.ConfigRecord:
		c.configs.Replay(r)
	case *metadata.RegisterBrokerRecord:
		err = c.cluster.ReplayRegisterBroker(r, int64(len(c.Records)))
	case *metadata.BrokerRegistrationChangeRecord:
		err = c.cluster.ReplayRegistrationChange(r)
	case *metadata.TopicRecord:
		err = c.replication.ReplayTopic(r)
	case *metadata.PartitionRecord:
		err = c.replication.ReplayPartition(r)
	case *metadata.PartitionChangeRecord:
		err = c.replication.ReplayPartitionChange(r)
	case *metadata.ClearElrRecord:
		err = c.replication.ReplayClearELR(r)
	default:
		err = fmt.Errorf("a %T is not expected", r)
	}
	if err != nil {
		panic(err)
	}
	c.Records = append(c.Records, record)
}
