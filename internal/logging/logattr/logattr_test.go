package logattr

import "testing"

func TestList(t *testing.T) {
	for n, want := range map[int]string{
		0:    "[]",
		2:    "[0,0]",
		10:   "[0,0,0,0,0,0,0,0,0,0]",
		1000: "[0,0,0,0,0,0,0,0,0,0,+990]",
	} {
		if got := List(make([]int32, n)).String(); got != want {
			t.Errorf("%d items: got %s, want %s", n, got, want)
		}
	}
}
