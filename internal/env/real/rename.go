package real

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ottla-io/ottla/internal/env"
)

// explainRename adds the likely cause to the error of a rename, if a directory was to stay in its parent.
func explainRename(oldName, newName string, err error) error {
	var cause string
	switch {
	case errors.Is(err, syscall.EXDEV):
		cause = "overlayfs does so for a directory that is part of a container's image; copy the data to a volume"
	case errors.Is(err, fs.ErrPermission):
		cause = "a Windows drive, such as /mnt/c under WSL, does so while a file in it is open; " +
			"keep the data on a Linux file system, in a directory that this user may write to"
	default:
		return err
	}
	if info, statErr := os.Stat(oldName); statErr != nil || !info.IsDir() || filepath.Dir(oldName) != filepath.Dir(newName) {
		return err
	}
	return fmt.Errorf("%w: %w: %s", err, env.ErrDirectoryRename, cause)
}
