package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/raft/recovery"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// lostProperties explains a metadata directory that has a log and no meta.properties, and is nil for any other.
// A new format would give it another directory id, with which the node is no longer a voter.
func lostProperties(fsys env.FS, cfg *config.Node) error {
	file := filepath.Join(cfg.MetadataLogDir, layout.MetaPropertiesFile)
	if _, err := fsys.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	stored := format.ReadStored(fsys, cfg)
	if !stored.HasBrokers && len(stored.Controllers) == 0 {
		return nil
	}
	clusterID, hint := "ID", " ID is the cluster.id in another node's meta.properties, or in this node's earlier log; "+
		"a node that is the whole cluster can take one from ottla storage random-uuid."
	var candidates []uuid.UUID
	if slices.Contains(cfg.LogDirs, cfg.MetadataLogDir) { // a broker registers only its log.dirs
		candidates = slices.Clone(stored.Directories)
	}
	files := map[uuid.UUID]string{}
	for _, dir := range cfg.LogDirs {
		if other, err := checkpoint.ReadMetaProperties(fsys, dir); err == nil {
			clusterID, hint = other.ClusterID, ""
			files[other.DirectoryID] = filepath.Join(dir, layout.MetaPropertiesFile)
			candidates = slices.DeleteFunc(candidates, func(id uuid.UUID) bool { return id == other.DirectoryID })
		}
	}
	if voter := recovery.ReadVoters(fsys, cfg.MetadataLogDir).Get(cfg.NodeID); voter != nil {
		candidates = []uuid.UUID{voter.Key.DirectoryID}
	}
	lines := fmt.Sprintf("version=1, node.id=%d, cluster.id=%s", cfg.NodeID, clusterID)
	if len(candidates) == 1 && !candidates[0].IsZero() {
		lines += ", directory.id=" + candidates[0].String()
		if former := files[candidates[0]]; former != "" {
			hint = fmt.Sprintf(" That id has moved here with the log, so delete the line directory.id from %s.", former)
		}
	}
	return fmt.Errorf("%s is missing, but its directory has a cluster's metadata, so do not format it. "+
		"If the directory is this node's own, and no copy or older backup, write the file again with these lines: %s.%s "+
		"Otherwise follow %s", file, lines, hint, replacementGuide)
}
