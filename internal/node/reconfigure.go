package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
)

// validateSettings says why the running node cannot switch from one set of dynamic settings to
// another. A listener that the change does not touch is no obstacle. Any goroutine.
func (n *Node) validateSettings(now, then config.Listening) error {
	applied, next := n.applied.Load(), then.Node
	if err := errors.Join(then.Skipped...); err != nil {
		return err
	}
	if err := applied.CheckListenerChange(next); err != nil {
		return err
	}
	for _, name := range then.ListenerNames() {
		if now.SameListener(then.Node, name) {
			next = next.WithListenerOf(applied, name)
		}
	}
	if err := checkListeners(next); err != nil {
		return err
	}
	return n.security.Validate(next)
}

// secure loads the security settings of each listener, and returns why those of some could not be
// loaded. These keep what they had.
func (n *Node) secure(wanted config.Listening) (failed map[string]error) {
	load := func(next *config.Node) (err error) {
		if err = checkListeners(next); err == nil {
			err = n.security.Reconfigure(next)
		}
		if err == nil {
			n.applied.Store(next)
		}
		return err
	}
	if failed = maps.Clone(wanted.Unusable); len(failed) == 0 && load(wanted.Node) == nil {
		return failed
	}
	unchanged := wanted.Node
	for _, name := range wanted.ListenerNames() {
		unchanged = unchanged.WithListenerOf(n.applied.Load(), name)
	}
	err := load(unchanged)
	for _, name := range wanted.ListenerNames() {
		if failed[name] != nil {
			continue
		}
		if err != nil {
			failed[name] = err
		} else if err := load(n.applied.Load().WithListenerOf(wanted.Node, name)); err != nil {
			failed[name] = err
		}
	}
	return failed
}

// reconfigure applies dynamic settings to the listeners, and returns those that it failed for.
//
// The file's settings are no fallback, because the stored ones may have retired a CA. So a listener
// that has not had its stored settings since the start is closed. Any other keeps its last good ones,
// but only if it serves: the first images of a starting node may be old.
func (d *dynamic) reconfigure(wanted config.Listening) (failed map[string]error) {
	n := d.n
	failed = n.secure(wanted)
	n.server.Reconfigure(n.applied.Load())
	maps.DeleteFunc(d.secured, func(name string, _ bool) bool { return !slices.Contains(wanted.ListenerNames(), name) })
	for _, name := range wanted.ListenerNames() {
		_, open := find(n.listening, name)
		starting := open && !n.server.Serving(name)
		d.secured[name] = failed[name] == nil || d.secured[name] && !starting
	}
	for _, l := range slices.Clone(n.listening) {
		if !d.secured[l.Name] {
			n.closeListener(l)
		}
	}
	for _, l := range wanted.Listeners {
		if failed[l.Name] != nil {
			continue
		}
		if err := n.ensureListener(l); err != nil {
			failed[l.Name], d.secured[l.Name] = err, false
		}
	}
	return failed
}

// essentialFailure returns an error if the node cannot reach other nodes with its stored settings.
func (d *dynamic) essentialFailure(failed map[string]error) error {
	essential := []string{d.n.cfg.ControllerListeners[0]}
	if d.caughtUp.Load() { // an older image may name a store that was replaced long ago
		essential = append(essential, d.n.cfg.InterBrokerListener)
	}
	for _, name := range essential {
		if err := failed[name]; err != nil && !d.secured[name] {
			return fmt.Errorf("the dynamic settings of listener %s, which nodes use among themselves, cannot be loaded: %w. "+
				"Restore the files that they name, or change them with ottla configs --bootstrap-controller", name, err)
		}
	}
	return nil
}

// ensureListener opens a listener unless it is open. As in Kafka, one that serves keeps its address.
func (n *Node) ensureListener(l config.Listener) error {
	log := n.env.Logger()
	old, open := find(n.listening, l.Name)
	switch {
	case open && old == l:
		return nil
	case open && old.Protocol == l.Protocol && n.server.Serving(l.Name):
		log.Warn("A listener keeps its address while it is open", "listener", l.Name, "address", old.Addr(), "configured", l.Addr())
		return nil
	case open: // the broker is starting, and the stored address replaces that of the file
		n.closeListener(old)
	}
	if err := n.openListener(l); err != nil {
		return err
	}
	log.Info("Awaiting socket connections on "+n.Address(l.Name)+".", "listener", l.Name)
	return nil
}

func (n *Node) closeListener(l config.Listener) {
	n.server.CloseListener(l.Name)
	n.listening = slices.DeleteFunc(n.listening, func(open config.Listener) bool { return open == l })
	n.mu.Lock()
	delete(n.addresses, l.Name)
	n.mu.Unlock()
	n.env.Logger().Info("Closed listener", "listener", l.Name)
}
