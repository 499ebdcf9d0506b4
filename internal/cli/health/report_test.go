package health

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/survey"
)

func TestTheCommandThatSkipsARecordNamesTheSurveyedCluster(t *testing.T) {
	cmd := new(cobra.Command)
	for _, name := range []string{"bootstrap-server", "bootstrap-controller", "command-config"} {
		cmd.Flags().String(name, "", "")
	}
	if err := cmd.ParseFlags([]string{"--bootstrap-server", "staging:9092", "--command-config", "staging.properties"}); err != nil {
		t.Fatal(err)
	}
	s := Survey{Survey: new(survey.Survey)}
	s.Groups = []condition.GroupProgress{{ID: "billing", KnowsWaits: true, Members: 1, Backlogs: []condition.Backlog{{Topic: "orders", Offset: 5, End: 9, IsStuck: true}}}}
	var out strings.Builder
	s.Report(cmd).Print(&out)
	const want = "--topic orders:0 --to-offset 6 --execute --force --bootstrap-server staging:9092 --command-config staging.properties\n"
	if !strings.Contains(out.String(), want) {
		t.Errorf("the report lacks %q:\n%s", want, &out)
	}
}

func TestOnlyATableWithABlockedGroupHasAdvice(t *testing.T) {
	for _, isBlocked := range []bool{false, true} {
		s := Survey{Survey: new(survey.Survey)}
		s.Groups = []condition.GroupProgress{{ID: "ledger", Members: 1, Backlogs: []condition.Backlog{{Topic: "payments", IsBlocked: isBlocked}}}}
		var out strings.Builder
		s.Report(new(cobra.Command)).Print(&out)
		if strings.Contains(out.String(), "read the log of its producer") != isBlocked {
			t.Errorf("blocked is %v:\n%s", isBlocked, &out)
		}
	}
}
