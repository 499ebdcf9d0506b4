package safestop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/storage"
)

// checker gathers the evidence about one node.
type checker struct {
	client  *admin.Client
	node    int32
	ignores func(topic string) bool
}

// broker is the connection to a broker that is not fenced, for one check.
type broker struct {
	id      int32
	address string
	client  *admin.Client
	// logs has the logs in its online directories, and says for each whether that has space for writes.
	logs        map[storage.TopicPartition]bool
	fullDirs    []string
	clientState *budget.Usage // nil unless the broker reports it
	err         error         // why it has not listed them
}

// Request sends one request, without retries: a broker that needs one is in doubt.
func (b *broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.client.Send(ctx, b.address, req)
}

// responseError turns an error code into an error. A missing ACL is final.
func responseError(action string, code int16) error {
	switch code {
	case kerr.None:
		return nil
	case kerr.ClusterAuthorizationFailed.Code:
		return finalError{fmt.Errorf("%s: %s; this user needs Describe on the cluster", action, kerr.Name(code))}
	case kerr.TopicAuthorizationFailed.Code:
		return finalError{fmt.Errorf("%s: %s; this user needs Describe and DescribeConfigs on the topic", action, kerr.Name(code))}
	}
	return fmt.Errorf("%s: %s", action, kerr.Name(code))
}

// check observes the cluster once, and judges the node.
func (c *checker) check(ctx context.Context) (verdict, error) {
	first, err := c.describeQuorum(ctx)
	if err != nil {
		return verdict{}, err
	}
	registered, err := c.client.DescribeCluster(ctx, admin.FencedIfKnown)
	if err != nil {
		return verdict{}, fmt.Errorf("list the brokers: %w", err)
	}
	var brokers []*broker
	isBroker := false
	for _, r := range registered.Brokers {
		isBroker = isBroker || r.NodeID == c.node
		if r.IsFenced {
			continue
		}
		brokers = append(brokers, &broker{id: r.NodeID, address: admin.AddressOf(r), client: c.client})
	}
	o := &observation{silent: map[int32]error{}, fullDirs: map[int32][]string{}, clientState: map[int32]budget.Usage{}}
	if brokers, err = listLogs(ctx, brokers, o.silent); err != nil {
		return verdict{}, err
	}
	for _, b := range brokers {
		if len(b.fullDirs) > 0 {
			o.fullDirs[b.id] = b.fullDirs
		}
		if b.clientState != nil {
			o.clientState[b.id] = *b.clientState
		}
	}

	samples, source, err := c.watchQuorum(ctx, first, brokers)
	if err != nil {
		return verdict{}, err
	}
	o.voters = compareVoters(samples)
	o.voterAddresses = samples[len(samples)-1].addresses
	if o.partitions, err = c.describePartitions(ctx, source, brokers, isBroker); err != nil {
		return verdict{}, err
	}
	var own []*partition
	for i := range o.partitions {
		if slices.Contains(o.partitions[i].replicas, c.node) {
			own = append(own, &o.partitions[i])
		}
	}
	if _, inQuorum := metadataOffsets(samples[len(samples)-1])[c.node]; !inQuorum && !isBroker && len(own) == 0 {
		return verdict{}, finalError{errors.New("the cluster has no broker, voter or running controller with this id")}
	}
	if len(own) > 0 {
		if err := errors.Join(addMinISRs(ctx, source, brokers, own), c.addReassignments(ctx, own)); err != nil {
			return verdict{}, err
		}
	}
	if i := slices.IndexFunc(brokers, func(b *broker) bool { return b.id == c.node }); i >= 0 {
		if err := brokers[i].markBacklogs(ctx, own); err != nil {
			return verdict{}, err
		}
	}
	return judge(o, c.node, c.ignores), nil
}

// listLogs asks all brokers at once for their logs, and returns the brokers that respond. It adds
// the others to silent.
func listLogs(ctx context.Context, brokers []*broker, silent map[int32]error) (responsive []*broker, err error) {
	var wg sync.WaitGroup
	for _, b := range brokers {
		wg.Go(func() { b.err = b.listLogs(ctx) })
	}
	wg.Wait()
	for _, b := range brokers {
		switch {
		case isFinal(b.err):
			return nil, b.err
		case b.err != nil:
			silent[b.id] = b.err
		default:
			responsive = append(responsive, b)
		}
	}
	if len(responsive) == 0 {
		return nil, errors.Join(append([]error{errors.New("no broker lists its logs")}, slices.Collect(maps.Values(silent))...)...)
	}
	return responsive, nil
}

func (b *broker) listLogs(ctx context.Context) error {
	answer, err := b.client.At(b.address, 2*b.client.ShortWait()).Request(ctx, kmsg.NewPtrDescribeLogDirsRequest())
	if err != nil {
		return err
	}
	resp := answer.(*kmsg.DescribeLogDirsResponse)
	b.logs = map[storage.TopicPartition]bool{}
	for _, dir := range resp.Dirs {
		dir.UnknownTags.Each(func(tag uint32, data []byte) {
			if tag == budget.UsageTag {
				b.clientState = new(budget.Usage)
				*b.clientState, err = budget.DecodeUsage(data)
			}
		})
		full := isFull(&dir)
		if full {
			b.fullDirs = append(b.fullDirs, dir.Dir)
		}
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture {
					b.logs[storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = !full
				}
			}
		}
	}
	return errors.Join(err, responseError("describe the log directories", resp.ErrorCode))
}

// minUsableBytes is the free space below which a directory counts as full even if its broker does not
// say so, as a Kafka broker does not.
const minUsableBytes = 1 << 20

// fullDirTag is the tagged field with which an Ottla broker marks a full directory (protocol/full_dir_tag.go).
const fullDirTag = 20322

func isFull(dir *kmsg.DescribeLogDirsResponseDir) bool {
	full := dir.ErrorCode == kerr.None && dir.TotalBytes > 0 && dir.UsableBytes >= 0 && dir.UsableBytes < minUsableBytes
	dir.UnknownTags.Each(func(tag uint32, _ []byte) { full = full || tag == fullDirTag })
	return full
}

// describePartitions returns all partitions that this user may see, sorted. It fails if the node
// has others.
func (c *checker) describePartitions(ctx context.Context, source *broker, brokers []*broker, isBroker bool) ([]partition, error) {
	topics, err := source.metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	logs := map[int32]map[storage.TopicPartition]bool{}
	for _, b := range brokers {
		logs[b.id] = b.logs
	}
	var partitions []partition
	visible := map[string]bool{}
	for _, t := range topics {
		if err := responseError("describe topic "+*t.Topic, t.ErrorCode); err != nil {
			return nil, err
		}
		visible[*t.Topic] = true
		for _, p := range t.Partitions {
			tp := storage.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
			partitions = append(partitions, partition{
				TopicPartition: tp, hasLeader: p.Leader >= 0, leader: p.Leader, replicas: p.Replicas,
				inSync: slices.DeleteFunc(p.ISR, func(id int32) bool { return !logs[id][tp] }),
			})
		}
	}
	slices.SortFunc(partitions, func(a, b partition) int { return a.Compare(b.TopicPartition) })

	// Metadata silently omits the topics that the user may not describe, but DescribeLogDirs does not.
	// A broker that is down may have a replica of any topic.
	hidden := map[string]bool{}
	for _, b := range brokers {
		for tp := range b.logs {
			if !visible[tp.Topic] && !c.ignores(tp.Topic) && (b.id == c.node || isBroker && logs[c.node] == nil) {
				hidden[tp.Topic] = true
			}
		}
	}
	if len(hidden) == 0 {
		return partitions, nil
	}
	if topics, err = source.metadata(ctx, slices.Sorted(maps.Keys(hidden))); err != nil {
		return nil, err
	}
	for _, t := range topics {
		if t.ErrorCode == kerr.None {
			return nil, fmt.Errorf("topic %s was created during the check", *t.Topic)
		}
		if t.ErrorCode != kerr.UnknownTopicOrPartition.Code { // the log of a deleted topic does not count
			return nil, responseError("describe topic "+*t.Topic, t.ErrorCode)
		}
	}
	return partitions, nil
}

// metadata describes the named topics, or all topics if names is nil. It creates none.
func (b *broker) metadata(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	answer, err := b.Request(ctx, req)
	if err != nil {
		return nil, fmt.Errorf("describe the topics on broker %d: %w", b.id, err)
	}
	return answer.(*kmsg.MetadataResponse).Topics, nil
}

// addMinISRs sets minISR. A topic without a value of its own gets the highest default of any
// broker, since each leader applies its own.
func addMinISRs(ctx context.Context, source *broker, brokers []*broker, partitions []*partition) error {
	var topics []string
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	values, inheriting, err := source.minISRs(ctx, slices.Compact(topics))
	if err != nil {
		return err
	}
	if len(inheriting) > 0 {
		highest := 0
		for _, b := range brokers {
			defaults, _, err := b.minISRs(ctx, inheriting[:1])
			if err != nil {
				return err
			}
			highest = max(highest, defaults[inheriting[0]])
		}
		for _, topic := range inheriting {
			values[topic] = highest
		}
	}
	for _, p := range partitions {
		p.minISR = values[p.Topic]
	}
	return nil
}

// minISRs returns each topic's min.insync.replicas on this broker, and the topics that inherit it.
func (b *broker) minISRs(ctx context.Context, topics []string) (values map[string]int, inheriting []string, err error) {
	const key, topicsPerRequest = "min.insync.replicas", 1000
	values = map[string]int{}
	for chunk := range slices.Chunk(topics, topicsPerRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range chunk {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{key},
			})
		}
		answer, err := b.Request(ctx, req)
		if err != nil {
			return nil, nil, fmt.Errorf("describe the topics' settings on broker %d: %w", b.id, err)
		}
		for _, r := range answer.(*kmsg.DescribeConfigsResponse).Resources {
			if err := responseError("describe the settings of topic "+r.ResourceName, r.ErrorCode); err != nil {
				return nil, nil, err
			}
			for _, entry := range r.Configs {
				if entry.Name == key && entry.Value != nil {
					values[r.ResourceName], _ = strconv.Atoi(*entry.Value)
					if entry.Source != kmsg.ConfigSourceDynamicTopicConfig {
						inheriting = append(inheriting, r.ResourceName)
					}
				}
			}
		}
	}
	for _, topic := range topics {
		if values[topic] < 1 {
			return nil, nil, fmt.Errorf("broker %d reports no %s for topic %s", b.id, key, topic)
		}
	}
	return values, inheriting, nil
}

func (c *checker) addReassignments(ctx context.Context, partitions []*partition) error {
	running, err := c.client.Reassignments(ctx)
	if err != nil {
		return fmt.Errorf("list the reassignments: %w", err)
	}
	for _, p := range partitions {
		p.adding, p.removing = running[p.TopicPartition].AddingReplicas, running[p.TopicPartition].RemovingReplicas
	}
	return nil
}
