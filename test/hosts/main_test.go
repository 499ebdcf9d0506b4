//go:build thorough

package hosts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestMain(m *testing.M) { servertest.Main(m) }

// try runs ottla, and checks its exit code and that its output has a text.
func try(code int, args, input, text string) error {
	var out strings.Builder
	got := cli.Main(strings.Fields("ottla "+args), strings.NewReader(input), &out, &out)
	if got != code || !strings.Contains(out.String(), text) {
		return fmt.Errorf("ottla %s: want exit code %d and %q, got %d:\n%s", args, code, text, got, &out)
	}
	return nil
}

// run runs ottla, which must succeed.
func run(t *testing.T, args, input string) {
	t.Helper()
	shop.Check(t, try(0, args, input, ""))
}

// await repeats a command that changes nothing until it succeeds and prints a text.
func await(t *testing.T, args, text string) {
	t.Helper()
	shop.Eventually(t, func() error { return try(0, args, "", text) })
}
