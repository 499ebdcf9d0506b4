package serve

import (
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/observe/console"
)

// CheckSettings joins the errors in the settings of what runs beside a node: the HTTP listener, the
// console and the log files. It binds no port and creates no file.
func CheckSettings(cfg *config.Node, log *slog.Logger) error {
	problems := []error{console.CheckSettings(cfg, log)}
	if addr := cfg.String("ottla.http.listener"); addr != "" {
		_, port, err := net.SplitHostPort(addr)
		if err == nil {
			_, err = net.LookupPort("tcp", port)
		}
		if err != nil {
			problems = append(problems, errors.New("ottla.http.listener: it must be host:port"))
		}
	}
	if _, err := logging.ParseAssignments(cfg.List(logging.FilesKey)); err != nil {
		problems = append(problems, fmt.Errorf("%s: %w", logging.FilesKey, err))
	}
	return errors.Join(problems...)
}
