package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
)

// maxVoterLagMillis is five times the default controller.quorum.fetch.timeout.ms.
const maxVoterLagMillis = 10_000

// checkCluster fails if the cluster cannot be reached. A part that cannot be read is a blocker.
func (c *checker) checkCluster(ctx context.Context) error {
	cluster, err := c.client.DescribeCluster(ctx, admin.WithoutFenced)
	if err != nil {
		return err
	}
	if c.storedClusterID != "" && c.storedClusterID != cluster.ClusterID {
		return fmt.Errorf("its id is %s, but the node's directories belong to cluster %s", cluster.ClusterID, c.storedClusterID)
	}
	for _, b := range cluster.Brokers {
		if c.read(fmt.Sprint("the version of broker ", b.NodeID), c.checkVersion(ctx, b.NodeID)) {
			c.brokers = append(c.brokers, b.NodeID)
		}
	}
	if c.cfg == nil {
		c.add(warn, "the remaining checks need a valid configuration")
		return nil
	}
	c.read("the quorum", c.checkQuorum(ctx))
	c.read("the node's settings", c.checkRunningSettings(ctx))
	c.read("the topics", c.checkTopics(ctx))
	return nil
}

func (c *checker) read(what string, err error) (ok bool) {
	if e, isResponse := errors.AsType[admin.Error](err); isResponse {
		c.add(block, "cannot read %s: %s", what, kerr.Name(e.Code))
	} else if err != nil {
		c.add(block, "cannot read %s: %v", what, err)
	}
	return err == nil
}

func (c *checker) checkVersion(ctx context.Context, broker int32) error {
	resp, err := c.client.AskNode(ctx, broker, "describeFeatures", admin.NewAPIVersionsRequest())
	if err != nil {
		return err
	}
	versions := resp.(*kmsg.ApiVersionsResponse)
	if versions.ErrorCode == 0 {
		c.judgeFeatures(broker, versions)
	}
	return admin.AnswerError(versions.ErrorCode, nil)
}

// judgeFeatures takes a broker's release from the highest metadata.version that it supports.
func (r *report) judgeFeatures(broker int32, v *kmsg.ApiVersionsResponse) {
	var newest metadata.Version
	for _, f := range v.SupportedFeatures {
		if f.Name == metadata.FeatureMetadata {
			newest = metadata.Version(f.MaxVersion)
		}
	}
	switch {
	case len(v.FinalizedFeatures) == 0:
		r.add(block, "broker %d is not in KRaft mode: migrate from ZooKeeper with Kafka 3.9 first", broker)
	case newest < metadata.V3_9_IV0:
		r.add(block, "broker %d is older than Kafka 3.9: upgrade it first", broker)
	case newest < metadata.V4_0_IV0:
		r.add(change, "the cluster has Kafka 3.9 brokers; like Kafka 4, Ottla rejects the API versions of clients older than Kafka 2.1 (KIP-896)")
	case newest > metadata.LatestVersion:
		r.add(warn, "broker %d is newer than Kafka %s, whose APIs and settings Ottla has", broker, command.KafkaVersion)
	}
	for _, f := range v.FinalizedFeatures {
		switch known, level := metadata.LookupFeature(f.Name), f.MaxVersionLevel; {
		case level == 0:
		case known == nil:
			r.add(block, "the cluster has enabled the feature %s, which Ottla does not have", f.Name)
		case level < known.Min || level > known.Max:
			r.add(block, "%s is at level %d, and Ottla supports %d to %d", f.Name, level, known.Min, known.Max)
		}
	}
}

func (c *checker) checkQuorum(ctx context.Context) error {
	resp, err := c.client.Ask(ctx, "describeMetadataQuorum", admin.NewQuorumRequest())
	if err != nil {
		return err
	}
	quorum := resp.(*kmsg.DescribeQuorumResponse)
	for _, t := range quorum.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return admin.AnswerError(p.ErrorCode, nil)
			}
			c.judgeQuorum(c.cfg.NodeID, c.cfg.HasRole(config.RoleController), p)
			c.checkRetiredControllers(p)
		}
	}
	return admin.AnswerError(quorum.ErrorCode, nil)
}

// checkRetiredControllers names the registrations that no running controller will renew.
func (c *checker) checkRetiredControllers(q kmsg.DescribeQuorumResponseTopicPartition) {
	if c.stored == nil {
		return
	}
	var now int64
	for _, v := range q.CurrentVoters {
		now = max(now, v.LastCaughtUpTimestamp)
	}
	running := slices.DeleteFunc(slices.Clone(q.Observers), func(s replicaState) bool { return now-s.LastFetchTimestamp > maxVoterLagMillis })
	for _, id := range slices.Sorted(maps.Keys(c.stored.Controllers)) {
		if !slices.ContainsFunc(slices.Concat(q.CurrentVoters, running), func(s replicaState) bool { return s.ReplicaID == id }) {
			c.add(warn, "controller %d is still registered but not in the quorum, and blocks upgrades to feature levels that its release lacks; "+
				"see %smigration.md#retired-controllers", id, command.ManualURL)
		}
	}
}

type replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// judgeQuorum reports what happens to the quorum while a node is down.
func (r *report) judgeQuorum(node int32, controller bool, q kmsg.DescribeQuorumResponseTopicPartition) {
	isNode := func(s replicaState) bool { return s.ReplicaID == node }
	voter := slices.ContainsFunc(q.CurrentVoters, isNode)
	switch {
	case voter && !controller:
		r.add(block, "node %d is a voter, but process.roles lacks controller", node)
	case controller && !voter && !slices.ContainsFunc(q.Observers, isNode):
		r.add(block, "node %d is not a controller of this cluster", node)
	case voter && len(q.CurrentVoters) < 3:
		r.add(warn, "the quorum has fewer than three voters, so it has no leader while node %d is down", node)
	case q.LeaderID == node:
		r.add(warn, "node %d is the active controller: replace it last to save an election", node)
	}
	var now int64 // the leader is always caught up, by its own clock
	for _, v := range q.CurrentVoters {
		now = max(now, v.LastCaughtUpTimestamp)
	}
	for _, v := range q.CurrentVoters {
		if now-v.LastCaughtUpTimestamp > maxVoterLagMillis {
			r.add(block, "voter %d is not caught up with the quorum's leader", v.ReplicaID)
		}
	}
}
