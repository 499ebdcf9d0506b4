package kept

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// No name or file time tells when records were set aside: a rename changes neither, and earlier releases have promised
// to keep them for ever. So each log directory with kept records has a file that says when a Keeper first saw each.
// Without that file, their age counts from now.

const timesVersion = 1

// Times is the content of layout.KeptRecordsFile.
type Times struct {
	Version int `json:"version"`
	// Kept has an entry for each item, by its path below the log directory.
	Kept map[string]Stamp `json:"kept"`
}

// Stamp says since when an item is kept, and why, if its maker has said more than its name does.
type Stamp struct {
	SinceMs int64  `json:"sinceMs"`
	Cause   string `json:"cause,omitempty"`
}

// ReadTimes returns no entries if the log directory lacks the file.
func ReadTimes(fsys env.FS, dir string) (map[string]Stamp, error) {
	path := filepath.Join(dir, layout.KeptRecordsFile)
	data, err := env.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var times Times
	if err := json.Unmarshal(data, &times); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if times.Version != timesVersion {
		return nil, fmt.Errorf("read %s: it has the unknown version %d", path, times.Version)
	}
	for name, stamp := range times.Kept {
		if stamp.SinceMs <= 0 {
			return nil, fmt.Errorf("read %s: it has no time for %s", path, name)
		}
	}
	return times.Kept, nil
}

// writeTimes removes the file if there is no entry.
func writeTimes(fsys env.FS, dir string, stamps map[string]Stamp) error {
	path := filepath.Join(dir, layout.KeptRecordsFile)
	if len(stamps) == 0 {
		return fsys.RemoveAll(path)
	}
	data, _ := json.Marshal(Times{timesVersion, stamps}) // every field has an encoding
	return env.WriteFileAtomic(fsys, path, append(data, '\n'), 0o644)
}
