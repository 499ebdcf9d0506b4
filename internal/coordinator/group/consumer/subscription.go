package consumer

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/duration"
)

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
	if expr := coordinator.StringOrEmpty(meta.SubscribedTopicRegex); expr != "" {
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
	switch r := s.resolved[coordinator.StringOrEmpty(meta.SubscribedTopicRegex)]; {
	case r == nil:
		return meta.SubscribedTopicNames
	case len(meta.SubscribedTopicNames) == 0:
		return r.Topics
	default:
		return membership.SortedNames(slices.Concat(meta.SubscribedTopicNames, r.Topics))
	}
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

func contains(sorted []string, name string) bool {
	_, ok := slices.BinarySearch(sorted, name)
	return ok
}

// subscribe stores a member's metadata, and starts a new group epoch if that or the cluster's topics
// changed what the assignor would see. old is nil for a new member.
func (g *Group) subscribe(old *member, id string, meta *metadata, client membership.Client) (resubscribed bool, err error) {
	records, changed := g.MemberUpdate(old, id, meta)
	version, now := g.Cluster.TopicsVersion(), g.Shard.Env().Monotonic()
	refresh := version != g.topicsVersion || now >= g.refreshAt
	if !changed && (!refresh || g.matching) {
		return false, g.Apply(records...)
	}
	before, next := &metadata{}, g.clone()
	if old != nil {
		before = &old.Meta
	}
	next.count(before, -1)
	next.count(meta, 1)
	resolved, complete := g.resolveRegexes(next, refresh, client)
	records = slices.Concat(records, g.dropUnusedRegexes(next), resolved)
	resubscribed = !slices.Equal(before.SubscribedTopicNames, meta.SubscribedTopicNames) ||
		coordinator.StringOrEmpty(before.SubscribedTopicRegex) != coordinator.StringOrEmpty(meta.SubscribedTopicRegex)
	if hash := next.hash(g.Cluster); resubscribed || len(resolved) > 0 || hash != g.Hash || next.assignor(g.Cluster) != g.assignor(g.Cluster) {
		records = append(records, g.epochRecord(g.Epoch+1, hash))
	}
	if err = g.Apply(records...); !complete {
		g.refreshAt = 0
	} else if err == nil && refresh {
		g.topicsVersion, g.refreshAt = version, now+duration.Millis(g.Number(regexRefreshInterval))
	}
	return resubscribed, err
}
