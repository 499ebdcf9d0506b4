package node

import (
	"slices"

	"github.com/ottla-io/ottla/internal/config"
)

// validateSettings says why the running node cannot switch to next. Any goroutine.
func (n *Node) validateSettings(next *config.Node) error {
	if err := n.validateListeners(next); err != nil {
		return err
	}
	return n.security.Validate(next)
}

func (n *Node) validateListeners(next *config.Node) error {
	if err := n.applied.Load().CheckListenerChange(next); err != nil {
		return err
	}
	return checkListeners(next)
}

// reconfigure applies dynamic settings to the listeners. It runs on the loader's queue.
func (n *Node) reconfigure(layers config.Layers) {
	next, err := layers.Derived()
	if err == nil {
		err = n.validateListeners(next)
	}
	if err == nil {
		err = n.security.Reconfigure(next)
	}
	if err != nil { // a controller stores settings without asking the node
		n.env.Logger().Error("The dynamic settings are invalid; listeners and connection limits stay as they are", "err", err)
		return
	}
	n.applied.Store(next)
	n.server.Reconfigure(next)
	for _, l := range slices.Clone(n.listening) {
		if _, ok := find(next.Listeners, l.Name); !ok {
			n.closeListener(l)
		}
	}
	for _, l := range next.Listeners {
		n.ensureListener(l)
	}
}

// ensureListener opens a listener unless it is open. As in Kafka, one that serves keeps its address.
func (n *Node) ensureListener(l config.Listener) {
	log := n.env.Logger()
	old, open := find(n.listening, l.Name)
	switch {
	case open && old == l:
		return
	case open && n.server.Serving(l.Name):
		log.Warn("A listener keeps its address while it is open", "listener", l.Name, "address", old.Addr(), "configured", l.Addr())
		return
	case open: // the broker is starting, and the stored address replaces that of the file
		n.closeListener(old)
	}
	if err := n.openListener(l); err != nil {
		log.Error("A listener of the dynamic settings could not be opened", "listener", l.Name, "err", err)
		return
	}
	log.Info("Awaiting socket connections on "+n.Address(l.Name)+".", "listener", l.Name)
}

func (n *Node) closeListener(l config.Listener) {
	n.server.CloseListener(l.Name)
	n.listening = slices.DeleteFunc(n.listening, func(open config.Listener) bool { return open == l })
	n.mu.Lock()
	delete(n.addresses, l.Name)
	n.mu.Unlock()
	n.env.Logger().Info("Closed listener", "listener", l.Name)
}
