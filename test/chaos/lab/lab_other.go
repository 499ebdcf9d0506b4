//go:build !linux

package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Enter skips the whole program, because only Linux has namespaces.
func Enter() {
	fmt.Printf("SKIP %s: it needs the namespaces of Linux\n", filepath.Base(os.Args[0]))
	os.Exit(0)
}

// IsInside is false without Linux.
func IsInside() bool { return false }

// Disk needs Linux.
func Disk(string, int) (remove func() error, err error) { return nil, errors.ErrUnsupported }
