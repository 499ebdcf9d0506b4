package consumer

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/limits/pattern"
	"github.com/ottla-io/ottla/internal/protocol"
)

// resolution is the topics that a regular expression matched.
type resolution = protocol.ConsumerGroupRegularExpressionValue

var regexRefreshInterval = membership.Setting{Broker: "group.consumer.regex.refresh.interval.ms"}

// instructionsPerWork is the size of an expression that costs one unit of work for each topic.
const instructionsPerWork = 16

// matches is the sorted topics that each expression matched, before authorization.
type matches struct {
	version int64 // the TopicsVersion before the topics were listed
	topics  map[string][]string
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
// those whose topics changed. Unless it reports complete, a later heartbeat has to refresh.
func (g *Group) resolveRegexes(s subscriptions, refresh bool, client membership.Client) (records []coordinator.Record, complete bool) {
	exprs := slices.DeleteFunc(slices.Sorted(maps.Keys(s.regexes)), func(expr string) bool { return !refresh && s.resolved[expr] != nil })
	if len(exprs) == 0 {
		return nil, true
	}
	found := g.findMatches(exprs)
	if found == nil {
		return nil, false
	}
	complete = found.version == g.Cluster.TopicsVersion()
	for _, expr := range exprs {
		topics, tried := found.topics[expr]
		if complete = complete && tried; topics == nil {
			continue
		}
		r := &resolution{Version: found.version, Timestamp: g.Shard.Now().UnixMilli()}
		r.Topics = slices.DeleteFunc(topics, func(name string) bool { return !client.MayDescribe(name) })
		if old := s.resolved[expr]; old == nil || !slices.Equal(old.Topics, r.Topics) {
			s.resolved[expr], records = r, append(records, coordinator.NewRecord(g.regexKey(expr), r))
		}
	}
	return records, complete
}

// findMatches matches at once if that is cheap. Otherwise it starts a job, and returns nil until
// that has a result.
func (g *Group) findMatches(exprs []string) (found *matches) {
	if found, g.matched = g.matched, nil; found != nil || g.matching {
		return found
	}
	if g.cheapToMatch(exprs) {
		return g.match(exprs)
	}
	var result *matches
	g.matching = true
	g.Offload("match regular expressions", func() { result = g.match(exprs) }, func() { g.matching, g.matched = false, result })
	return nil
}

func (g *Group) cheapToMatch(exprs []string) bool {
	work, perTopic := 0, 0
	for _, expr := range exprs {
		size, _ := pattern.Size(expr) // match reports the error
		perTopic += 1 + max(size, len(expr))/instructionsPerWork
	}
	for range g.Cluster.TopicNames() {
		if work += perTopic; work > membership.InlineWork {
			return false
		}
	}
	return true
}

// match may run on any goroutine. The topics of an expression that does not compile are nil.
func (g *Group) match(exprs []string) *matches {
	found := &matches{version: g.Cluster.TopicsVersion(), topics: make(map[string][]string)}
	for _, expr := range exprs {
		accepts, err := coordinator.CompilePattern(expr)
		if err != nil { // Kafka accepted it
			g.Shard.Logger().Warn("Cannot refresh the topics of a regular expression", "group", g.ID, "error", err)
			found.topics[expr] = nil
			continue
		}
		topics := []string{}
		for name := range g.Cluster.TopicNames() {
			if accepts(name) {
				topics = append(topics, name)
			}
		}
		slices.Sort(topics)
		found.topics[expr] = topics
	}
	return found
}
