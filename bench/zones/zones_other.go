//go:build !linux

package zones

import "errors"

var errNeedsLinux = errors.New("bench/zones needs Linux")

func createNamespace() error { return errNeedsLinux }

func (*Host) enterNamespace() error { return errNeedsLinux }

// Do fails, because only Linux has seccomp.
func (*Disk) Do(func() error) error { return errNeedsLinux }
