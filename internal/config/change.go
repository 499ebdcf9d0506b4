package config

import (
	"errors"
	"fmt"
	"slices"
)

// resizable are the thread counts that may change while the node runs, but not by much at once.
var resizable = []string{
	"background.threads", "num.io.threads", "num.recovery.threads.per.data.dir", "num.replica.fetchers", "log.cleaner.threads",
}

// CheckChange says what is wrong with effective settings that are to follow on these while the node runs (KIP-226).
func (n *Node) CheckChange(next *Node) error {
	for _, key := range resizable {
		now, then := n.Long(key), next.Long(key)
		low, high := max(1, now/2), 2*now
		if then != now && (then < low || then > high) {
			return fmt.Errorf("%s cannot change from %d to %d at run time; at most halve or double it in one step, and keep it above 0",
				key, now, then)
		}
	}
	if problems := slices.Concat(next.checkCleaner(), next.checkCordoned()); len(problems) > 0 {
		// The value is not that of the file, whose line the problem names.
		return errors.Unwrap(problems[0])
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
