package format

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// The suffixes of a metadata log's directory during a move.
const (
	scrapSuffix    = ".scrap"    // may be incomplete, and is never the only copy
	originalSuffix = ".original" // complete, and counts unless its copy has the log's name
)

// MoveMetadataLog moves a metadata log from another of a node's formatted directories into
// metadata.log.dir, with the node's vote, and returns that directory. It returns "" if there is
// nothing to move. After a crash, call it again before the node starts; metadata.log.dir may have
// changed meanwhile.
func MoveMetadataLog(fsys env.FS, cfg *config.Node) (from string, _ error) {
	e := load(fsys, cfg)
	var dirs []string
	for _, d := range e.Dirs {
		if d.formatted {
			dirs = append(dirs, d.Path)
		}
	}
	isStray := func(dir string) bool { return dir != cfg.MetadataLogDir && exists(fsys, raftlog.Dir(dir)) }
	isInvolved := func(dir string) bool {
		return isStray(dir) || exists(fsys, raftlog.Dir(dir)+scrapSuffix) || exists(fsys, raftlog.Dir(dir)+originalSuffix)
	}
	if !slices.Contains(dirs, cfg.MetadataLogDir) || !slices.ContainsFunc(dirs, isInvolved) {
		return "", nil
	}
	if err := e.verify("", cfg.NodeID); err != nil {
		return "", err
	}
	for _, dir := range dirs {
		lock, err := fsys.Lock(filepath.Join(dir, layout.LockFile))
		if err != nil {
			return "", fmt.Errorf("lock %s to move the metadata log: %w", dir, err)
		}
		defer lock.Close()
	}
	if err := settleMove(fsys, dirs); err != nil {
		return "", fmt.Errorf("clean up after an interrupted move of the metadata log: %w", err)
	}
	strays := slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return !isStray(dir) })
	if len(strays) == 0 {
		return "", nil
	}
	err := checkMovable(fsys, cfg, strays)
	if err == nil {
		err = moveLog(fsys, raftlog.Dir(strays[0]), raftlog.Dir(cfg.MetadataLogDir))
	}
	if err != nil {
		return "", fmt.Errorf("cannot move the metadata log from %s to %s: %w", strays[0], cfg.MetadataLogDir, err)
	}
	return strays[0], nil
}

func checkMovable(fsys env.FS, cfg *config.Node, strays []string) error {
	isTaken, err := isUsedLog(fsys, raftlog.Dir(cfg.MetadataLogDir))
	switch {
	case err != nil:
		return err
	case isTaken || len(strays) > 1:
		return errors.New("the node has more than one; take the volume with the outdated one away")
	case !cfg.HasRole(config.RoleController):
		return nil
	}
	log := raftlog.Dir(strays[0])
	static, err := quorumstate.ReadStaticVoters(fsys, log)
	isDynamic := err == nil && static.Len() == 0 && exists(fsys, filepath.Join(log, quorumstate.FileName))
	if isDynamic || len(cfg.QuorumVoters) == 0 {
		return errors.New("a dynamic quorum knows this voter by the id of its directory; put the metadata back on the old volume")
	}
	return err
}

// isUsedLog reports whether a log has more than the snapshot that Format writes.
func isUsedLog(fsys env.FS, log string) (bool, error) {
	entries, err := fsys.ReadDir(log)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		id, isSnapshot := snapshot.ParseName(e.Name())
		return !isSnapshot || id != snapshot.ID{}
	}), err
}

// settleMove finishes a move whose copy has its final name, and undoes any other.
func settleMove(fsys env.FS, dirs []string) error {
	var unused []string
	for _, dir := range dirs {
		isUsed, err := isUsedLog(fsys, raftlog.Dir(dir))
		if err == nil {
			err = removeDurably(fsys, raftlog.Dir(dir)+scrapSuffix) // also syncs the rename of a killed process
		}
		if err != nil {
			return err
		}
		if !isUsed {
			unused = append(unused, raftlog.Dir(dir))
		}
	}
	hasLog := len(unused) < len(dirs)
	if hasLog {
		for _, log := range unused { // what Format has put on a new volume
			if err := removeDurably(fsys, log); err != nil {
				return err
			}
		}
	}
	for _, dir := range dirs {
		switch log := raftlog.Dir(dir); {
		case !exists(fsys, log+originalSuffix):
		case hasLog:
			return dropOriginal(fsys, log)
		default:
			return renameDurably(fsys, log+originalSuffix, log)
		}
	}
	return nil
}

func moveLog(fsys env.FS, from, to string) error {
	if err := removeDurably(fsys, to); err != nil { // checkMovable has found it unused
		return err
	}
	if err := copyDir(fsys, from, to+scrapSuffix); err != nil {
		return errors.Join(err, removeDurably(fsys, to+scrapSuffix))
	}
	if err := renameDurably(fsys, from, from+originalSuffix); err != nil {
		return err
	}
	if err := renameDurably(fsys, to+scrapSuffix, to); err != nil {
		return err
	}
	return dropOriginal(fsys, from)
}

func dropOriginal(fsys env.FS, log string) error {
	if err := renameDurably(fsys, log+originalSuffix, log+scrapSuffix); err != nil {
		return err
	}
	return removeDurably(fsys, log+scrapSuffix)
}

func renameDurably(fsys env.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(to))
}

func removeDurably(fsys env.FS, path string) error {
	if err := fsys.RemoveAll(path); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

func copyDir(fsys env.FS, from, to string) error {
	entries, err := fsys.ReadDir(from)
	if err != nil {
		return err
	}
	if err := makeDir(fsys, to, 0o750); err != nil {
		return err
	}
	for _, e := range entries {
		copyEntry := copyFile
		if e.IsDir() {
			copyEntry = copyDir
		}
		if err := copyEntry(fsys, filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return fsys.SyncDir(to)
}

func copyFile(fsys env.FS, from, to string) error {
	info, err := fsys.Stat(from)
	if err != nil {
		return err
	}
	source, err := fsys.Open(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer source.Close()
	written, err := env.CopyToFile(fsys, to, os.O_EXCL, info.Mode().Perm(), io.NewSectionReader(source, 0, info.Size()))
	if err == nil && written < info.Size() {
		return io.ErrUnexpectedEOF
	}
	return err
}
