package config

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// resizable are the thread counts that may change while the node runs, but not by much at once.
var resizable = []string{
	"background.threads", "num.io.threads", "num.recovery.threads.per.data.dir", "num.replica.fetchers", "log.cleaner.threads",
	"remote.log.manager.copier.thread.pool.size", "remote.log.manager.expiration.thread.pool.size",
	"remote.log.manager.follower.thread.pool.size", "remote.log.reader.threads",
}

// CheckChange says why a running broker refuses next, in which one layer has changed (KIP-226). The
// rules are Kafka's, also for keys that Ottla ignores, because Kafka may read the stored values
// later. A value that is stored already blocks neither other changes nor its own deletion.
func (l Layers) CheckChange(next Layers, level Level) error {
	now, then := l.Effective(), next.Effective()
	var written []string
	for _, key := range slices.Sorted(maps.Keys(next.Stored(level))) {
		value, _ := next.Value(level, key) // the caller has checked each value by itself
		if old, ok := l.At(level, key); ok && old == value {
			continue
		}
		written = append(written, key)
		if l.Node.FixesProviders && strings.HasPrefix(key, providersKey) {
			return fmt.Errorf("%s would let clients read the files of a development cluster's machine; declare the provider with --override", key)
		}
		if !l.Node.Bool(dynamicProvidersKey) && strings.HasPrefix(key, providersKey) {
			return fmt.Errorf("%s would let clients read the node's files, which %s=false forbids; declare the provider in the node's file", key, dynamicProvidersKey)
		}
		if err := checkClassNames(key, value); err != nil {
			return err
		}
		if err := l.Node.checkApplies(key, value); err != nil {
			return err
		}
		if err := l.Node.Harm(key, value); err != nil && next.decides(level, key) {
			return err
		}
	}
	for _, p := range now.largeSteps(then) {
		if slices.Contains(written, p.key) {
			return p.err
		}
	}
	known := now.retentionConflicts()
	if len(written) > 0 || len(known) == 0 { // the deletion of one bad value may reveal the next
		for _, p := range then.retentionConflicts() {
			if slices.Contains(written, p.key) || !slices.ContainsFunc(known, func(k *problem) bool { return k.key == p.key }) {
				return p.err
			}
		}
	}
	if problems := slices.Concat(then.checkCleaner(), then.checkCordoned()); len(problems) > 0 {
		// The value is not that of the file, whose line the problem names.
		return errors.Unwrap(problems[0])
	}
	return now.newContradiction(then, written)
}

// newContradiction says why the settings of next do not fit together. Stored limits by address that are wrong
// already block only new connection limits, which would be skipped with them.
func (n *Node) newContradiction(next *Node, written []string) error {
	var known []error
	if !slices.ContainsFunc(written, func(key string) bool { return strings.Contains(key, "max.connection") }) {
		known = n.checkConnectionLimits()
	}
	for _, err := range next.contradictions() {
		if !slices.ContainsFunc(known, func(k error) bool { return k.Error() == err.Error() }) {
			return withoutPlace(err)
		}
	}
	return nil
}

// decides reports whether a stored key would be in force on this broker. Kafka checks only those.
func (l Layers) decides(level Level, key string) bool {
	if _, overridden := l.At(BrokerLevel, key); overridden && level == ClusterLevel {
		return false
	}
	name := BrokerDef(key).Name
	if !slices.Contains(listenerLimits, name) {
		return key == name
	}
	return slices.ContainsFunc(l.Listening().servedListeners(), func(listener string) bool {
		own := ListenerKey(listener, name)
		return key == own || (key == name && !l.Given(own))
	})
}

// servedListeners names the listeners of a broker, or those of a node that is only a controller.
func (n *Node) servedListeners() (names []string) {
	for _, l := range n.Listeners {
		if !n.HasRole(RoleBroker) || !n.IsControllerListener(l.Name) {
			names = append(names, l.Name)
		}
	}
	return names
}

// largeSteps finds the thread counts that next more than halves or doubles.
func (n *Node) largeSteps(next *Node) (problems []*problem) {
	check := func(key string, now, then int64) {
		isKnown := slices.ContainsFunc(problems, func(p *problem) bool { return p.key == key })
		if !isKnown && then != now && (then < max(1, now/2) || then > 2*now) {
			problems = append(problems, &problem{key: key, err: fmt.Errorf(
				"%s cannot change from %d to %d at run time; at most halve or double it in one step, and keep it above 0", key, now, then)})
		}
	}
	for _, key := range resizable {
		check(key, n.Long(key), next.Long(key))
	}
	for _, listener := range n.servedListeners() {
		const name = "num.network.threads"
		key := ListenerKey(listener, name)
		if _, hasOwn := next.Lookup(key); !hasOwn {
			key = name
		}
		check(key, n.ListenerView(listener).Long(name), next.ListenerView(listener).Long(name))
	}
	return problems
}

// retentionConflicts finds the defaults of tiered storage that do not fit the default retention.
// Kafka checks them even if tiered storage is off.
func (n *Node) retentionConflicts() (problems []*problem) {
	const unlimited, sameAsTotal = -1, -2
	for _, unit := range []string{"ms", "bytes"} {
		totalKey := "log.retention." + unit
		localKey, lagKey := "log.local.retention."+unit, "log.remote.copy.lag."+unit
		total := Topic{Layers: Layers{Node: n}}.Long("retention." + unit)
		local, lag := n.Long(localKey), n.Long(lagKey)
		if total > unlimited && (local == unlimited || local > total) {
			problems = append(problems, &problem{key: localKey, err: fmt.Errorf(
				"%s=%d would keep local segments longer than %s allows; use 0 to %d, or -2", localKey, local, totalKey, total)})
		}
		if local == sameAsTotal {
			local = total
		}
		if local >= 0 && lag > local {
			problems = append(problems, &problem{key: lagKey, err: fmt.Errorf(
				"%s=%d would delay uploads beyond the local retention; use at most %d", lagKey, lag, local)})
		}
	}
	return problems
}

// Classes returns the Java classes that Kafka loads for a node setting.
func Classes(key, value string) []string {
	if key == "metric.reporters" {
		return splitList(value)
	}
	if d := BrokerDef(key); d != nil && d.Type == TypeClass {
		return []string{value}
	}
	return nil
}

var className = regexp.MustCompile(`^[\pL_$][\pL\pN_$.]*$`)

func checkClassNames(key, value string) error {
	for _, class := range Classes(key, value) {
		if !className.MatchString(class) {
			return &ValueError{key, class, "use the name of a Java class, or delete the setting"}
		}
	}
	return nil
}

// CheckListenerChange says why the listeners of a running node cannot become those of next. The
// node registered its advertised and controller listeners when it started, so those stay.
func (n *Node) CheckListenerChange(next *Node) error {
	for _, l := range n.Listeners {
		switch other := next.listener(l.Name); {
		case other != nil && other.Protocol != l.Protocol:
			return fmt.Errorf("listener %s cannot change its security protocol at run time; add a new listener instead", l.Name)
		case other == nil && n.IsControllerListener(l.Name):
			return fmt.Errorf("controller listener %s cannot be removed at run time", l.Name)
		}
	}
	for _, l := range n.AdvertisedListeners {
		if !slices.Contains(next.AdvertisedListeners, l) {
			return fmt.Errorf("advertised listener %s cannot be changed or removed at run time", l.Name)
		}
	}
	return nil
}
