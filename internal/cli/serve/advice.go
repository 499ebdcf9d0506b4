package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/format"
)

const (
	replacementGuide = command.ManualURL + "guide/replace-a-disk.md"
	movingGuide      = command.ManualURL + "rare-operations.md#move-the-metadata-log"
)

// serverErrors names the program in front of every problem.
func serverErrors(err error) error {
	return errors.New("ottla server: " + strings.ReplaceAll(err.Error(), "\n", "\nottla server: "))
}

// advised adds to what keeps a node from opening what can be done about it.
func advised(err error, cfg *config.Node, settings settings) error {
	advice := advice(err, cfg, settings)
	if advice == "" {
		return serverErrors(err)
	}
	message := serverErrors(fmt.Errorf("%s. %s", strings.TrimSuffix(err.Error(), "."), advice))
	if errors.Is(err, format.ErrNotFormatted) || errors.Is(err, format.ErrOtherCluster) || errors.Is(err, format.ErrMisplacedLog) || isFileError(err, syscall.EACCES) {
		return setupError{message}
	}
	return message
}

func advice(err error, cfg *config.Node, settings settings) string {
	var dns *net.DNSError
	switch {
	case errors.Is(err, format.ErrNotFormatted) && settings.ownDefaults:
		return fmt.Sprintf("%s is neither empty nor a Kafka log directory: choose another one with --override log.dirs=DIR",
			strings.Join(cfg.LogDirs, ", "))
	case errors.Is(err, format.ErrNotFormatted):
		return formatAdvice(cfg, settings)
	case errors.Is(err, format.ErrOtherCluster):
		return "Remove the other cluster's directory from log.dirs"
	case errors.Is(err, format.ErrMisplacedLog):
		return "Format nothing. Correct that setting, or move the log along with its directory id: " + movingGuide
	case errors.Is(err, env.ErrLocked):
		return "Stop that process, or choose another directory in log.dirs"
	case errors.Is(err, syscall.EADDRINUSE):
		return "Stop what listens there, or choose another port in listeners"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "This machine does not have that address: choose another host in listeners, or omit the host to listen on all addresses"
	case errors.As(err, &dns):
		return "That name does not resolve: choose another host in listeners, or omit the host to listen on all addresses"
	case errors.Is(err, syscall.EACCES) && errors.As(err, new(*net.OpError)):
		return "Ports below 1024 need privileges: choose another port in listeners"
	case errors.Is(err, syscall.EROFS):
		return "Mount the volume read-write, or choose another directory in log.dirs"
	case errors.Is(err, syscall.EACCES) && os.Getenv(containerVariable) == "true":
		return fmt.Sprintf("Give user %d access with chown or the pod's fsGroup, or run the container as the volume's owner", os.Getuid())
	case isFileError(err, syscall.EACCES):
		return fmt.Sprintf("Give user %d access to that path, or run the node as its owner", os.Getuid())
	}
	return ""
}

// formatAdvice offers a new cluster id only to a controller whose settings name no other. Any other
// node may have lost its disk, and with a new id it would serve a separate, empty cluster.
func formatAdvice(cfg *config.Node, settings settings) string {
	dirs := strings.Join(cfg.LogDirs, ", ")
	command := fmt.Sprintf("%sottla storage format --config %s --cluster-id", asServiceUser(), settings.path)
	hostname, _ := os.Hostname() // without one, fewer addresses count as the node's own
	if founder, err := selfFormatOptions(cfg, settings, "", hostname); err == nil {
		command += " $(ottla storage random-uuid)"
		if founder.Standalone {
			command += " --standalone"
		}
		return fmt.Sprintf("Format %s first: %s", dirs, command)
	}
	command += " ID"
	newCluster := "A new cluster needs one ID from ottla storage random-uuid on all nodes"
	if cfg.HasRole(config.RoleController) && len(cfg.QuorumVoters) == 0 {
		if _, _, err := format.OtherControllers(cfg); err == nil {
			command += " --found-or-join"
		} else {
			command += " --no-initial-controllers"
			newCluster += ", controller.quorum.auto.join.enable=true, and --found-or-join in place of the last flag"
		}
	}
	return fmt.Sprintf("If the node has run before, check that %s is mounted; if its data is lost, follow "+
		replacementGuide+" instead. To join a cluster, format the node with that cluster's ID: %s. %s", dirs, command, newCluster)
}

// isFileError reports whether a file operation, and not a network call, failed with errno.
func isFileError(err error, errno syscall.Errno) bool {
	pathErr, ok := errors.AsType[*fs.PathError](err)
	return ok && errors.Is(pathErr, errno)
}
