package cli

import (
	"context"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// runNested is the RunTool of command.Streams.
func runNested(ctx context.Context, args ...string) (output string, code int) {
	var printed transcript
	inherit := func(command.Signals) (context.Context, func()) { return ctx, func() {} }
	code = execute(inherit, append([]string{"ottla"}, args...), strings.NewReader(""), &printed, &printed)
	printed.mu.Lock()
	defer printed.mu.Unlock()
	return printed.text.String(), code
}

// transcript takes what the goroutines of a tool print.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *transcript) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}
