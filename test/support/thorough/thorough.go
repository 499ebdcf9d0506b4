// Package thorough marks the tests that take too long for every change. They run with the build tag
// thorough, as in .ci/release. Only tests call it, and it never changes what a test checks.
package thorough

import (
	"os"
	"testing"
)

// Only skips the test without that tag.
func Only(t testing.TB) {
	t.Helper()
	if !IsOn {
		t.Skip("needs -tags thorough")
	}
}

// Lacks skips a test for which the machine lacks a tool or a right. Under .ci/release it fails the test instead, because
// that skip would count as a pass.
func Lacks(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("OTTLA_TEST_LACKS_NOTHING") != "" {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}
