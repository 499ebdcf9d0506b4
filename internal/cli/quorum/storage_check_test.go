package quorum

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/storage/check"
)

// Missing records are no error where they may have been compacted, but nobody is told that all is well.
func TestCheckConcludes(t *testing.T) {
	for _, c := range []struct {
		sum       check.Totals
		last, err string
	}{
		{check.Totals{}, "\nNothing is wrong.\n", ""},
		{check.Totals{Gaps: 1}, "\nRecords are missing, see the notes. Nothing else is wrong.\n", ""},
		{check.Totals{Gaps: 1, Problems: 1}, " bytes.\n", "1 problem was found"},
		{check.Totals{Problems: 2}, " bytes.\n", "2 problems were found"},
	} {
		var out strings.Builder
		text := ""
		if err := conclude(&out, c.sum); err != nil {
			text = err.Error()
		}
		if text != c.err || !strings.HasSuffix(out.String(), c.last) {
			t.Errorf("%+v: %q, error %q", c.sum, out.String(), text)
		}
	}
}
