package plural

import "testing"

func TestListCountsTheNamesThatItLeavesOut(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	for n, want := range []string{"", "a", "a, b", "a, b and 1 more", "a, b and 2 more"} {
		if got := List(names[:n], 2); got != want {
			t.Errorf("List of %d names = %q, want %q", n, got, want)
		}
	}
}
