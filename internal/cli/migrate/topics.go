package migrate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// topicsPerRequest keeps a DescribeConfigs response near a megabyte.
const topicsPerRequest = 500

// topicFindings groups the names of topics or partitions by what was found.
type topicFindings struct {
	offline, underReplicated, onlyReplica, atMinISR, tiered []string

	ignored map[config.Ignored][]string
}

func (c *checker) checkTopics(ctx context.Context) error {
	stored := c.storedTopics(ctx)
	topics, err := c.client.Topics(ctx)
	if err != nil {
		return err
	}
	partitions := map[string][]kmsg.MetadataResponseTopicPartition{}
	for _, t := range topics {
		if t.Topic != nil {
			partitions[*t.Topic] = t.Partitions
			delete(stored, *t.Topic)
		}
	}
	c.addList(block, "topics that this user may not describe", slices.Collect(maps.Keys(stored)))
	found := topicFindings{ignored: map[config.Ignored][]string{}}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(partitions)), topicsPerRequest) {
		resources, err := c.describe(ctx, kmsg.ConfigResourceTypeTopic, names...)
		if err != nil {
			return err
		}
		for _, r := range resources {
			found.addSettings(r)
			found.addPartitions(c.cfg.NodeID, r, partitions[r.ResourceName])
		}
	}
	c.reportTopics(found)
	c.checkClientState(partitions)
	return nil
}

// storedTopics lists the topics in the brokers' log directories. Unlike Metadata, DescribeLogDirs
// does not silently leave out those that the user may not see.
func (c *checker) storedTopics(ctx context.Context) map[string]bool {
	topics := map[string]bool{}
	for _, id := range c.brokers {
		dirs, err := c.client.LogDirs(ctx, []int32{id}).Get(id)
		c.read("the log directories", err)
		for _, d := range dirs {
			if d.ErrorCode != 0 {
				c.add(warn, "the log directory %s of broker %d is offline", d.Dir, id)
			}
			for _, t := range d.Topics {
				topics[t.Topic] = true
			}
		}
	}
	return topics
}

func (f *topicFindings) addSettings(r resource) {
	own, _ := layer(r, kmsg.ConfigSourceDynamicTopicConfig)
	for _, i := range config.IgnoredIn(config.ScopeTopic, own) {
		f.ignored[i] = append(f.ignored[i], r.ResourceName)
	}
	if admin.ValueOf(r.Configs, "remote.storage.enable") == "true" {
		f.tiered = append(f.tiered, r.ResourceName)
	}
}

func (f *topicFindings) addPartitions(node int32, r resource, partitions []kmsg.MetadataResponseTopicPartition) {
	minISR, _ := strconv.Atoi(admin.ValueOf(r.Configs, "min.insync.replicas"))
	for _, p := range partitions {
		switch name := (layout.TopicPartition{Topic: r.ResourceName, Partition: p.Partition}).String(); {
		case p.Leader < 0:
			f.offline = append(f.offline, name)
		case len(p.ISR) < len(p.Replicas):
			f.underReplicated = append(f.underReplicated, name)
		case !slices.Contains(p.Replicas, node):
		case len(p.Replicas) == 1:
			f.onlyReplica = append(f.onlyReplica, r.ResourceName)
		case len(p.Replicas) <= minISR:
			f.atMinISR = append(f.atMinISR, r.ResourceName)
		}
	}
}

func (c *checker) reportTopics(f topicFindings) {
	down := fmt.Sprintf("while node %d is down", c.cfg.NodeID)
	c.addList(block, "partitions without a leader", f.offline)
	c.addList(block, "partitions that are under-replicated or being reassigned", f.underReplicated)
	c.addList(warn, "topics with a single replica, unavailable "+down, f.onlyReplica)
	c.addList(warn, "topics that fall below min.insync.replicas "+down, f.atMinISR)
	if c.cfg.HasRole(config.RoleBroker) && !c.cfg.Bool("remote.log.storage.system.enable") {
		c.addList(block, "tiered topics, which stay offline without remote.log.storage.system.enable", f.tiered)
	}
	for _, i := range slices.SortedFunc(maps.Keys(f.ignored), config.Ignored.Compare) {
		c.addList(change, describeIgnored(i)+"; topics", f.ignored[i])
	}
}
