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
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Ensemble is what the directories of a node say together.
type Ensemble struct {
	ClusterID string
	Dirs      []Dir // those of log.dirs in their order, then metadata.log.dir if it is another

	metadataDir string
}

// Dir is one directory.
type Dir struct {
	Path string
	ID   uuid.UUID
	Err  error // its meta.properties cannot be read: it is offline

	formatted bool
	props     checkpoint.MetaProperties
}

// MetadataID is the id of the directory of the metadata log.
func (e *Ensemble) MetadataID() uuid.UUID {
	for _, d := range e.Dirs {
		if d.Path == e.metadataDir {
			return d.ID
		}
	}
	return uuid.Zero
}

// directories are all directories of a node.
func directories(cfg *config.Node) []string {
	dirs := slices.Clone(cfg.LogDirs)
	if !slices.Contains(dirs, cfg.MetadataLogDir) {
		dirs = append(dirs, cfg.MetadataLogDir)
	}
	return dirs
}

// load reads the meta.properties of all directories.
func load(fsys env.FS, cfg *config.Node) *Ensemble {
	e := &Ensemble{metadataDir: cfg.MetadataLogDir}
	for _, path := range directories(cfg) {
		d := Dir{Path: path}
		var err error
		d.props, err = checkpoint.ReadMetaProperties(fsys, path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			d.Err = err
		default:
			d.formatted, d.ID = true, d.props.DirectoryID
		}
		e.Dirs = append(e.Dirs, d)
	}
	return e
}

// sorted are the directories by their paths, the order in which Kafka looks at them.
func (e *Ensemble) sorted() []*Dir {
	var out []*Dir
	for i := range e.Dirs {
		out = append(out, &e.Dirs[i])
	}
	slices.SortFunc(out, func(a, b *Dir) int { return strings.Compare(a.Path, b.Path) })
	return out
}

// ErrOtherCluster says that a directory belongs to another cluster than was asked for, or than the others.
var ErrOtherCluster = errors.New("wrong cluster id")

// verify compares the directories with one another, with the node, and with the cluster unless that is empty.
func (e *Ensemble) verify(clusterID string, nodeID int32) error {
	expectCluster := clusterID != ""
	seen := map[uuid.UUID]string{}
	for _, d := range e.sorted() {
		if !d.formatted {
			continue
		}
		path := filepath.Join(d.Path, layout.MetaPropertiesFile)
		hasCluster := d.props.Version > 0 || d.props.ClusterID != ""
		switch {
		case hasCluster && !expectCluster:
			clusterID, expectCluster = d.props.ClusterID, true
		case hasCluster && d.props.ClusterID != clusterID:
			return fmt.Errorf("%w: %s belongs to cluster %s, not %s", ErrOtherCluster, path, d.props.ClusterID, clusterID)
		}
		if id := d.props.NodeID; id != -1 && id != nodeID {
			return fmt.Errorf("%s belongs to node %d, but node.id is %d; correct node.id, or give this node empty directories",
				path, id, nodeID)
		}
		if d.ID.IsZero() {
			continue
		}
		if before, ok := seen[d.ID]; ok {
			return e.sameID(before, d)
		}
		seen[d.ID] = d.Path
	}
	e.ClusterID = clusterID
	return nil
}

// sameID explains two directories with one id. One of them may have got its meta.properties along with the metadata log.
func (e *Ensemble) sameID(first string, second *Dir) error {
	problem := fmt.Sprintf("%s and %s have the same directory id %s", first, second.Path, second.ID)
	if first != e.metadataDir && second.Path != e.metadataDir {
		return fmt.Errorf("%s; if one is a copy of the other, remove the copy from log.dirs", problem)
	}
	other := first
	if other == e.metadataDir {
		other = second.Path
	}
	return fmt.Errorf("%s; if you have moved the metadata log to %s, delete the line directory.id from %s. "+
		"If one directory is a copy of the other, take the copy out of the node's settings",
		problem, e.metadataDir, filepath.Join(other, layout.MetaPropertiesFile))
}

// Verify reads meta.properties of all directories of a node, and compares them with one another and with its settings. A directory
// without an id is given one. Those that cannot be read are offline, as long as others can and the metadata log is in none of them.
func Verify(world env.Env, cfg *config.Node) (*Ensemble, error) {
	e, err := Inspect(world.FS(), cfg)
	if err != nil {
		return nil, err
	}
	return e, e.giveIDs(world)
}

// Inspect makes the checks of Verify and writes nothing, so another process may use the directories.
func Inspect(fsys env.FS, cfg *config.Node) (*Ensemble, error) {
	e := load(fsys, cfg)
	if !slices.ContainsFunc(e.Dirs, func(d Dir) bool { return d.formatted }) {
		return nil, e.unreadable()
	}
	if err := e.verify("", cfg.NodeID); err != nil {
		return nil, err
	}
	if err := e.refuseMisplacedLog(fsys); err != nil {
		return nil, err
	}
	for _, d := range e.sorted() {
		if err := e.usable(d); err != nil {
			return nil, err
		}
	}
	if err := e.refuseStored(fsys, cfg); err != nil {
		return nil, err
	}
	return e, nil
}

// ErrNotFormatted says that none of a node's directories was formatted.
var ErrNotFormatted = errors.New("no log directory is formatted")

// unreadable is ErrNotFormatted, or why the files that are there cannot be read.
func (e *Ensemble) unreadable() error {
	var why []string
	for _, d := range e.Dirs {
		if d.Err != nil {
			why = append(why, d.Err.Error())
		}
	}
	if why == nil {
		return ErrNotFormatted
	}
	return fmt.Errorf("no log directory is usable: %s", strings.Join(why, "; "))
}

// usable says why a node cannot run with the directory.
func (e *Ensemble) usable(d *Dir) error {
	switch {
	case d.Err != nil && d.Path == e.metadataDir:
		return fmt.Errorf("the node cannot start without its metadata directory %s: %w", d.Path, d.Err)
	case d.Err != nil:
		return nil
	case !d.formatted:
		return fmt.Errorf("directory %s has no meta.properties; if the node has used it before, check that its volume is mounted. "+
			"Format only a new or replaced disk, with `ottla storage format --no-initial-controllers --ignore-formatted`", d.Path)
	case d.props.NodeID == -1:
		return fmt.Errorf("meta.properties in %s has no node id", d.Path)
	case d.props.Version == 0 && d.props.ClusterID == "":
		return fmt.Errorf("meta.properties in %s has no cluster id", d.Path)
	}
	return nil
}

// ErrMisplacedLog says that a node's only metadata log is in one of its other directories.
var ErrMisplacedLog = errors.New("a metadata log outside metadata.log.dir")

// refuseMisplacedLog comes before the advice to format a new metadata.log.dir, with whose id the node would be no voter.
func (e *Ensemble) refuseMisplacedLog(fsys env.FS) error {
	for _, d := range e.sorted() {
		log := raftlog.Dir(d.Path)
		if !d.formatted || d.Path == e.metadataDir || !exists(fsys, log) {
			continue
		}
		if hasOwn, _ := isUsedLog(fsys, raftlog.Dir(e.metadataDir)); hasOwn {
			return fmt.Errorf("%s is a metadata log outside metadata.log.dir (%s), which has one too; "+
				"keep the log with which the node has last run, and move the other out of the node's directories", log, e.metadataDir)
		}
		return fmt.Errorf("%s is %w (%s)", log, ErrMisplacedLog, e.metadataDir)
	}
	return nil
}

func exists(fsys env.FS, path string) bool {
	_, err := fsys.Stat(path)
	return err == nil
}

// giveIDs gives an id to each directory that was formatted when there were none (KIP-858).
func (e *Ensemble) giveIDs(world env.Env) error {
	for _, d := range e.sorted() {
		if !d.formatted || !d.ID.IsZero() {
			continue
		}
		d.ID = uuid.Draw(world.Rand().Read)
		world.Logger().Info("Assigning an id to a log directory", "dir", d.Path, "directoryId", d.ID.String())
		d.props.DirectoryID = d.ID
		if err := checkpoint.WriteMetaProperties(world.FS(), d.Path, d.props, world.Now()); err != nil {
			return err
		}
	}
	return nil
}
