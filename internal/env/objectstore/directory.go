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

// directory is the backend that keeps each object in the file root/key. It writes the file
// directly, without a temporary name. That is safe because tiered storage reads an object only
// after it has recorded the upload as finished.
type directory struct {
	fsys env.FS
	root string
}

func (d directory) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

func (d directory) put(r request, body *io.SectionReader) error {
	var f env.File
	err := r.call(func(attempt) (err error) {
		if err = d.fsys.MkdirAll(d.path(path.Dir(r.key)), 0o755); err == nil {
			f, err = d.fsys.Open(d.path(r.key), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
		}
		return fileError(err)
	})
	if err != nil {
		return err
	}
	if err := writePieces(r, f, body); err != nil {
		return errors.Join(err, f.Close())
	}
	// fsync the file, and then each directory on its path up to the root.
	return r.call(func(attempt) error {
		err := errors.Join(f.Sync(), f.Close())
		for dir := r.key; err == nil && dir != path.Dir(dir); {
			dir = path.Dir(dir)
			err = d.fsys.SyncDir(d.path(dir))
		}
		return err
	})
}

func writePieces(r request, f env.File, body *io.SectionReader) error {
	buf, w := env.NewBuffer(pieceBytes), io.NewOffsetWriter(f, 0)
	defer buf.Release()
	for _, piece := range pieces(body, pieceBytes) {
		if err := r.pace(piece.Size()); err != nil {
			return err
		}
		err := r.call(func(a attempt) error {
			n, err := io.ReadFull(a.watch(piece), buf.B[:piece.Size()])
			if err == nil {
				_, err = w.Write(buf.B[:n])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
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

func (d directory) list(_ context.Context, prefix, _ string, found func(string)) error {
	entries, err := d.fsys.ReadDir(d.path(prefix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		found(prefix + e.Name())
	}
	return fileError(err)
}

func (directory) abortUploads(request) error { return nil }

func (directory) transient(error) bool { return false }

func (directory) close() {}

// fileError converts a file system error to the matching error of env.ObjectStore.
func fileError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return env.ErrObjectMissing
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: %w", env.ErrStoreDenied, err)
	}
	return err
}
