package topic

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseAssignment(t *testing.T) {
	for _, tc := range []struct {
		list, wantErr string
		want          [][]int32
	}{
		{"", "", nil},
		{"1:2,2:3", "", [][]int32{{1, 2}, {2, 3}}},
		{"1 : 2", "", [][]int32{{1, 2}}},
		{"1:1", "--replica-assignment: partition 0 lists broker 1 twice", nil},
		{"1:2,3", "--replica-assignment: partition 1 has 1 replicas, but partition 0 has 2", nil},
		{"x", `--replica-assignment: "x" is not a broker id`, nil},
	} {
		got, err := parseAssignment(tc.list)
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != tc.wantErr || !cmp.Equal(got, tc.want) {
			t.Errorf("%q: %v %q, want %v %q", tc.list, got, text, tc.want, tc.wantErr)
		}
	}
}
