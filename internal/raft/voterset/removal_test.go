package voterset

import "testing"

func TestCheckRemoval(t *testing.T) {
	for _, c := range []struct {
		voters    string // + runs, - does not; the first is removed
		isAllowed bool
	}{
		{"+", true}, {"++", true}, {"-+", true}, {"+-", false},
		{"+++", true}, {"-++", true}, {"++-", false},
		{"+++-", true}, {"++++-", true}, {"+++--", false}, {"-+++-", true},
	} {
		isRunning := map[int32]bool{}
		for id, state := range c.voters {
			isRunning[int32(id)] = state == '+'
		}
		if err := CheckRemoval(0, isRunning); (err == nil) != c.isAllowed {
			t.Errorf("%s: %v", c.voters, err)
		}
	}
}
