package security

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// The tool sends many resources in one request, but no more than a controller takes.
func TestACLsOfManyResources(t *testing.T) {
	t.Parallel()
	c := servertest.New(t, standardAuthorizerSetting, "super.users=User:ANONYMOUS")
	c.Format(t)
	c.Start(t)
	repeat := func(flag, format string, n int) (args []string) {
		for i := range n {
			args = append(args, flag, fmt.Sprintf(format, i))
		}
		return args
	}
	acls := func(args ...[]string) string {
		return tool(t, append([]string{"acls", "--bootstrap-server", c.Bootstrap}, slices.Concat(args...)...)...)
	}
	expect := func(want int) {
		t.Helper()
		if got := strings.Count(acls([]string{"--list"}), "principal="); got != want {
			t.Fatalf("the cluster has %d ACLs, want %d", got, want)
		}
	}
	add, remove := []string{"--add"}, []string{"--remove", "--force"}
	acls(add, repeat("--topic", "t%d", 300), repeat("--allow-principal", "User:u%d", 2))
	expect(600)
	acls(remove, repeat("--topic", "t%d", 299), repeat("--allow-principal", "User:u%d", 1))
	expect(301)

	// One request may delete 10,000 ACLs.
	acls(add, repeat("--group", "g%d", 11), repeat("--allow-principal", "User:u%d", 100), repeat("--allow-host", "10.0.0.%d", 10))
	expect(11_301)
	acls(remove, repeat("--group", "g%d", 11))
	expect(301)
}
