package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/server/authz"
)

// CheckSettings returns the reasons for which Open would refuse the settings. It loads certificates
// and SASL login configurations, but touches no port or log directory, so it can run while the node
// is running.
func CheckSettings(e env.Env, cfg *config.Node) error {
	n := &Node{env: e, cfg: cfg}
	problems := []error{checkStart(e, cfg), n.openSecurity(), n.openTelemetry()}
	// If the authorizer's settings are invalid, openSecurity has returned before it looked at the
	// listeners. Check the listeners separately, so that all problems are reported at once.
	if _, err := authz.New(e, cfg); err != nil {
		_, err = security.Open(cfg, credentials{n}, e.Logger())
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// CheckDynamicSettings returns the reasons why listeners would refuse connections with a node's
// dynamic settings. It does not report errors in the configuration file; CheckSettings does.
func CheckDynamicSettings(e env.Env, layers config.Layers) error {
	wanted := layers.Listening()
	problems := wanted.Skipped
	n := &Node{env: e, cfg: layers.Node}
	if checkSupported(n.cfg) == nil && n.openSecurity() == nil {
		defer n.security.Close()
		n.appliedConfig.Store(n.cfg)
		failed := n.loadSecurity(wanted)
		for _, name := range slices.Sorted(maps.Keys(failed)) {
			problems = append(problems, fmt.Errorf("listener %s would refuse connections: %w", name, failed[name]))
		}
	}
	for i, err := range problems {
		problems[i] = fmt.Errorf("dynamic configuration: %w", err)
	}
	return errors.Join(problems...)
}
