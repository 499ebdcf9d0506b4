package consumer

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/duration"
)

// subscriptions sums up what the members ask for.
type subscriptions struct {
	topics, regexes, assignors membership.Counts
	resolved                   map[string]*resolution
}

// draft returns a copy on which a heartbeat works out its change. The draft's topics start empty, and so
// hold only the differences.
func (s subscriptions) draft() subscriptions {
	return subscriptions{membership.Counts{}, maps.Clone(s.regexes), maps.Clone(s.assignors), maps.Clone(s.resolved)}
}

func (s subscriptions) count(meta *metadata, n int) {
	s.topics.Add(n, meta.SubscribedTopicNames...)
	if expr := coordinator.StringOrEmpty(meta.SubscribedTopicRegex); expr != "" {
		s.regexes.Add(n, expr)
	}
	if meta.ServerAssignor != nil {
		s.assignors.Add(n, *meta.ServerAssignor)
	}
}

// hashOf returns the TopicsHash of a draft, as of a TopicsVersion. While neither the cluster's topics nor
// the resolutions have changed, it looks only at the topics that the group gains or loses.
func (g *Group) hashOf(draft subscriptions, version int64) int64 {
	if !g.isHashed || g.hashedAt != version || !maps.Equal(draft.resolved, g.resolved) {
		return g.fullHashOf(draft)
	}
	var gained, lost []string
	for name, difference := range draft.topics {
		switch before := g.topics[name]; {
		case before > 0 && before+difference > 0, g.isMatched(name):
		case before == 0:
			gained = append(gained, name)
		default:
			lost = append(lost, name)
		}
	}
	return g.Hash + membership.TopicsHash(g.Cluster, slices.Values(gained)) - membership.TopicsHash(g.Cluster, slices.Values(lost))
}

func (g *Group) fullHashOf(draft subscriptions) int64 {
	all := maps.Clone(g.topics)
	for name, difference := range draft.topics {
		all.Add(difference, name)
	}
	for _, r := range draft.resolved {
		all.Add(1, r.Topics...)
	}
	return membership.TopicsHash(g.Cluster, maps.Keys(all))
}

// isMatched reports whether any regular expression has matched a topic.
func (s subscriptions) isMatched(topic string) bool {
	for _, r := range s.resolved {
		if contains(r.Topics, topic) {
			return true
		}
	}
	return false
}

// matchedBy returns the sorted topics of a member's regular expression. Members with the same one share the slice.
func (s subscriptions) matchedBy(meta *metadata) []string {
	if r := s.resolved[coordinator.StringOrEmpty(meta.SubscribedTopicRegex)]; r != nil {
		return r.Topics
	}
	return nil
}

// assignor is the one that most members name; the first configured one breaks a tie.
func (s subscriptions) assignor(c membership.Cluster) string {
	return slices.MaxFunc(configuredAssignors(c), func(a, b string) int { return s.assignors[a] - s.assignors[b] })
}

func configuredAssignors(c membership.Cluster) []string {
	const key = "group.consumer.assignors"
	names := coordinator.ListField(membership.List(c, "", membership.Setting{Broker: key}), func(item string) string { return config.AssignorName(key, item) })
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

// Subscriptions returns the topics that the members subscribe to, by name or by a pattern that is resolved.
func (g *Group) Subscriptions() []string {
	topics := slices.Collect(maps.Keys(g.topics))
	for expr := range g.regexes {
		if r := g.resolved[expr]; r != nil {
			topics = append(topics, r.Topics...)
		}
	}
	return topics
}

func contains(sorted []string, name string) bool {
	_, ok := slices.BinarySearch(sorted, name)
	return ok
}

func (g *Group) isRefreshDue(topicsVersion int64) bool {
	return topicsVersion != g.topicsVersion || g.Shard.Env().Monotonic() >= g.refreshAt
}

// subscribe stores a member's metadata, and starts a new group epoch if that or the cluster's topics
// changed what the assignor would see. old is nil for a new member.
func (g *Group) subscribe(old *member, id string, meta *metadata, client membership.Client) (resubscribed bool, err error) {
	records, changed := g.MemberUpdate(old, id, meta)
	version, now := g.Cluster.TopicsVersion(), g.Shard.Env().Monotonic()
	refresh := g.isRefreshDue(version)
	if !changed && (!refresh || g.matching) {
		return false, g.Apply(records...)
	}
	before, next := &metadata{}, g.draft()
	if old != nil {
		before = &old.Meta
	}
	next.count(before, -1)
	next.count(meta, 1)
	resolved, complete := g.resolveRegexes(next, refresh, client)
	records = slices.Concat(records, g.dropUnusedRegexes(next), resolved)
	resubscribed = !slices.Equal(before.SubscribedTopicNames, meta.SubscribedTopicNames) ||
		coordinator.StringOrEmpty(before.SubscribedTopicRegex) != coordinator.StringOrEmpty(meta.SubscribedTopicRegex)
	if refresh && complete {
		g.isHashed = false
	}
	hash := g.hashOf(next, version)
	if resubscribed || len(resolved) > 0 || hash != g.Hash || next.assignor(g.Cluster) != g.assignor(g.Cluster) {
		records = append(records, g.epochRecord(g.Epoch+1, hash))
	}
	err = g.Apply(records...)
	g.isHashed, g.hashedAt = err == nil, version
	if !complete {
		g.refreshAt = 0
	} else if err == nil && refresh {
		g.topicsVersion, g.refreshAt = version, now+duration.Millis(g.Number(regexRefreshInterval))
	}
	return resubscribed, err
}
