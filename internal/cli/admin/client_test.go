package admin

import (
	"strings"
	"testing"
)

func TestParseBootstrap(t *testing.T) {
	for _, tc := range []struct{ list, want string }{
		{"localhost:9092", "localhost:9092"},
		{"a:1, b:2,", "a:1 b:2"},
		{"[::1]:9092", "[::1]:9092"},
		{"PLAINTEXT://host:9092", "host:9092"},
		{"localhost", "error"},
		{"localhost:0", "error"},
		{"localhost:x", "error"},
		{":9092", "localhost:9092"},
		{"::1:9092", "error"},
		{",", "error"},
	} {
		seeds, err := ParseBootstrap(tc.list)
		got := strings.Join(seeds, " ")
		if err != nil {
			got = "error"
		}
		if got != tc.want {
			t.Errorf("%q: %s (%v), want %s", tc.list, got, err, tc.want)
		}
	}
}
