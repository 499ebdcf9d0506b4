package cli

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// An empty list of brokers is an error, not an answer without content.
func TestNoBrokersAreAnError(t *testing.T) {
	for _, tool := range []string{"kafka-get-offsets.sh", "kafka-consumer-groups.sh"} {
		var out, errs strings.Builder
		args := []string{tool, "--bootstrap-server", ""}
		if tool == "kafka-consumer-groups.sh" {
			args = append(args, "--list")
		}
		if code := run(t.Context(), args, nil, &out, &errs); code != 1 || !strings.Contains(errs.String(), "no bootstrap address resolves") {
			t.Errorf("%v ends with %d: %s%s", args, code, out.String(), errs.String())
		}
	}
}

// run is Main with a context in place of signals.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return execute(func(command.Signals) (context.Context, func()) { return ctx, func() {} }, args, stdin, stdout, stderr)
}
