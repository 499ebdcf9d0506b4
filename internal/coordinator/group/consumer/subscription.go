package consumer

import (
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/protocol"
)

// resolution is the topics that a regular expression matched.
type resolution = protocol.ConsumerGroupRegularExpressionValue

var regexRefreshInterval = membership.Setting{Broker: "group.consumer.regex.refresh.interval.ms"}

// subscriptions sums up what the members ask for. A heartbeat works out its change on a clone.
type subscriptions struct {
	topics, regexes, assignors membership.Counts
	resolved                   map[string]*resolution
}

func (s subscriptions) clone() subscriptions {
	return subscriptions{maps.Clone(s.topics), maps.Clone(s.regexes), maps.Clone(s.assignors), maps.Clone(s.resolved)}
}

func (s subscriptions) count(meta *metadata, n int) {
	s.topics.Add(n, meta.SubscribedTopicNames...)
	if expr := membership.Text(meta.SubscribedTopicRegex); expr != "" {
		s.regexes.Add(n, expr)
	}
	if meta.ServerAssignor != nil {
		s.assignors.Add(n, *meta.ServerAssignor)
	}
}

func (s subscriptions) hash(c membership.Cluster) int64 {
	all := maps.Clone(s.topics)
	for _, r := range s.resolved {
		all.Add(1, r.Topics...)
	}
	return membership.TopicsHash(c, maps.Keys(all))
}

// topicsOf is the topics that a member reads, sorted.
func (s subscriptions) topicsOf(meta *metadata) []string {
	if r := s.resolved[membership.Text(meta.SubscribedTopicRegex)]; r != nil {
		return membership.SortedNames(slices.Concat(meta.SubscribedTopicNames, r.Topics))
	}
	return meta.SubscribedTopicNames
}

// assignor is the one that most members name; the first configured one breaks a tie.
func (s subscriptions) assignor(c membership.Cluster) string {
	return slices.MaxFunc(configuredAssignors(c), func(a, b string) int { return s.assignors[a] - s.assignors[b] })
}

func configuredAssignors(c membership.Cluster) []string {
	const key = "group.consumer.assignors"
	names := membership.Map(membership.List(c, "", membership.Setting{Broker: key}), func(item string) string { return config.AssignorName(key, item) })
	if names = slices.DeleteFunc(names, func(name string) bool { return name == "" }); len(names) == 0 {
		return []string{"uniform"}
	}
	return names
}

// SubscribedTo reports whether a member reads the topic, or may once its expression is resolved.
func (g *Group) SubscribedTo(topic string) bool {
	for expr := range g.regexes {
		if r := g.resolved[expr]; r == nil || contains(r.Topics, topic) {
			return true
		}
	}
	return g.topics[topic] > 0
}

func contains(sorted []string, name string) bool {
	_, ok := slices.BinarySearch(sorted, name)
	return ok
}

// dropUnusedRegexes removes the resolutions that no member needs from s, and returns their tombstones.
func (g *Group) dropUnusedRegexes(s subscriptions) (tombstones []coordinator.Record) {
	for _, expr := range slices.Sorted(maps.Keys(s.resolved)) {
		if s.regexes[expr] == 0 {
			delete(s.resolved, expr)
			tombstones = append(tombstones, coordinator.Tombstone(g.regexKey(expr)))
		}
	}
	return tombstones
}

// resolveRegexes resolves the new expressions of s, or all with refresh, and returns records for
// those whose topics changed.
func (g *Group) resolveRegexes(s subscriptions, refresh bool, client membership.Client) (records []coordinator.Record) {
	for _, expr := range slices.Sorted(maps.Keys(s.regexes)) {
		old := s.resolved[expr]
		if old != nil && !refresh {
			continue
		}
		matches, err := coordinator.CompilePattern(expr)
		if err != nil { // Kafka accepted it
			g.Shard.Logger().Warn("Cannot refresh the topics of a regular expression", "group", g.ID, "error", err)
			continue
		}
		r := &resolution{Version: g.Cluster.TopicsVersion(), Timestamp: g.Shard.Now().UnixMilli()}
		for name := range g.Cluster.TopicNames() {
			if matches(name) && client.MayDescribe(name) {
				r.Topics = append(r.Topics, name)
			}
		}
		if slices.Sort(r.Topics); old == nil || !slices.Equal(old.Topics, r.Topics) {
			s.resolved[expr], records = r, append(records, coordinator.NewRecord(g.regexKey(expr), r))
		}
	}
	return records
}

// subscribe stores a member's metadata, and starts a new group epoch if that or the cluster's topics
// changed what the assignor would see. old is nil for a new member.
func (g *Group) subscribe(old *member, id string, meta *metadata, client membership.Client) (resubscribed bool, err error) {
	records, changed := g.MemberUpdate(old, id, meta)
	version, now := g.Cluster.TopicsVersion(), g.Shard.Env().Monotonic()
	refresh := version != g.topicsVersion || now >= g.refreshAt
	if !changed && !refresh {
		return false, g.Apply(records...)
	}
	before, next := &metadata{}, g.clone()
	if old != nil {
		before = &old.Meta
	}
	next.count(before, -1)
	next.count(meta, 1)
	resolved := g.resolveRegexes(next, refresh, client)
	records = slices.Concat(records, g.dropUnusedRegexes(next), resolved)
	resubscribed = !slices.Equal(before.SubscribedTopicNames, meta.SubscribedTopicNames) ||
		membership.Text(before.SubscribedTopicRegex) != membership.Text(meta.SubscribedTopicRegex)
	if hash := next.hash(g.Cluster); resubscribed || len(resolved) > 0 || hash != g.Hash || next.assignor(g.Cluster) != g.assignor(g.Cluster) {
		records = append(records, g.epochRecord(g.Epoch+1, hash))
	}
	if err = g.Apply(records...); err == nil && refresh {
		g.topicsVersion, g.refreshAt = version, now+time.Duration(g.Number(regexRefreshInterval))*time.Millisecond
	}
	return resubscribed, err
}
