package internal_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A raw system call that sleeps keeps its thread's share of the scheduler, and the next GC waits for it.
// Only calls on non-blocking sockets cannot sleep.
func TestRawSystemCallsTouchOnlySockets(t *testing.T) {
	raw, seen := regexp.MustCompile(`RawSyscall\w*\(([\w.]+)`), 0
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, call := range raw.FindAllStringSubmatch(string(text), -1) {
			if seen++; call[1] != "unix.SYS_RECVFROM" && call[1] != "unix.SYS_SENDMSG" {
				t.Errorf("%s makes the raw system call %s", path, call[1])
			}
		}
		return err
	})
	if err != nil || seen == 0 {
		t.Fatalf("found %d raw calls: %v", seen, err)
	}
}
