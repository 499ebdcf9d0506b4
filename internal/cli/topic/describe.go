package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/java"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// topicDescription is a topic as --describe shows it.
type topicDescription struct {
	name       string
	id         uuid.UUID
	partitions []partitionDescription
	configs    topicConfigs // those that differ from the defaults, and min.insync.replicas
	hasMoves   bool         // whether the running reassignments are known
	err        error        // why the partitions or the settings are unknown
}

type partitionDescription struct {
	index, leader     int32
	replicas, isr     []int32
	elr, lastKnownELR []int32
	noELR             bool // the cluster does not know eligible leader replicas
	reassigning       bool
	move              admin.Reassignment // if it is reassigning
	unavailable       bool               // the leader is no live broker
}

// replicationFactor leaves out replicas that a running reassignment adds.
func (p *partitionDescription) replicationFactor() int {
	for _, id := range p.replicas {
		if slices.Contains(p.move.AddingReplicas, id) || slices.Contains(p.move.RemovingReplicas, id) {
			return len(p.move.Replicas) - len(p.move.AddingReplicas)
		}
	}
	return len(p.replicas)
}

func (t *topics) describe(ctx context.Context) error {
	var names []string
	var err error
	if id := t.flag("topic-id"); id != "" {
		if names, err = t.nameOfID(ctx, id); err != nil {
			return err
		}
	}
	if names == nil {
		if names, err = t.existing(ctx); err != nil {
			return err
		}
	}
	if len(names) == 0 {
		return nil
	}
	descriptions, err := t.descriptions(ctx, names)
	if err != nil {
		return err
	}
	results := admin.Results[string, admin.Done]{}
	for i := range descriptions {
		d := &descriptions[i]
		results.Set(d.name, admin.Done{}, d.err)
		t.print(d)
	}
	return results.Err("topic")
}

// descriptions collects all that --describe shows, in the order of names.
func (t *topics) descriptions(ctx context.Context, names []string) ([]topicDescription, error) {
	limit := int32(admin.PartitionsPerRequest)
	live, err := t.BrokerIDs(ctx)
	if err == nil && t.flag("partition-size-limit-per-response") != "" {
		limit, err = command.Int32(t.cmd, "partition-size-limit-per-response")
	}
	if err != nil {
		return nil, err
	}
	described := admin.Each(ctx, admin.ToAny[string](t.Client, admin.ResourcesPerRequest), names, func(_ admin.Node, names []string, out descriptionResults) error {
		return t.describeTopics(ctx, names, limit, out)
	})
	configs := t.DescribeConfigs(ctx, admin.ConfigQuery{Type: kmsg.ConfigResourceTypeTopic, Keep: shownConfigs}, names)
	moving, hasMoves := t.reassignments(ctx)
	var all []topicDescription
	for _, name := range names {
		d, err := described.Get(name)
		d.name, d.configs = name, configs[name].Value
		d.hasMoves = hasMoves
		d.err = cmp.Or(err, configs[name].Err)
		slices.SortFunc(d.partitions, func(a, b partitionDescription) int { return cmp.Compare(a.index, b.index) })
		for i := range d.partitions {
			p := &d.partitions[i]
			p.unavailable = !slices.Contains(live, p.leader)
			p.move, p.reassigning = moving[storage.TopicPartition{Topic: name, Partition: p.index}]
		}
		all = append(all, d)
	}
	return all, nil
}

// print leaves out the topic's own line if its settings are unknown.
func (t *topics) print(d *topicDescription) {
	report := len(command.GivenOf(t.cmd, topicReports...)) > 0
	overrides := command.Given(t.cmd, "topics-with-overrides")
	showsTopic := d.err == nil && !report && (!overrides || d.configs.own())
	var shown []*partitionDescription
	for i := range d.partitions {
		if p := &d.partitions[i]; !overrides && (!report || t.inTrouble(p, d.configs)) {
			shown = append(shown, p)
		}
	}
	if t.JSON != nil {
		if showsTopic || shown != nil || d.err != nil {
			t.JSON.Add(d.json(shown))
		}
		return
	}
	if showsTopic {
		t.printTopic(d, d.configs)
	}
	for _, p := range shown {
		t.printPartition(d.name, p)
	}
}

// inTrouble says whether one of the reports asked for shows the partition.
func (t *topics) inTrouble(p *partitionDescription, c topicConfigs) bool {
	minISR, err := strconv.Atoi(admin.ValueOf(c, "min.insync.replicas"))
	minISR = min(minISR, len(p.replicas)) // a leader needs no more replicas than the partition has
	return (command.Given(t.cmd, "under-replicated-partitions") && p.replicationFactor() > len(p.isr)) ||
		(command.Given(t.cmd, "under-min-isr-partitions") && (p.leader < 0 || len(p.isr) < minISR)) ||
		(command.Given(t.cmd, "at-min-isr-partitions") && err == nil && len(p.isr) == minISR) ||
		(command.Given(t.cmd, "unavailable-partitions") && p.unavailable)
}

func (t *topics) printTopic(d *topicDescription, c topicConfigs) {
	out := "Topic: " + d.name
	if d.id != uuid.Zero {
		out += "\tTopicId: " + d.id.String()
	}
	factor := 0
	if len(d.partitions) > 0 {
		factor = d.partitions[0].replicationFactor()
	}
	fmt.Fprintf(t.Out, "%s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n", out, len(d.partitions), factor, c)
}

func (t *topics) printPartition(topic string, p *partitionDescription) {
	leader := "none"
	if p.leader >= 0 {
		leader = strconv.Itoa(int(p.leader))
	}
	fmt.Fprintf(t.Out, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s", topic, p.index, leader,
		admin.JoinIDs(p.replicas), admin.JoinIDs(p.isr))
	if p.reassigning {
		fmt.Fprintf(t.Out, "\tAdding Replicas: %s\tRemoving Replicas: %s", admin.JoinIDs(p.move.AddingReplicas), admin.JoinIDs(p.move.RemovingReplicas))
	}
	elr, last := admin.JoinIDs(p.elr), admin.JoinIDs(p.lastKnownELR)
	if p.noELR {
		elr, last = "N/A", "N/A"
	}
	fmt.Fprintf(t.Out, "\tElr: %s\tLastKnownElr: %s\n", elr, last)
}

// nameOfID finds the topic with an id; nil, without an error, for the zero id, which means that --topic counts.
func (t *topics) nameOfID(ctx context.Context, text string) ([]string, error) {
	id, err := parseTopicID(text)
	if err != nil || id == uuid.Zero {
		return nil, err
	}
	all, err := t.Topics(ctx)
	if err != nil {
		return nil, err
	}
	for _, topic := range all {
		if topic.TopicID == id && topic.Topic != nil && !(topic.IsInternal && command.Given(t.cmd, "exclude-internal")) {
			return []string{*topic.Topic}, nil
		}
	}
	if !command.Given(t.cmd, "if-exists") {
		return nil, fmt.Errorf("topic id %s does not exist", id)
	}
	return []string{}, nil
}

type descriptionResults = admin.Results[string, topicDescription]

// describeTopics asks for partitions by DescribeTopicPartitions, a page at a time, or by Metadata where the
// cluster is older than that.
func (t *topics) describeTopics(ctx context.Context, names []string, limit int32, out descriptionResults) error {
	req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: limit}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	for {
		page, err := req.RequestWith(ctx, t)
		if errors.Is(err, kerr.UnsupportedVersion) {
			t.describeByMetadata(ctx, names, out)
			return nil
		}
		if err != nil {
			delete(out, req.Topics[0].Topic) // it may lack partitions
			return err
		}
		for _, at := range page.Topics {
			d := out[*at.Topic].Value
			d.id = at.TopicID
			for _, ap := range at.Partitions {
				d.partitions = append(d.partitions, partitionDescription{
					index: ap.Partition, leader: ap.LeaderID, replicas: ap.Replicas, isr: ap.ISR,
					elr: ap.EligibleLeaderReplicas, lastKnownELR: ap.LastKnownELR,
				})
			}
			out.Set(*at.Topic, d, admin.AnswerError(at.ErrorCode, nil))
		}
		if page.NextCursor == nil {
			return nil
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: page.NextCursor.Topic, Partition: page.NextCursor.Partition}
		req.Topics = slices.DeleteFunc(req.Topics, func(rt kmsg.DescribeTopicPartitionsRequestTopic) bool {
			return rt.Topic < req.Cursor.Topic
		})
	}
}

func (t *topics) describeByMetadata(ctx context.Context, names []string, out descriptionResults) {
	for name, at := range t.DescribeTopics(ctx, names) {
		d := topicDescription{id: at.Value.TopicID}
		for _, ap := range at.Value.Partitions {
			d.partitions = append(d.partitions, partitionDescription{
				index: ap.Partition, leader: ap.Leader, replicas: ap.Replicas, isr: ap.ISR, noELR: true,
			})
		}
		out.Set(name, d, at.Err)
	}
}

// topicConfigs are the settings of a topic, in the order in which Kafka's tool lists them.
type topicConfigs []kmsg.DescribeConfigsResponseResourceConfig

// own says whether a setting comes from anywhere but the defaults.
func (c topicConfigs) own() bool {
	return slices.ContainsFunc(c, func(e kmsg.DescribeConfigsResponseResourceConfig) bool {
		return e.Source != kmsg.ConfigSourceDefaultConfig
	})
}

func (c topicConfigs) String() string {
	var set []string
	for _, e := range c {
		if e.Source != kmsg.ConfigSourceDefaultConfig {
			set = append(set, e.Name+"="+java.OrNull(e.Value))
		}
	}
	return strings.Join(set, ",")
}

func shownConfigs(all []admin.Config) []admin.Config {
	java.Order(all, func(c admin.Config) string { return c.Name })
	return slices.DeleteFunc(all, func(c admin.Config) bool {
		return c.Source == kmsg.ConfigSourceDefaultConfig && c.Name != "min.insync.replicas"
	})
}

// reassignments returns the partitions that are on the move. Only this part of a description needs the
// controller, so it gets a short wait. A cluster or a user that cannot list them has none.
func (t *topics) reassignments(ctx context.Context) (_ map[storage.TopicPartition]admin.Reassignment, isKnown bool) {
	ctx, cancel := t.Within(ctx, t.ShortWait())
	defer cancel()
	moving, err := t.Reassignments(ctx)
	if !errors.Is(err, kerr.UnsupportedVersion) && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.LeaveOut("running reassignments are not shown, and leaders and ISRs may be outdated", err)
	}
	return moving, err == nil
}

// parseTopicID reads a topic id.
func parseTopicID(text string) (uuid.UUID, error) {
	id, err := uuid.Parse(text)
	if err != nil {
		return uuid.Zero, fmt.Errorf("--topic-id %.40q is invalid; use the 22 characters that --describe prints as TopicId", text)
	}
	return id, nil
}
