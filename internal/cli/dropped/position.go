package dropped

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
)

// position is the content of a position file: the next letter to read in each partition of letters.
type position struct {
	Group    string
	Topics   []string `json:",omitempty"`
	Internal condition.LetterPosition
	Own      map[string]int64 `json:",omitempty"` // by topic id and partition
}

// readPosition refuses a file that was made for other jobs, because its position would skip some.
func readPosition(s Selection) (*position, error) {
	fresh := &position{Group: s.Group, Topics: slices.Compact(slices.Sorted(slices.Values(s.Topics))), Own: map[string]int64{}}
	if s.PositionFile == "" {
		return fresh, nil
	}
	text, err := os.ReadFile(s.PositionFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if _, err := os.Stat(filepath.Dir(s.PositionFile)); err != nil {
			return nil, fmt.Errorf("--position-file: %w", err)
		}
		return fresh, nil
	case err != nil:
		return nil, fmt.Errorf("--position-file: %w", err)
	case len(text) == 0: // as from mktemp
		return fresh, nil
	}
	var saved position
	if json.Unmarshal(text, &saved) != nil || saved.Group == "" {
		return nil, fmt.Errorf("%s is no position file; name a new file, with which all jobs are printed", s.PositionFile)
	}
	if saved.Group != fresh.Group || !slices.Equal(saved.Topics, fresh.Topics) {
		return nil, fmt.Errorf("%s was written for another --group or --topic; use one file for each", s.PositionFile)
	}
	if saved.Own == nil {
		saved.Own = fresh.Own
	}
	return &saved, nil
}

// write replaces the file at once, so that an interrupted run leaves the old position.
func (p *position) write(path string) error {
	text, _ := json.Marshal(p) // every field has an encoding
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("save the position, without which the next run prints these jobs again: %w", err)
	}
	defer os.Remove(f.Name())
	_, err = f.Write(append(text, '\n'))
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("save the position, without which the next run prints these jobs again: %w", err)
	}
	return nil
}
