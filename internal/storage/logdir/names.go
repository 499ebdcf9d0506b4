package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The name of a subdirectory does not prove whose log it holds. A file system that ignores case, as those
// of macOS and Windows do, opens orders-0 when it is asked for Orders-0.

// errNameTaken fails the creation of one log. Its directory stays online.
var errNameTaken = errors.New("the name of its directory is taken")

// checkName returns errNameTaken if the partition's directory name in dir leads to the files of another
// topic, or will do so at the end of a move.
func (m *Manager) checkName(dir *directory, tp storage.TopicPartition, topicID uuid.UUID) error {
	if other := m.futureWithSameName(dir, tp); other != "" {
		return differsOnlyInCase(tp, other)
	}
	path := filepath.Join(dir.Path, tp.String())
	if _, err := m.fsys.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	stored, err := m.storedName(dir, tp.String())
	if err != nil {
		return err
	}
	if stored != tp.String() {
		return differsOnlyInCase(tp, stored)
	}
	switch owner, err := checkpoint.ReadPartitionMetadata(m.fsys, path); {
	case err != nil:
		return fmt.Errorf("%w: %w; move %s out of its log directory, and restart the broker", errNameTaken, err, path)
	case !owner.IsZero() && owner != topicID:
		return fmt.Errorf("%w: %s has topic id %s, not %s; restart the broker, which sets it aside", errNameTaken, path, owner, topicID)
	}
	return nil
}

func differsOnlyInCase(tp storage.TopicPartition, other string) error {
	return fmt.Errorf("%w: this file system ignores case, and cannot hold %s beside %s; "+
		"delete topic %s, or use a case-sensitive volume", errNameTaken, tp, other, tp.Topic)
}

// storedName returns the spelling with which dir lists an entry that exists.
func (m *Manager) storedName(dir *directory, name string) (string, error) {
	entries, err := m.fsys.ReadDir(dir.Path)
	if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name }) {
		return name, err
	}
	for _, e := range entries {
		if strings.EqualFold(e.Name(), name) {
			return e.Name(), nil
		}
	}
	return name, nil
}

// futureWithSameName returns the name of another partition that is moving into dir, and that the file
// system does not tell from tp. It returns "" if there is none.
func (m *Manager) futureWithSameName(dir *directory, tp storage.TopicPartition) string {
	var similar *storage.Log
	m.mu.Lock()
	for other, e := range m.futures {
		if e.dir == dir && other.Partition == tp.Partition && other != tp && strings.EqualFold(other.Topic, tp.Topic) {
			similar = e.log
		}
	}
	m.mu.Unlock()
	if similar == nil {
		return ""
	}
	respelled := tp.Topic + filepath.Base(similar.Dir())[len(tp.Topic):]
	if _, err := m.fsys.Stat(filepath.Join(dir.Path, respelled)); err != nil {
		return ""
	}
	return similar.TopicPartition().String()
}

// makeSubdir creates the subdirectory of a partition's current or future log, after checkName.
func (m *Manager) makeSubdir(dir *directory, path string, tp storage.TopicPartition, topicID uuid.UUID) error {
	dir.namesMu.Lock()
	defer dir.namesMu.Unlock()
	if err := m.checkName(dir, tp, topicID); err != nil {
		return err
	}
	if err := m.fsys.Mkdir(path, 0o755); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// creationFailed takes dir offline, unless only the log's name was at fault, and returns the caller's error.
func (m *Manager) creationFailed(dir *directory, tp storage.TopicPartition, err error) error {
	if !errors.Is(err, errNameTaken) {
		m.fail(dir, err)
	}
	return fmt.Errorf("create log of %s in %s: %w: %w", tp, dir.Path, kerr.KafkaStorageError, err)
}
