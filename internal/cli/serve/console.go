package serve

import (
	"errors"
	"strings"
	"syscall"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/observe/console"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

// defaultConsole is the console's listener where there is no configuration.
const defaultConsole = "127.0.0.1:9080"

// openOnAnyPort takes a free port if the listener's own is busy.
func openOnAnyPort(listener string, open func(string) (*console.Console, error)) (*console.Console, error) {
	c, err := open(listener)
	if errors.Is(err, syscall.EADDRINUSE) {
		return open(listener[:strings.LastIndexByte(listener, ':')] + ":0")
	}
	return c, err
}

// openServerConsole opens a node's console, or returns nil if it has none. A busy port is an error
// unless the node runs with the built-in configuration.
func openServerConsole(i *inspect.Inspector, s settings) (*console.Console, error) {
	open := func(listener string) (*console.Console, error) { return console.OpenOn(i, listener) }
	switch listener := i.Node().Config().String(console.ListenerKey); {
	case listener == "":
		return nil, nil
	case s.builtIn():
		return openOnAnyPort(listener, open)
	default:
		return open(listener)
	}
}

// clusterConsoleListener takes the listener from an override, from the first node's file, or by
// default. It is empty if the console is turned off.
func clusterConsoleListener(c *cluster.Cluster, o cluster.Options) string {
	listener := defaultConsole
	if o.Port == 0 {
		listener = "127.0.0.1:0"
	}
	if e, given := c.Nodes[0].Config().Given(console.ListenerKey); given {
		listener = e.Value
	}
	for _, s := range o.Settings {
		if s.Key == console.ListenerKey {
			listener = s.Value
		}
	}
	return listener
}
