package config

import (
	"errors"
	"fmt"
	"slices"
)

// resizable are numbers of threads that may change while the node runs, but not by much at once.
var resizable = []string{"background.threads", "num.io.threads", "num.recovery.threads.per.data.dir", "num.replica.fetchers"}

// CheckChange says what is wrong with effective settings that are to follow on these while the node runs (KIP-226).
func (n *Node) CheckChange(next *Node) error {
	for _, key := range resizable {
		now, then := n.Long(key), next.Long(key)
		problem := ""
		switch {
		case then == now:
			continue
		case then < 1:
			problem = "value should be at least 1"
		case then < now/2:
			problem = fmt.Sprintf("value should be at least half the current value %d", now)
		case then > 2*now:
			problem = fmt.Sprintf("value should not be greater than double the current value %d", now)
		default:
			continue
		}
		return fmt.Errorf("Dynamic thread count update validation failed for %s=%d, %s", key, then, problem) //nolint:staticcheck // Kafka's words
	}
	switch now, then := n.Long("log.cleaner.threads"), next.Long("log.cleaner.threads"); {
	case then == now: // 0, too, if the file says so
	case then < 1:
		return fmt.Errorf("Log cleaner threads should be at least 1") //nolint:staticcheck // Kafka's words
	case then < now/2:
		return fmt.Errorf("Log cleaner threads cannot be reduced to less than half the current value %d", now) //nolint:staticcheck // Kafka's words
	case then > 2*now:
		return fmt.Errorf("Log cleaner threads cannot be increased to more than double the current value %d", now) //nolint:staticcheck // Kafka's words
	}
	if problems := slices.Concat(next.checkCleaner(), next.checkCordoned()); len(problems) > 0 {
		// The value is not that of the file, whose line the problem names.
		return fmt.Errorf("requirement failed: %w", errors.Unwrap(problems[0]))
	}
	return nil
}

// CheckListenerChange says why the listeners of a running node cannot become those of next. The
// node registered its advertised and controller listeners when it started, so those stay.
func (n *Node) CheckListenerChange(next *Node) error {
	for _, l := range n.Listeners {
		switch other := next.listener(l.Name); {
		case other != nil && other.Protocol != l.Protocol:
			return fmt.Errorf("Security protocol cannot be updated for existing listener %s", l.Name)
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
