package console

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

func TestPageNamesTheGroupsThatWereNotChecked(t *testing.T) {
	type reply = inspect.Reply[condition.GroupSurvey]
	render := func(r reply) string {
		return string(renderHTML(http.StatusOK, "layout", layout{Page: page{Gaps: progressGaps(r)}}).body)
	}
	for want, r := range map[string]reply{
		"The groups of broker 2 were not checked: too &lt;late&gt;.": {Node: 2, Err: errors.New("too <late>")},
		"Not checked among the groups of broker 3: some; others.":    {Node: 3, Value: condition.GroupSurvey{Gaps: []string{"some", "others"}}},
	} {
		if got := render(r); !strings.Contains(got, "This page is incomplete. "+want) {
			t.Errorf("the page lacks %q:\n%s", want, got)
		}
	}
	if got := render(reply{Node: 1}); strings.Contains(got, "incomplete") {
		t.Errorf("a complete survey has a notice:\n%s", got)
	}
}
