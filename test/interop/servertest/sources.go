package servertest

import (
	"io/fs"
	"path/filepath"
)

// TrackSources makes a test's cached result depend on the sources of the ottla binary, and on the
// files below the test's own directory. A test must call it if a child process builds or reads them.
//
// go test sees only what the test process itself opens. For a directory, it records the size and
// the modification time of each entry. It ignores files outside the test's module, so the tests of
// the nested modules need -count=1.
func TrackSources() error {
	root, err := source()
	if err != nil {
		return err
	}
	paths := []string{"."}
	for _, name := range []string{"go.mod", "go.sum", "cmd", "internal", "schemas", "test/interop/servertest"} {
		paths = append(paths, filepath.Join(root, name))
	}
	for _, path := range paths {
		err := filepath.WalkDir(path, func(_ string, _ fs.DirEntry, err error) error { return err })
		if err != nil {
			return err
		}
	}
	return nil
}
