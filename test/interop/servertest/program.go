package servertest

import (
	"os/exec"
	"testing"
)

// LaunchProgram starts a program, which is killed when the test ends.
func LaunchProgram(t testing.TB, name string, args ...string) *Server {
	t.Helper()
	return launch(t, exec.Command(name, args...))
}
