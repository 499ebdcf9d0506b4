package raft

import (
	"bytes"
	"io/fs"
	"maps"
	"os"
	"slices"
	"testing/fstest"

	"github.com/ottla-io/ottla/internal/env"
)

// memoryDisk is the directory of an explored node. It is much faster than the simulator's disk, and a power cut
// always loses everything that was not fsynced.
type memoryDisk struct {
	env.FS
	files   map[string]*memoryFile
	durable map[string]*memoryFile // files as of the last SyncDir
}

type memoryFile struct {
	env.File
	data, synced []byte // never modified in place
}

// afterPowerCut returns a disk with what a power cut would leave.
func (d *memoryDisk) afterPowerCut() *memoryDisk {
	files := map[string]*memoryFile{}
	for name, f := range d.durable {
		files[name] = &memoryFile{data: f.synced, synced: f.synced}
	}
	return &memoryDisk{files: files, durable: maps.Clone(files)}
}

func (d *memoryDisk) Open(name string, flag int, _ fs.FileMode) (env.File, error) {
	if d.files[name] == nil {
		if flag&os.O_CREATE == 0 {
			return nil, fs.ErrNotExist
		}
		d.files[name] = new(memoryFile)
	}
	if flag&os.O_TRUNC != 0 {
		d.files[name].data = nil
	}
	return d.files[name], nil
}

func (d *memoryDisk) Rename(from, to string) error {
	if d.files[from] == nil {
		return fs.ErrNotExist
	}
	d.files[to] = d.files[from]
	return d.Remove(from)
}

func (d *memoryDisk) Remove(name string) error {
	delete(d.files, name)
	return nil
}

func (d *memoryDisk) SyncDir(string) error {
	d.durable = maps.Clone(d.files)
	return nil
}

func (d *memoryDisk) ReadDir(name string) ([]fs.DirEntry, error) { return d.listing().ReadDir(name) }
func (d *memoryDisk) Stat(name string) (fs.FileInfo, error)      { return d.listing().Stat(name) }

func (d *memoryDisk) listing() fstest.MapFS {
	listing := fstest.MapFS{}
	for name, f := range d.files {
		listing[name] = &fstest.MapFile{Data: f.data}
	}
	return listing
}

func (f *memoryFile) Name() string         { return "file" }
func (f *memoryFile) Close() error         { return nil }
func (f *memoryFile) Size() (int64, error) { return int64(len(f.data)), nil }

func (f *memoryFile) ReadAt(b []byte, at int64) (int, error) {
	return bytes.NewReader(f.data).ReadAt(b, at)
}

func (f *memoryFile) WriteAt(b []byte, at int64) (int, error) {
	rest := f.data[min(int(at)+len(b), len(f.data)):]
	f.data = slices.Concat(f.data[:at], b, rest)
	return len(b), nil
}

func (f *memoryFile) Sync() error {
	f.synced = f.data
	return nil
}
