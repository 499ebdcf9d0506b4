package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/record"
)

// A shell expands the pattern in --files DIR/*.log to several arguments.
func TestDumpLogReadsEachFileOfAPattern(t *testing.T) {
	dir, line := t.TempDir(), "dump-log --print-data-log --files"
	for value, name := range map[string]string{"first": "00000000000000000000.log", "second": "00000000000000000000.log.1.aside"} {
		b := record.NewBuilder(0, record.None)
		b.Append(0, nil, []byte(value))
		batch, err := b.Build()
		needs(t, err)
		needs(t, os.WriteFile(filepath.Join(dir, name), batch, 0o600))
		line += " " + filepath.Join(dir, name)
	}
	awaitResult(t, line, 0, "payload: first.*payload: second|payload: second.*payload: first")
}
