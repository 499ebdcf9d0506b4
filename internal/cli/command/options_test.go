package command

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

// Arguments are read as jopt-simple reads them.
func TestNormaliseJopt(t *testing.T) {
	cmd := &cobra.Command{}
	f := cmd.Flags()
	f.String("topic", "", "")
	f.String("compression-codec", "", "")
	Optional(cmd, "compression-codec", "gzip")
	f.StringArray("property", nil, "")
	f.Bool("list", false, "")
	for _, tc := range []struct{ args, want, wantErr string }{
		{"--topic a --list", "--topic=a --list", ""},
		{"-topic a -list", "--topic=a --list", ""},
		{"-topic=a", "--topic=a", ""},
		{"--topic -3", "--topic=-3", ""},
		{"--property a=b --property c=d", "--property=a=b --property=c=d", ""},
		{"--compression-codec", "--compression-codec", ""},
		{"--compression-codec --list", "--compression-codec --list", ""},
		{"--compression-codec zstd --list", "--compression-codec=zstd --list", ""},
		{"--list --list extra", "--list --list extra", ""},
		{"-- --topic", "-- --topic", ""},
		{"--help -h", "--help -h", ""},
		{"--topic a --topic b", "", "--topic is given more than once"},
		{"--list --topic", "", "--topic needs a value"},
		{"--top a", "", "unknown flag --top"}, // no abbreviations
	} {
		got, err := NormaliseJopt(f, strings.Fields(tc.args))
		text := ""
		if err != nil {
			text = err.Error()
		}
		if diff := cmp.Diff(tc.wantErr, text); diff != "" {
			t.Errorf("%s: error (-want +got):\n%s", tc.args, diff)
		}
		if diff := cmp.Diff(tc.want, strings.Join(got, " ")); err == nil && diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.args, diff)
		}
	}
}
