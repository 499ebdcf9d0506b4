package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
)

// validateSettings returns an error if the running node cannot switch to the proposed dynamic
// settings. It ignores problems of listeners that the change does not touch. Any goroutine may call
// it.
func (n *Node) validateSettings(current, proposed config.Listening) error {
	applied, next := n.appliedConfig.Load(), proposed.Node
	if err := errors.Join(proposed.Skipped...); err != nil {
		return err
	}
	if err := applied.CheckListenerChange(next); err != nil {
		return err
	}
	for _, name := range proposed.ListenerNames() {
		if current.SameListener(proposed.Node, name) {
			next = next.WithListenerOf(applied, name)
		}
	}
	if err := checkSupported(next); err != nil {
		return err
	}
	return n.security.Validate(next)
}

// loadSecurity loads each listener's security settings, and returns the errors by listener. A
// listener that fails keeps its previous settings.
func (n *Node) loadSecurity(wanted config.Listening) (failed map[string]error) {
	load := func(next *config.Node) (err error) {
		err = checkSupported(next)
		if err == nil {
			err = n.security.Reconfigure(next)
		}
		if err == nil {
			n.appliedConfig.Store(next)
		}
		return err
	}
	failed = maps.Clone(wanted.Unusable)
	if len(failed) == 0 && load(wanted.Node) == nil {
		return failed
	}
	unchanged := wanted.Node
	// Something failed, so load the listeners one at a time to find out which.
	for _, name := range wanted.ListenerNames() {
		unchanged = unchanged.WithListenerOf(n.appliedConfig.Load(), name)
	}
	err := load(unchanged)
	for _, name := range wanted.ListenerNames() {
		if failed[name] != nil {
			continue
		}
		if err != nil {
			failed[name] = err
		} else if err := load(n.appliedConfig.Load().WithListenerOf(wanted.Node, name)); err != nil {
			failed[name] = err
		}
	}
	return failed
}

// reconfigure applies dynamic settings to the listeners, and returns the errors by listener.
//
// A failed listener must not fall back on the file's settings, because the stored ones may have
// retired a CA. It keeps its previous stored settings if it is already serving, and is closed
// otherwise. A starting node cannot trust earlier stored settings, because its first images may be
// old.
func (d *dynamicConfig) reconfigure(wanted config.Listening) (failed map[string]error) {
	n := d.n
	failed = n.loadSecurity(wanted)
	n.server.Reconfigure(n.appliedConfig.Load())
	maps.DeleteFunc(d.hasUsableSettings, func(name string, _ bool) bool { return !slices.Contains(wanted.ListenerNames(), name) })
	for _, name := range wanted.ListenerNames() {
		_, open := findListener(n.listening, name)
		starting := open && !n.server.Serving(name)
		d.hasUsableSettings[name] = failed[name] == nil || d.hasUsableSettings[name] && !starting
	}
	for _, l := range slices.Clone(n.listening) {
		if !d.hasUsableSettings[l.Name] {
			n.closeListener(l)
		}
	}
	for _, l := range wanted.Listeners {
		if failed[l.Name] != nil {
			continue
		}
		if err := n.ensureListener(l); err != nil {
			failed[l.Name], d.hasUsableSettings[l.Name] = err, false
		}
	}
	return failed
}

// interNodeFailure returns an error if a listener that nodes use to reach each other has failed.
func (d *dynamicConfig) interNodeFailure(failed map[string]error) error {
	essential := []string{d.n.cfg.ControllerListeners[0]}
	if d.caughtUp.Load() { // an older image may name a store that was replaced long ago
		essential = append(essential, d.n.cfg.InterBrokerListener)
	}
	for _, name := range essential {
		if err := failed[name]; err != nil && !d.hasUsableSettings[name] {
			return fmt.Errorf("the dynamic settings of listener %s, which nodes use among themselves, cannot be loaded: %w. "+
				"Restore the files that they name, or change them with ottla configs --bootstrap-controller", name, err)
		}
	}
	return nil
}

// ensureListener opens a listener unless it is open. As in Kafka, one that serves keeps its address.
func (n *Node) ensureListener(l config.Listener) error {
	log := n.env.Logger()
	old, open := findListener(n.listening, l.Name)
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
	log.Info("Opened listener", "listener", l.Name, "address", n.Address(l.Name))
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
