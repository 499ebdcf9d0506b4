package quorum

import (
	"io"
	"io/fs"
	"os"

	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// checkProgress shows how many bytes of segments storage check has read.
type checkProgress struct {
	*progress.Bar
	done, total int64
}

func newCheckProgress(w io.Writer, dirs []string) *checkProgress {
	p := &checkProgress{Bar: progress.New(w)}
	if p.Bar == nil {
		return p
	}
	for _, dir := range dirs {
		segments, _ := fs.Glob(os.DirFS(dir), "*/*"+layout.LogSuffix) // the check reports what is unreadable
		for _, name := range segments {
			if info, err := fs.Stat(os.DirFS(dir), name); err == nil {
				p.total += info.Size()
			}
		}
	}
	return p
}

func (p *checkProgress) add(bytes int) {
	p.done += int64(bytes)
	p.Set("Checking", p.done, p.total)
}
