package topicpolicy

import (
	"fmt"
	"regexp"
	"strconv"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
)

// Policy is the parsed form of config.TopicPolicyKeys. It never changes, so goroutines may share it.
type Policy struct {
	texts texts

	protected, exempt, names   *regexp.Regexp // nil if off
	minReplicas, maxPartitions int            // 0 if off
	ranges                     []config.Range
}

// texts has the stored values, in the order of config.TopicPolicyKeys.
type texts [len(config.TopicPolicyKeys)]string

// New returns the policy of a cluster with the given cluster-wide settings. An invalid value, which
// Kafka or an earlier release may have stored, counts as not set. Each node reports it.
func New(settings map[string]string) *Policy {
	valid := func(key string) string {
		if config.CheckTopicPolicy(config.ClusterLevel, key, settings[key]) != nil {
			return ""
		}
		return config.Lookup(config.ScopeNode, key).Canonical(settings[key])
	}
	p := &Policy{
		protected: compile(valid(config.ProtectedTopicsKey)),
		exempt:    compile(valid(config.ExemptTopicsKey)),
		names:     compile(valid(config.TopicNamesKey)),
	}
	// Only an empty text fails here, and leaves the rule off.
	p.minReplicas, _ = strconv.Atoi(valid(config.MinReplicasKey))
	p.maxPartitions, _ = strconv.Atoi(valid(config.MaxPartitionsKey))
	p.ranges, _ = config.ParseRanges(valid(config.ConfigRangesKey))
	return p
}

// Cache keeps the latest policy, so that a request compiles no pattern. Any goroutine may use it.
type Cache struct{ latest atomic.Pointer[Policy] }

// Get returns the policy of the cluster-wide settings that stored looks up.
func (c *Cache) Get(stored func(key string) string) *Policy {
	var current texts
	for i, key := range config.TopicPolicyKeys {
		current[i] = stored(key)
	}
	if p := c.latest.Load(); p != nil && p.texts == current {
		return p
	}
	p := New(Settings(stored))
	p.texts = current
	c.latest.Store(p)
	return p
}

// Settings returns those of config.TopicPolicyKeys for which stored has a value.
func Settings(stored func(key string) string) map[string]string {
	settings := map[string]string{}
	for _, key := range config.TopicPolicyKeys {
		if value := stored(key); value != "" {
			settings[key] = value
		}
	}
	return settings
}

func compile(expression string) *regexp.Regexp {
	re, err := regexp.Compile(expression)
	if expression == "" || err != nil {
		return nil
	}
	re.Longest()
	return re
}

// matches reports whether a pattern matches a whole name. It adds no anchors to the pattern's text,
// because an open \Q would quote them.
func matches(re *regexp.Regexp, name string) bool {
	if re == nil {
		return false
	}
	span := re.FindStringIndex(name)
	return span != nil && span[0] == 0 && span[1] == len(name)
}

func refuse(topic, format string, args ...any) error {
	return operation.Rejectf(kerr.PolicyViolation, "topic %s: %s", topic, fmt.Sprintf(format, args...))
}

// shorten returns the start of a long pattern, so that a response for many topics stays small.
func shorten(re *regexp.Regexp) string {
	const maxRunes = 100
	if runes := []rune(re.String()); len(runes) > maxRunes {
		return string(runes[:maxRunes]) + "…"
	}
	return re.String()
}
