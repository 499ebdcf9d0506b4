package process

import (
	"io"
	"io/fs"
	"os"

	"github.com/ottla-io/ottla/internal/env"
)

// FS returns the operating system's file system, which fails with ErrKilled after Kill.
func (e *Env) FS() env.FS { return &fileSystem{e.Env.FS(), e} }

type fileSystem struct {
	env.FS
	e *Env
}

// track registers c for Kill to close. If the node is already dead, it closes c and returns
// ErrKilled.
func (e *Env) track(c io.Closer) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead {
		_ = c.Close()
		return ErrKilled
	}
	e.open[c] = struct{}{}
	return nil
}

func (e *Env) untrack(c io.Closer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.open, c)
}

// ifAlive waits while the node is frozen or its disk hangs, and then changes a file. If the node has
// been killed, it returns ErrKilled instead.
func (e *Env) ifAlive(fn func() error) error {
	if !e.gate.awaitWritable() {
		return ErrKilled
	}
	return fn()
}

func (f *fileSystem) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	if !f.e.gate.awaitThaw() || flag&(os.O_CREATE|os.O_TRUNC) != 0 && !f.e.gate.awaitWritable() {
		return nil, ErrKilled
	}
	inner, err := f.FS.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	if err := f.e.track(inner); err != nil {
		return nil, err
	}
	return &file{inner, f.e}, nil
}

func (f *fileSystem) Mkdir(name string, perm fs.FileMode) error {
	return f.e.ifAlive(func() error { return f.FS.Mkdir(name, perm) })
}

func (f *fileSystem) MkdirAll(name string, perm fs.FileMode) error {
	return f.e.ifAlive(func() error { return f.FS.MkdirAll(name, perm) })
}

func (f *fileSystem) Remove(name string) error {
	return f.e.ifAlive(func() error { return f.FS.Remove(name) })
}

func (f *fileSystem) RemoveAll(name string) error {
	return f.e.ifAlive(func() error { return f.FS.RemoveAll(name) })
}

func (f *fileSystem) Rename(oldName, newName string) error {
	return f.e.ifAlive(func() error { return f.FS.Rename(oldName, newName) })
}

func (f *fileSystem) SyncDir(name string) error {
	return f.e.ifAlive(func() error { return f.FS.SyncDir(name) })
}

func (f *fileSystem) Lock(name string) (io.Closer, error) {
	if !f.e.gate.awaitThaw() {
		return nil, ErrKilled
	}
	inner, err := f.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	if err := f.e.track(inner); err != nil {
		return nil, err
	}
	return &lock{inner, f.e}, nil
}

type lock struct {
	io.Closer
	e *Env
}

func (l *lock) Close() error {
	l.e.untrack(l.Closer)
	return l.Closer.Close()
}

// file is an open file of the node.
type file struct {
	env.File
	e *Env
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if !f.e.gate.awaitThaw() {
		return 0, ErrKilled
	}
	return f.File.ReadAt(p, off)
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if !f.e.gate.awaitWritable() {
		return 0, ErrKilled
	}
	return f.File.WriteAt(p, off)
}

func (f *file) Truncate(size int64) error {
	return f.e.ifAlive(func() error { return f.File.Truncate(size) })
}

func (f *file) Reserve(from, to int64) {
	if f.e.gate.awaitWritable() {
		f.File.Reserve(from, to)
	}
}

func (f *file) Punch(from, to int64) error {
	return f.e.ifAlive(func() error { return f.File.Punch(from, to) })
}

func (f *file) Sync() error { return f.e.ifAlive(f.File.Sync) }

func (f *file) Close() error {
	f.e.untrack(f.File)
	return f.File.Close()
}
