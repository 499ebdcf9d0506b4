package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// inside marks the program that runs in namespaces of its own.
const inside = "OTTLA_LAB"

// IsInside reports whether this process is the one in the namespaces. It is false before Enter has started that process.
func IsInside() bool { return os.Getenv(inside) != "" }

// Enter is for a TestMain that has more to do: what follows it happens in namespaces of its own.
func Enter() {
	if !IsInside() {
		os.Exit(again())
	}
	if err := settle(); err != nil {
		fmt.Fprintln(os.Stderr, "lab:", err)
		os.Exit(1)
	}
}

// again runs this program as the first process of new namespaces. With it all others there end.
func again() int {
	self, err := os.Executable()
	if err != nil {
		fmt.Fprintln(os.Stderr, "lab:", err)
		return 1
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	err = cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		return max(exit.ExitCode(), 1)
	case err != nil:
		fmt.Fprintln(os.Stderr, "lab: new namespaces (root is needed):", err)
		return 1
	}
	return 0
}

// settle makes the place usable: its processes, its loopback, and the switch that hosts are connected to.
func settle() error {
	for _, m := range []struct{ source, target, kind string }{{"proc", "/proc", "proc"}, {"tmpfs", "/run", "tmpfs"}} {
		if err := syscall.Mount(m.source, m.target, m.kind, 0, ""); err != nil {
			return fmt.Errorf("mount %s: %w", m.target, err)
		}
	}
	return run(
		"ip link set lo up",
		"ip link add "+device+" type bridge",
		"ip addr add "+network+"254/24 dev "+device,
		"ip link set "+device+" up",
	)
}

// Disk puts an empty disk of a fixed size on a folder, which it makes. Remove takes it away.
func Disk(folder string, megabytes int) (remove func() error, err error) {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return nil, err
	}
	if err := syscall.Mount("tmpfs", folder, "tmpfs", 0, fmt.Sprintf("size=%dm", megabytes)); err != nil {
		return nil, fmt.Errorf("mount a disk on %s: %w", folder, err)
	}
	return func() error { return syscall.Unmount(folder, syscall.MNT_DETACH) }, nil
}
