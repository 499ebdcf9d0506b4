package zones

import "golang.org/x/sys/unix"

// createNamespace moves this thread into a new network namespace.
func createNamespace() error { return unix.Unshare(unix.CLONE_NEWNET) }

// enterNamespace moves this thread to the host.
func (h *Host) enterNamespace() error { return unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET) }
