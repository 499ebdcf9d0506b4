package progress

import (
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/ottla-io/ottla/internal/cli/command"
)

const redrawInterval = 100 * time.Millisecond

// Bar shows bytes done, their rate and the time left. A nil Bar draws nothing.
type Bar struct {
	bar   *progressbar.ProgressBar
	drawn time.Time
}

// New returns a bar, or nil if w is not a terminal.
func New(w io.Writer) *Bar { return newBar(w, progressbar.OptionShowBytes(true)) }

// NewCounter is New for a bar that counts something other than bytes.
func NewCounter(w io.Writer) *Bar { return newBar(w, progressbar.OptionShowBytes(false)) }

func newBar(w io.Writer, unit progressbar.Option) *Bar {
	if !command.IsTerminal(w) || os.Getenv("TERM") == "dumb" {
		return nil
	}
	return &Bar{bar: progressbar.NewOptions64(1, progressbar.OptionSetWriter(w), progressbar.OptionFullWidth(),
		unit, progressbar.OptionShowCount(), progressbar.OptionSetTheme(progressbar.ThemeASCII))}
}

// Set updates the bar. The total may grow from call to call.
func (b *Bar) Set(label string, done, total int64) {
	if b == nil || time.Since(b.drawn) < redrawInterval {
		return
	}
	b.drawn, total = time.Now(), max(total, 1)
	b.bar.ChangeMax64(total)
	b.bar.Describe(label)
	_ = b.bar.Set64(min(done, total-1)) // a full bar would never be drawn again
}

// Clear erases the bar until the next Set. Call it before printing, and at the end.
func (b *Bar) Clear() {
	if b != nil {
		_ = b.bar.Clear()
	}
}
