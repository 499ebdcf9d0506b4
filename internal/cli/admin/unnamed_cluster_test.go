package admin

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
)

// The first broker stands for localhost:9092, so that the test needs no fixed port.
func TestAToolDeletesNothingOnAClusterThatNobodyHasNamed(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(2))
	local, other := c.Brokers()[0].Addr(), c.Brokers()[1].Addr()
	const staging = "staging:9092"
	for _, tc := range []struct {
		line, named string
		isRefused   bool
	}{
		{"topics --delete", staging, true},
		{"topics --delete --bootstrap-server=", staging, true},
		{"topics --delete", "staging", true},
		{"delete-records", staging, true},
		{"consumer-groups --delete", staging, true},
		{"share-groups --delete-offsets", staging, true},
		{"streams-groups --execute --delete-all-internal-topics", staging, true},
		{"streams-groups --delete-all-internal-topics", staging, false},
		{"consumer-groups --execute", staging, false},
		{"client-metrics --delete", staging, false},
		{"topics", staging, false},
		{"topics --delete -b " + local, staging, false},
		{"topics --delete", "", false},
		{"topics --delete", local, false},
		{"topics --delete", "staging, PLAINTEXT://" + other, false},
	} {
		words := strings.Fields(tc.line)
		cmd := &cobra.Command{Use: words[0]}
		Flags(cmd)
		for _, name := range []string{"delete", "delete-offsets", "execute", "delete-all-internal-topics"} {
			cmd.Flags().Bool(name, false, "")
		}
		if err := cmd.ParseFlags(words[1:]); err != nil {
			t.Fatal(err)
		}
		a, err := New(&command.Streams{Err: io.Discard}, local, map[string]string{"bootstrap.servers": tc.named})
		if err != nil {
			t.Fatal(err)
		}
		err = a.checkNamed(t.Context(), cmd)
		if (err != nil) != tc.isRefused || (err != nil && !strings.Contains(err.Error(), "add -b")) {
			t.Errorf("%s with a file for %q: %v", tc.line, tc.named, err)
		}
		setFromVariable(cmd, "command-config", "file")
		if err := a.checkNamed(t.Context(), cmd); err != nil {
			t.Errorf("%s with the variable's file: %v", tc.line, err)
		}
		a.Close()
	}
}
