package format

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/uuid"
)

// With --found-or-join, only the first of controller.quorum.bootstrap.servers can found the cluster, and only
// after all others have said that they have never seen an election. They may not run yet when it is formatted, and
// the answers can be old when it starts. So its metadata log has a mark, and the server asks before it opens that log.

// undecidedFile marks the metadata log of a controller that has yet to choose between founding and joining.
const undecidedFile = "ottla-found-or-join"

func undecidedPath(cfg *config.Node) string {
	return filepath.Join(raftlog.Dir(cfg.MetadataLogDir), undecidedFile)
}

// OtherControllers returns the bootstrap servers without this node, and whether this node is the first of them.
// It fails for settings with which a controller could found a second cluster, or would never become a voter.
func OtherControllers(cfg *config.Node) (others []string, isFirst bool, err error) {
	if len(cfg.QuorumVoters) > 0 {
		return nil, false, errors.New("--found-or-join needs a dynamic quorum, but controller.quorum.voters sets a static one; " +
			"drop the flag, or replace the setting with controller.quorum.bootstrap.servers")
	}
	isController := cfg.HasRole(config.RoleController)
	for i, server := range cfg.QuorumBootstrapServer {
		switch {
		case !isController || !isOwnEndpoint(cfg, server):
			others = append(others, server.String())
		case i == 0:
			isFirst = true
		}
	}
	switch {
	case !isController, isFirst && len(others) == 0:
	case len(others) == 0:
		return nil, false, errors.New("--found-or-join asks the other controllers, but controller.quorum.bootstrap.servers names none; " +
			"list all controllers there")
	case !cfg.Bool("controller.quorum.auto.join.enable"):
		return nil, false, errors.New("--found-or-join needs controller.quorum.auto.join.enable=true on each controller, " +
			"or only one of them would vote; add that line to the file")
	}
	return others, isFirst, nil
}

// NamesItself reports whether a controller's own address is among its bootstrap servers.
func NamesItself(cfg *config.Node) bool {
	return slices.ContainsFunc(cfg.QuorumBootstrapServer, func(server config.HostPort) bool { return isOwnEndpoint(cfg, server) })
}

func isOwnEndpoint(cfg *config.Node, server config.HostPort) bool {
	own := voterset.ControllerEndpoints(cfg)[0]
	return strings.EqualFold(own.Host, server.Host) && int(own.Port) == server.Port
}

// Unformatted returns the directories that Format would format, and writes nothing. It fails if a directory belongs to
// another node or cluster, or has a node's data without its meta.properties.
func Unformatted(fsys env.FS, cfg *config.Node, clusterID string) (dirs []string, err error) {
	e := load(fsys, cfg)
	if err := e.verify(clusterID, cfg.NodeID); err != nil {
		return nil, err
	}
	for _, d := range e.Dirs {
		if d.formatted || d.Err != nil {
			continue
		}
		if path := firstLog(fsys, d); path != "" {
			return nil, fmt.Errorf("%s has no meta.properties, but it holds data, such as %s; "+
				"restore that file, or move the directory's contents elsewhere", d.Path, path)
		}
		dirs = append(dirs, d.Path)
	}
	if err := e.refuseMisplacedLog(fsys); err != nil {
		return nil, err
	}
	return dirs, nil
}

// HasData reports whether any directory of a node has a partition or a used metadata log, which proves that its cluster exists.
func HasData(fsys env.FS, cfg *config.Node) bool {
	for _, d := range load(fsys, cfg).Dirs {
		if firstLog(fsys, d) != "" {
			return true
		}
	}
	return false
}

// firstLog returns the path of a partition or of a used metadata log in d, or "".
func firstLog(fsys env.FS, d Dir) string {
	entries, _ := fsys.ReadDir(raftlog.Dir(d.Path)) // Format fails on a directory that cannot be read
	for _, entry := range entries {
		id, isSnapshot := snapshot.ParseName(entry.Name())
		if (isSnapshot && id != snapshot.BootstrapID) || strings.HasSuffix(entry.Name(), ".log") {
			return raftlog.Dir(d.Path)
		}
	}
	path, _ := findLog(fsys, []Dir{d}, func(string) bool { return true })
	return path
}

// writeUndecided sets the mark, or removes one that an interrupted format has left.
func writeUndecided(fsys env.FS, cfg *config.Node, isUndecided bool) error {
	path := undecidedPath(cfg)
	if isUndecided {
		return env.WriteFileAtomic(fsys, path, nil, 0o644)
	}
	err := fsys.Remove(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// IsUndecided reports whether a controller must ask the others, and call Decide, before it opens its metadata log.
// The mark no longer counts after an election, as when Kafka, which ignores it, has run on the directory.
func IsUndecided(fsys env.FS, cfg *config.Node) bool {
	if !cfg.HasRole(config.RoleController) || !exists(fsys, undecidedPath(cfg)) {
		return false
	}
	election, err := quorumstate.Read(fsys, raftlog.Dir(cfg.MetadataLogDir))
	return err == nil && election.Epoch == 0 // the quorum reports the error
}

// Decide makes an undecided controller the only voter of a new cluster, or one that joins, and removes its mark.
func (e *Ensemble) Decide(fsys env.FS, cfg *config.Node, founds bool) error {
	var voters *voterset.Set
	if founds {
		voters = voterset.New(soleVoter(cfg, e.MetadataID()))
	}
	if err := snapshot.SetBootstrapVoters(fsys, raftlog.Dir(cfg.MetadataLogDir), voters); err != nil {
		return fmt.Errorf("store the first voters in %s: %w", cfg.MetadataLogDir, err)
	}
	return writeUndecided(fsys, cfg, false)
}

// soleVoter has only the first listener: the node adds the others itself when it runs.
func soleVoter(cfg *config.Node, directory uuid.UUID) voterset.Voter {
	return voterset.Voter{
		Key:       voterset.ReplicaKey{ID: cfg.NodeID, DirectoryID: directory},
		Endpoints: voterset.ControllerEndpoints(cfg)[:1], MaxKRaft: voterset.MaxKRaftVersion,
	}
}
