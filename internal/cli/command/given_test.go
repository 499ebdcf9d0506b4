package command

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestASwitchThatIsTurnedOffIsNotGiven(t *testing.T) {
	for arg, want := range map[string]bool{"--execute": true, "--execute=true": true, "--execute=false": false} {
		cmd := &cobra.Command{}
		cmd.Flags().Bool("execute", false, "")
		if err := cmd.ParseFlags([]string{arg}); err != nil || Given(cmd, "execute") != want {
			t.Errorf("%s: given is not %t: %v", arg, want, err)
		}
	}
}
