package node

import (
	"errors"

	"github.com/ottla-io/ottla/internal/authz"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/security"
)

// CheckSettings returns the reasons for which Open would refuse the settings. It loads certificates
// and logins, but touches no port or log directory, so it can run beside the node's process.
func CheckSettings(e env.Env, cfg *config.Node) error {
	n := &Node{env: e, cfg: cfg}
	problems := []error{checkListeners(cfg), n.openSecurity(), n.openTelemetry()}
	if _, err := authz.New(e, cfg); err != nil { // openSecurity stopped before the listeners
		_, err = security.Open(cfg, credentials{n}, e.Logger())
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}
