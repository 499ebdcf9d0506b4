package streams

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

type (
	topology      = protocol.StreamsGroupTopologyValue
	subtopology   = protocol.StreamsGroupTopologyValueSubtopology
	internalTopic = protocol.StreamsGroupTopologyValueTopicInfo
	copartition   = protocol.StreamsGroupTopologyValueCopartitionGroup
	topicConfig   = protocol.StreamsGroupTopologyValueTopicConfig
)

const (
	// maxInputPartitions bounds the tasks of a topology, whose subtopologies can all name one large topic.
	maxInputPartitions = 100_000
	// maxSizingRounds bounds the passes over a topology. Each sizes at least one more link of a chain of repartition topics.
	maxSizingRounds = 100
)

// topologyOf converts the topology of a request.
func topologyOf(t *protocol.StreamsGroupHeartbeatRequestTopology) *topology {
	topic := func(i protocol.StreamsGroupHeartbeatRequestTopicInfo) internalTopic {
		return internalTopic{
			Name: i.Name, Partitions: i.Partitions, ReplicationFactor: i.ReplicationFactor,
			TopicConfigs: coordinator.ListField(i.TopicConfigs, func(c protocol.StreamsGroupHeartbeatRequestKeyValue) topicConfig {
				return topicConfig{Key: c.Key, Value: c.Value}
			}),
		}
	}
	return &topology{Epoch: t.Epoch, Subtopologies: coordinator.ListField(t.Subtopologies, func(s protocol.StreamsGroupHeartbeatRequestSubtopology) subtopology {
		return subtopology{
			SubtopologyId: s.SubtopologyId, SourceTopics: s.SourceTopics, SourceTopicRegex: s.SourceTopicRegex,
			RepartitionSinkTopics:   s.RepartitionSinkTopics,
			RepartitionSourceTopics: coordinator.ListField(s.RepartitionSourceTopics, topic),
			StateChangelogTopics:    coordinator.ListField(s.StateChangelogTopics, topic),
			CopartitionGroups: coordinator.ListField(s.CopartitionGroups, func(c protocol.StreamsGroupHeartbeatRequestCopartitionGroup) copartition {
				return copartition{SourceTopics: c.SourceTopics, SourceTopicRegex: c.SourceTopicRegex, RepartitionSourceTopics: c.RepartitionSourceTopics}
			}),
		}
	})}
}

func sortedSubtopologies(t *topology) []subtopology {
	return slices.SortedFunc(slices.Values(t.Subtopologies), func(a, b subtopology) int { return strings.Compare(a.SubtopologyId, b.SubtopologyId) })
}

// sameTopology ignores the order of the subtopologies, and the order in which joins name their inputs.
func sameTopology(a, b *topology) bool {
	encode := func(t *topology) []byte {
		subtopologies := sortedSubtopologies(t)
		for i, s := range subtopologies {
			subtopologies[i].CopartitionGroups = sortedCopartitions(s.CopartitionGroups)
		}
		return coordinator.EncodeValue(&topology{Epoch: t.Epoch, Subtopologies: subtopologies}, 0)
	}
	return bytes.Equal(encode(a), encode(b))
}

func sortedCopartitions(groups []copartition) []copartition {
	sorted := func(indexes []int16) []int16 { return slices.Sorted(slices.Values(indexes)) }
	groups = coordinator.ListField(groups, func(c copartition) copartition {
		return copartition{SourceTopics: sorted(c.SourceTopics), SourceTopicRegex: sorted(c.SourceTopicRegex), RepartitionSourceTopics: sorted(c.RepartitionSourceTopics)}
	})
	slices.SortFunc(groups, func(a, b copartition) int {
		return cmp.Or(slices.Compare(a.SourceTopics, b.SourceTopics), slices.Compare(a.RepartitionSourceTopics, b.RepartitionSourceTopics))
	})
	return groups
}

func names(topics []internalTopic) []string {
	return coordinator.ListField(topics, func(t internalTopic) string { return t.Name })
}

// inputs are the topics that a subtopology's tasks read.
func inputs(s subtopology) []string {
	return slices.Concat(s.SourceTopics, names(s.RepartitionSourceTopics))
}

// requiredTopics are all topics that a topology names, sorted.
func requiredTopics(t *topology) (all []string) {
	for _, s := range t.Subtopologies {
		all = append(all, slices.Concat(inputs(s), s.RepartitionSinkTopics, names(s.StateChangelogTopics))...)
	}
	return membership.SortedNames(all)
}

func invalidTopology(problem, name string) error {
	return coordinator.Errorf(kerr.StreamsInvalidTopology, "%s: %s.", problem, name)
}

// validateTopology makes the checks that do not depend on the cluster's topics.
func validateTopology(t *topology, isUserTopic func(string) bool) error {
	if t.Epoch < 0 {
		return invalidTopology("The topology epoch is negative", strconv.Itoa(int(t.Epoch)))
	}
	for _, name := range requiredTopics(t) {
		if !isUserTopic(name) {
			return invalidTopology("A topic has an invalid name or is internal to Kafka", name)
		}
	}
	seen := make(map[string]bool)
	for _, s := range t.Subtopologies {
		switch {
		case slices.ContainsFunc(s.StateChangelogTopics, func(c internalTopic) bool { return c.Partitions != 0 }):
			return invalidTopology("A changelog topic has a partition count in subtopology", s.SubtopologyId)
		case len(s.SourceTopicRegex) > 0:
			return coordinator.InvalidRequest("Source topics cannot be given as regular expressions.")
		case len(inputs(s)) == 0:
			return invalidTopology("A subtopology has no source topics", s.SubtopologyId)
		case seen[s.SubtopologyId]:
			return invalidTopology("A subtopology id is repeated", s.SubtopologyId)
		}
		seen[s.SubtopologyId] = true
	}
	return nil
}

// layout is a topology as it fits the cluster's topics.
type layout struct {
	version    int64 // the TopicsVersion that it was made for
	hash       int64
	partitions map[string]int32 // that each topic has or needs
	tasks      map[string]int32 // by subtopology id
	problem    *status          // nil: tasks can be assigned
	missing    []protocol.CreateTopicsRequestCreatableTopic
}

// newLayout decides the partition counts of the internal topics. Errors: STREAMS_INVALID_TOPOLOGY.
func newLayout(t *topology, c membership.Cluster) (*layout, error) {
	l := &layout{version: c.TopicsVersion(), partitions: map[string]int32{}, tasks: map[string]int32{}}
	l.hash = membership.TopicsHash(c, slices.Values(requiredTopics(t)))
	if l.findSources(t, c); l.problem != nil {
		return l, nil
	}
	if err := l.sizeRepartitionTopics(t); err != nil {
		return nil, err
	}
	for _, s := range t.Subtopologies {
		for _, group := range s.CopartitionGroups {
			if err := l.copartition(s, group); err != nil {
				return nil, err
			}
		}
	}
	for _, s := range t.Subtopologies {
		l.tasks[s.SubtopologyId] = l.widest(inputs(s))
		for _, changelog := range s.StateChangelogTopics {
			l.partitions[changelog.Name] = l.tasks[s.SubtopologyId]
		}
	}
	if n := l.countInputPartitions(t); n > maxInputPartitions {
		return nil, coordinator.Errorf(kerr.StreamsInvalidTopology, "The subtopologies read %d partitions in all, and the limit is %d.", n, maxInputPartitions)
	}
	l.findInternalTopics(t, c)
	return l, nil
}

func (l *layout) countInputPartitions(t *topology) (n int64) {
	for _, s := range t.Subtopologies {
		for _, name := range inputs(s) {
			n += int64(l.partitions[name])
		}
	}
	return n
}

// report keeps the first problem.
func (l *layout) report(code int8, detail string) {
	l.problem = cmp.Or(l.problem, &status{StatusCode: code, StatusDetail: coordinator.Shorten(detail)})
}

func (l *layout) widest(topics []string) (n int32) {
	for _, name := range topics {
		n = max(n, l.partitions[name])
	}
	return n
}

func (l *layout) findSources(t *topology, c membership.Cluster) {
	var missing []string
	for _, s := range t.Subtopologies {
		for _, name := range s.SourceTopics {
			topic, ok := c.TopicByName(name)
			if l.partitions[name] = topic.Partitions; !ok {
				missing = append(missing, name)
			}
		}
		for _, r := range s.RepartitionSourceTopics {
			l.partitions[r.Name] = r.Partitions
		}
	}
	if len(missing) > 0 {
		l.report(missingSourceTopics, "Missing source topics: "+strings.Join(membership.SortedNames(missing), ", ")+".")
	}
}

// sizeRepartitionTopics makes each repartition topic without a fixed count as wide as the inputs of
// the subtopology that writes it.
func (l *layout) sizeRepartitionTopics(t *topology) error {
	ordered := sortedSubtopologies(t)
	for round, progress := 0, true; progress; round++ {
		if round > maxSizingRounds {
			return coordinator.Errorf(kerr.StreamsInvalidTopology, "A chain of repartition topics is longer than %d.", maxSizingRounds)
		}
		progress = false
		for _, s := range ordered {
			n := l.widest(inputs(s))
			for _, sink := range s.RepartitionSinkTopics {
				if l.partitions[sink] == 0 && n > 0 {
					l.partitions[sink], progress = n, true
				}
			}
		}
	}
	for _, s := range ordered {
		for _, name := range inputs(s) {
			if l.partitions[name] <= 0 {
				return invalidTopology("No source topic determines the partition count of repartition topic", name)
			}
		}
	}
	return nil
}

// copartition gives topics that are joined the same partition count, where it is free to choose.
func (l *layout) copartition(s subtopology, group copartition) error {
	outside := func(n int) func(int16) bool { return func(i int16) bool { return i < 0 || int(i) >= n } }
	if slices.ContainsFunc(group.SourceTopics, outside(len(s.SourceTopics))) ||
		slices.ContainsFunc(group.RepartitionSourceTopics, outside(len(s.RepartitionSourceTopics))) {
		return invalidTopology("A copartition group has an index out of range in subtopology", s.SubtopologyId)
	}
	fixed, flexible := coordinator.ListField(group.SourceTopics, func(i int16) string { return s.SourceTopics[i] }), []string(nil)
	for _, i := range group.RepartitionSourceTopics {
		if r := s.RepartitionSourceTopics[i]; r.Partitions == 0 {
			flexible = append(flexible, r.Name)
		} else {
			fixed = append(fixed, r.Name)
		}
	}
	n := cmp.Or(l.widest(fixed), l.widest(flexible))
	if slices.ContainsFunc(fixed, func(name string) bool { return l.partitions[name] != n }) {
		l.report(incorrectlyPartitioned, "These topics need equal partition counts: "+strings.Join(fixed, ", ")+".")
	}
	for _, name := range flexible {
		l.partitions[name] = n
	}
	return nil
}

func (l *layout) findInternalTopics(t *topology, c membership.Cluster) {
	missing := make(map[string]internalTopic)
	for _, s := range t.Subtopologies {
		for _, info := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			if topic, ok := c.TopicByName(info.Name); !ok {
				missing[info.Name] = info
			} else if want := l.partitions[info.Name]; topic.Partitions != want {
				l.report(incorrectlyPartitioned, fmt.Sprintf("Internal topic %s has %d partitions and needs %d.", info.Name, topic.Partitions, want))
			}
		}
	}
	if l.problem != nil || len(missing) == 0 {
		return
	}
	sorted := slices.Sorted(maps.Keys(missing))
	l.report(missingInternalTopics, "Missing internal topics: "+strings.Join(sorted, ", ")+".")
	for _, name := range sorted {
		l.missing = append(l.missing, protocol.CreateTopicsRequestCreatableTopic{
			Name: name, NumPartitions: l.partitions[name], ReplicationFactor: cmp.Or(missing[name].ReplicationFactor, -1),
			Configs: coordinator.ListField(missing[name].TopicConfigs, func(c topicConfig) protocol.CreateTopicsRequestCreatableTopicConfig {
				return protocol.CreateTopicsRequestCreatableTopicConfig{Name: c.Key, Value: &c.Value}
			}),
		})
	}
}

// checkTasks refuses tasks that the topology does not have with INVALID_REQUEST.
func (l *layout) checkTasks(owned *assignment) error {
	if l.problem != nil || owned == nil {
		return nil
	}
	for _, task := range *owned {
		if task.Partition < 0 || task.Partition >= l.tasks[task.Key] {
			return coordinator.InvalidRequest(fmt.Sprintf("The topology has no task %s_%d.", task.Key, task.Partition))
		}
	}
	return nil
}
