package serve

import (
	"errors"
	"fmt"
	"os/user"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/systemd"
)

// setupError keeps a node from starting until an administrator corrects its settings or formats it.
type setupError struct{ error }

// serviceExit gives a setupError the exit code after which systemd does not restart the node.
func serviceExit(s *command.Streams, err error) error {
	if !systemd.Supervised() || !errors.As(err, new(setupError)) {
		return err
	}
	fmt.Fprintln(s.Err, err)
	return command.Exit(systemd.ExitConfig)
}

// asServiceUser returns the prefix with which an administrator runs a command as the service's user.
func asServiceUser() string {
	if !systemd.Supervised() {
		return ""
	}
	current, err := user.Current()
	if err != nil {
		return ""
	}
	return "sudo -u " + current.Username + " "
}
