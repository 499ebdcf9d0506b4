//go:build unix

package serve

import "syscall"

// leaveProcessGroup lets the process outlive a SIGKILL to its parent's group, and clean up.
func leaveProcessGroup() {
	_, _ = syscall.Setsid() // fails only for a process that has a group of its own already
}
