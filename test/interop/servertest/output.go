package servertest

import (
	"regexp"
	"testing"
	"time"
)

// WaitForMatch waits until the log matches a regular expression.
func (s *Server) WaitForMatch(t testing.TB, pattern string) {
	t.Helper()
	re, timeout := regexp.MustCompile(pattern), time.After(90*time.Second)
	for poll := time.Tick(20 * time.Millisecond); !re.MatchString(s.Log()); {
		select {
		case <-poll:
		case <-timeout:
			t.Fatalf("the server's log does not match %s:\n%s", pattern, tail(s.Log(), 60))
		}
	}
}
