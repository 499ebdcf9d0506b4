package layout

import (
	"io/fs"
	"path/filepath"
	"slices"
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

// The names of some stray logs begin with their cause.
const (
	TruncatedPrefix  = "truncated."  // records that a follower's leader lacks
	UnmirroredPrefix = "unmirrored." // records that a mirror's new source lacks
)

// KeptRecordsFile is in a log directory that has kept records, and says since when each is kept. Kafka ignores it.
const KeptRecordsFile = "ottla-kept-records"

// SamplesFile has the data of the console's charts. It may be lost at any time, and Kafka ignores it.
const SamplesFile = "ottla-samples"

// IsKeptFile reports whether a file has records that a node keeps for the operator, and does not serve.
func IsKeptFile(name string) bool {
	return slices.Contains([]string{AsideSuffix, SavedSuffix, UnverifiedSuffix}, filepath.Ext(name))
}
