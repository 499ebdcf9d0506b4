package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/observe/samples"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// This file keeps a node's samples over a restart. One goroutine does all its I/O, and nothing but SaveHistory waits for it.

const (
	samplesPerSave = int(time.Minute / samples.Interval)
	// lastSaveTimeout is how long a slow disk can delay the end of the process.
	lastSaveTimeout = 500 * time.Millisecond
)

// historyFile restores a ring, and then saves it on request.
type historyFile struct {
	n        *node.Node
	ring     *samples.Ring
	requests chan struct{} // its closing ends the goroutine
	done     chan struct{}
}

func openHistoryFile(n *node.Node, ring *samples.Ring) *historyFile {
	f := &historyFile{n: n, ring: ring, requests: make(chan struct{}, 1), done: make(chan struct{})}
	go f.run()
	return f
}

// requestSave does not wait. A request that is already pending saves the same samples.
func (f *historyFile) requestSave() {
	select {
	case f.requests <- struct{}{}:
	default:
	}
}

func (f *historyFile) run() {
	defer close(f.done)
	logger := f.n.Env().Logger()
	if err := f.restore(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Info("Ignored the saved samples, so the console's charts begin at this start", "file", f.path(), "error", err)
	}
	isFailing := false
	for range f.requests {
		err := f.save()
		if err != nil && !isFailing {
			logger.Info("Cannot save the samples, so the console's charts will lack them after a restart", "file", f.path(), "error", err)
		}
		isFailing = err != nil
	}
}

func (f *historyFile) path() string {
	dir := f.n.Config().MetadataLogDir
	if f.n.Broker() != nil {
		dir = f.n.Config().LogDirs[0]
	}
	return filepath.Join(dir, layout.SamplesFile)
}

func (f *historyFile) owner() string {
	return fmt.Sprintf("node %d of cluster %s", f.n.ID(), f.n.ClusterID())
}

func (f *historyFile) now() samples.Clock {
	return samples.Clock{Wall: f.n.Env().Now(), Monotonic: f.n.Env().Monotonic()}
}

func (f *historyFile) restore() error {
	data, err := env.ReadFile(f.n.Env().FS(), f.path())
	if err != nil {
		return err
	}
	return f.ring.Restore(data, f.owner(), f.now())
}

// save overwrites the file in place. That needs no second copy on a full disk, and ext4 would flush a file that replaces
// another by a rename, or that was truncated to nothing.
func (f *historyFile) save() error {
	data := f.ring.Encode(f.owner(), f.now())
	file, err := f.n.Env().FS().Open(f.path(), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, 0)
	if err == nil {
		err = file.Truncate(int64(len(data)))
	}
	return errors.Join(err, file.Close())
}

// SaveHistory ends the sampling of a node that has shut down, and saves its samples with those of the running interval.
func (i *Inspector) SaveHistory() {
	i.sampler.stop(true /* withSave */)
	select {
	case <-i.sampler.file.done:
	case <-time.After(lastSaveTimeout):
	}
}
