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
	// Layers.CheckChange has judged the connection limits.
	skipped := slices.DeleteFunc(slices.Clone(proposed.Skipped), func(err error) bool { return errors.Is(err, proposed.BadLimits) })
	if err := errors.Join(skipped...); err != nil {
		return err
	}
	if err := applied.CheckListenerChange(next); err != nil {
		return err
	}
	// For each listener that the change does not touch, validate the settings that it runs with,
	// and not its stored settings, which may be broken.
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
	// Something failed. To find out which listener is at fault, first load the wanted settings with
	// every listener left as it is, and then change one listener at a time.
	unchanged := wanted.Node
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
// A listener whose dynamic settings fail must not fall back on the configuration file, because the
// dynamic settings may have retired a CA that the file still trusts. If the listener is already
// serving, it keeps its previous dynamic settings. Otherwise it is closed: a starting node cannot
// rely on the dynamic settings that it loaded earlier, because its first images may be old.
func (d *dynamicConfig) reconfigure(wanted config.Listening) (failed map[string]error) {
	n := d.n
	failed = n.loadSecurity(wanted)
	n.server.Reconfigure(n.appliedConfig.Load())
	n.server.CloseRevoked()
	n.watchTrustStores()
	maps.DeleteFunc(d.hasUsableSettings, func(name string, _ bool) bool { return !slices.Contains(wanted.ListenerNames(), name) })
	for _, name := range wanted.ListenerNames() {
		_, open := findListener(n.openListeners, name)
		starting := open && !n.server.Serving(name)
		d.hasUsableSettings[name] = failed[name] == nil || d.hasUsableSettings[name] && !starting
	}
	for _, l := range slices.Clone(n.openListeners) {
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

// interNodeFailure returns an error if a listener that nodes use to reach each other has failed and
// has no earlier settings to run with.
func (d *dynamicConfig) interNodeFailure(failed map[string]error) error {
	essential := []string{d.n.cfg.ControllerListeners[0]}
	// The inter-broker listener counts only once the broker has caught up. An older image may name
	// a key store that was replaced long ago.
	if d.caughtUp.Load() {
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

// ensureListener opens a listener unless it is already open. If the address of a serving listener
// has changed, the listener keeps its old address, as in Kafka.
func (n *Node) ensureListener(l config.Listener) error {
	logger := n.env.Logger()
	old, open := findListener(n.openListeners, l.Name)
	switch {
	case open && old == l:
		return nil
	case open && old.Protocol == l.Protocol && n.server.Serving(l.Name):
		logger.Warn("A listener keeps its address while it is open",
			"listener", l.Name, "address", old.Addr(), "configured", l.Addr())
		return nil
	case open: // for example, a starting broker has a dynamic address that differs from the file's
		n.closeListener(old)
	}
	if err := n.openListener(l); err != nil {
		return err
	}
	logger.Info("Opened listener", "listener", l.Name, "address", n.Address(l.Name))
	return nil
}

func (n *Node) closeListener(l config.Listener) {
	n.server.CloseListener(l.Name)
	n.openListeners = slices.DeleteFunc(n.openListeners, func(open config.Listener) bool { return open == l })
	n.mu.Lock()
	delete(n.addresses, l.Name)
	n.mu.Unlock()
	n.env.Logger().Info("Closed listener", "listener", l.Name)
}
