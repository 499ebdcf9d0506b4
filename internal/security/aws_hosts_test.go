package security

import "testing"

func TestMatchesHost(t *testing.T) {
	for _, c := range []struct {
		pattern, host string
		want          bool
	}{
		{"b-1.msk.example", "B-1.msk.example", true},
		{"*.msk.example", "b-1.msk.example", true},
		{"*.msk.example", "msk.example", false},
		{"*.msk.example", "b-1.notmsk.example", false},
		{"*.msk.example", "b-1.msk.example.other.example", false},
		{"msk.example", "b-1.msk.example", false},
		{"*", "b-1.msk.example", false},
		{"*.", "b-1.msk.example.", false},
	} {
		if got := matchesHost(c.pattern, c.host); got != c.want {
			t.Errorf("%s matches %s: %t", c.pattern, c.host, got)
		}
	}
}
