package console

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/observe/inspect"
)

func TestTheTileOfAGroupsStateLeavesOutWhomItWaitsFor(t *testing.T) {
	var page strings.Builder
	p := &groupPage{Group: &inspect.GroupDetail{State: "PreparingRebalance"}, Trouble: `waits for member "m-1"`}
	if err := templates().ExecuteTemplate(&page, "group", p); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(page.String(), "<b><bdi>waits</bdi> <small>(PreparingRebalance)") {
		t.Error(page.String())
	}
}

func TestTheOverviewNamesAFewTroubledGroups(t *testing.T) {
	all := []problem{
		{Title: "serious", Tone: "warn", isAboutGroup: true},
		{Title: "client", Tone: "plain"},
		{Title: "slow", Tone: "plain", isAboutGroup: true, IsOnlyARow: true},
	}
	for _, id := range []string{"a", "b", "c", "d"} {
		all = append(all, problem{Title: id, Tone: "plain", isAboutGroup: true})
	}
	if got := troubledGroups(all); len(got) != 3 || got[0].Title != "a" || got[2].Title != "c" {
		t.Errorf("got %+v", got)
	}
}
