package layout

import (
	"io/fs"
	"strings"
)

// Strays returns the names of the stray logs among the entries of a log directory.
func Strays(entries []fs.DirEntry) (names []string) {
	for _, e := range entries {
		if e.IsDir() && strings.HasSuffix(e.Name(), StrayDirSuffix) {
			names = append(names, e.Name())
		}
	}
	return names
}
