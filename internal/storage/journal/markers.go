package journal

import (
	"fmt"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Marker ties the entries with a token to a segment.
type Marker struct {
	Segment string // its path
	// Journal is the id of the log directory whose journal has the entries, or zero if that is not
	// known. It is another one than the segment's if the log was moved by hand.
	Journal uuid.UUID

	token uint64
}

// FindMarkers returns the markers of all logs that loading a directory will open. A broker renames a
// log only without a marker.
func FindMarkers(fsys env.FS, dir string) (markers []Marker, _ error) {
	subdirs, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("find the journal's markers: %w", err)
	}
	for _, subdir := range subdirs {
		if _, _, ok := layout.ParseLogDir(subdir.Name()); !ok || !subdir.IsDir() {
			continue
		}
		files, err := fsys.ReadDir(filepath.Join(dir, subdir.Name()))
		if err != nil {
			return nil, fmt.Errorf("find the journal's markers: %w", err)
		}
		first, owner := len(markers), uuid.Zero
		for _, f := range files {
			if base, token, ok := layout.ParseJournalMarker(f.Name()); ok {
				markers = append(markers, Marker{Segment: filepath.Join(dir, subdir.Name(), layout.OffsetName(base, layout.LogSuffix)), token: token})
			} else if id, ok := layout.ParseJournalOwner(f.Name()); ok {
				owner = id
			}
		}
		for i := first; i < len(markers); i++ {
			markers[i].Journal = owner
		}
	}
	return markers, nil
}
