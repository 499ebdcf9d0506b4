package admin

import (
	"testing"
)

func TestTopicPattern(t *testing.T) {
	for _, tc := range []struct {
		pattern, topic string
		want           bool
	}{
		{"orders", "orders", true},
		{"orders", "orders2", false},
		{"order.", "orders", false},
		{"order.?", "orders", true},
		{"a.b", "a.b", true},
		{"a.b,c.*", "a-b", false},
		{"a.b,c.*", "cd", true},
		{"a,b", "b", true},
		{`"a" , b`, "a", true},
		{"a|bc", "abc", false},
		{".*", "", true},
	} {
		re, err := TopicPattern(tc.pattern)
		if err != nil || re.MatchString(tc.topic) != tc.want {
			t.Errorf("%q matches %q: %t, want %t (%v)", tc.pattern, tc.topic, !tc.want, tc.want, err)
		}
	}
	if _, err := TopicPattern("["); err == nil || err.Error() != "topic pattern [ is malformed; use a regular expression" {
		t.Errorf("invalid pattern: %v", err)
	}
}
