package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Rejection is a setting that Kafka would not take when it starts on a node's file and directories.
// One stored value of this kind can make it drop all others, such as a longer retention.
type Rejection struct {
	Key    string
	Cause  error
	Remedy string
	// IsApplied is set if Ottla runs with the value.
	IsApplied bool
}

// KafkaRejects lists the settings to correct before Kafka replaces this node. It cannot know which
// Java classes Kafka has.
func (l Layers) KafkaRejects() (all []Rejection) {
	for _, p := range l.Node.dropped {
		if !isTopicPolicyKey(p.key) {
			all = append(all, Rejection{Key: p.key, Cause: p, Remedy: "correct the file"})
		}
	}
	if value, ok := l.Node.Lookup(flushInterval); ok {
		if err := l.Node.Harm(flushInterval, value); err != nil {
			all = append(all, Rejection{flushInterval, err, "correct the file", true})
		}
	}
	for _, level := range []Level{ClusterLevel, BrokerLevel} {
		for _, key := range slices.Sorted(maps.Keys(l.Stored(level))) {
			value, err := l.Parse(level, key)
			var harm error // of a value that stays in force
			if err == nil {
				harm = l.Node.Harm(key, value)
				err = cmp.Or(harm, checkClassNames(key, value))
			}
			if err != nil && !strings.HasPrefix(key, "ottla.") {
				all = append(all, Rejection{Key: key, Cause: err, Remedy: "run " + l.DeleteCommand(level, key), IsApplied: harm != nil})
			}
		}
	}
	if len(l.Cluster)+len(l.Broker) == 0 {
		return all
	}
	effective := l.Effective()
	for _, p := range l.stepsAtStart(effective) {
		all = append(all, Rejection{p.key, p.err, "Kafka starts from the file's value, so set it there, or " + l.removal(p.key), true})
	}
	for _, p := range effective.retentionConflicts() {
		all = append(all, Rejection{p.key, p.err, "change it, or " + l.removal(p.key), true})
	}
	for _, err := range effective.contradictions() {
		if p, ok := errors.AsType[*problem](err); ok {
			all = append(all, Rejection{Key: p.key, Cause: p.err, Remedy: "or " + l.removal(p.key)})
		}
	}
	return all
}

// StaleIn returns the keys that have been corrected since the settings of a metadata snapshot, or have
// moved too far from them. Kafka starts with the snapshot's values, and can fail to get from there to these.
func (l Layers) StaleIn(snapshot Layers) (keys []string) {
	remaining := l.KafkaRejects()
	for _, old := range snapshot.KafkaRejects() {
		if !errors.Is(old.Cause, ErrUnresolved) && !slices.ContainsFunc(remaining, func(r Rejection) bool { return r.Key == old.Key }) {
			keys = append(keys, old.Key)
		}
	}
	for _, p := range snapshot.Effective().largeSteps(l.Effective()) {
		keys = append(keys, p.key)
	}
	return keys
}

// stepsAtStart finds the thread counts that Kafka cannot reach. It applies the two layers one after
// the other, in either order.
func (l Layers) stepsAtStart(effective *Node) []*problem {
	if direct := l.Node.largeSteps(effective); len(direct) > 0 {
		return direct
	}
	defaults := Layers{Node: l.Node, Cluster: l.Cluster}.Effective()
	if len(l.Node.largeSteps(defaults)) > 0 { // Kafka stays at the file's values, and then takes both layers
		return nil
	}
	return defaults.largeSteps(effective)
}

// removal says how to remove the value of a key that is in force.
func (l Layers) removal(key string) string {
	for _, level := range []Level{BrokerLevel, ClusterLevel} {
		if _, ok := l.At(level, key); ok {
			return "run " + l.DeleteCommand(level, key)
		}
	}
	return fmt.Sprintf("correct %s in the file", key)
}
