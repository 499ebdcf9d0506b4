package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
)

// directory keeps each object in the file root/key. It writes in place, because nobody reads an
// object before its upload is committed.
type directory struct {
	fsys env.FS
	root string
}

func (d directory) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

func (d directory) put(_ context.Context, key string, body *io.SectionReader) error {
	if err := d.fsys.MkdirAll(d.path(path.Dir(key)), 0o755); err != nil {
		return fileError(err)
	}
	f, err := d.fsys.Open(d.path(key), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return fileError(err)
	}
	buf := env.NewBuffer(pieceBytes)
	defer buf.Release()
	n, err := io.CopyBuffer(io.NewOffsetWriter(f, 0), body, buf.B)
	if err == nil && n < body.Size() {
		err = io.ErrUnexpectedEOF
	}
	err = errors.Join(err, f.Sync(), f.Close())
	for dir := key; err == nil && dir != path.Dir(dir); {
		dir = path.Dir(dir)
		err = d.fsys.SyncDir(d.path(dir))
	}
	return err
}

func (d directory) open(_ context.Context, key string, offset, length int64) (io.ReadCloser, int64, error) {
	f, err := d.fsys.Open(d.path(key), os.O_RDONLY, 0)
	if err != nil {
		return nil, 0, fileError(err)
	}
	size, err := f.Size()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	if length >= 0 {
		size = min(length, max(size-offset, 0))
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, size), f}, size, nil
}

func (d directory) delete(_ context.Context, key string) error {
	return fileError(d.fsys.Remove(d.path(key)))
}

func (d directory) list(_ context.Context, prefix string, found func(string)) error {
	entries, err := d.fsys.ReadDir(d.path(prefix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		found(prefix + e.Name())
	}
	return fileError(err)
}

func (directory) close() {}

func fileError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return env.ErrObjectMissing
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", env.ErrStoreDenied, err)
	}
	return err
}
