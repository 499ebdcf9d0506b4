package lab

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Main is the TestMain of packages that use hosts.
func Main(m *testing.M) {
	Enter()
	os.Exit(m.Run())
}

// run runs commands up to the first that fails.
func run(lines ...string) error {
	for _, line := range lines {
		words := strings.Fields(line)
		if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", line, err, out)
		}
	}
	return nil
}
