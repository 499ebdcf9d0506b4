package group

import (
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"
	"weak"
)

func TestLinesAboutCommitsAreBounded(t *testing.T) {
	var lines commitLines
	for hour, c := range []struct{ commits, groups, want int }{
		{5000, 1, maxCommitLinesPerGroup},
		{5000, 5000, maxCommitLines},
		{900, 300, 900}, // three resets of all groups
	} {
		logged := 0
		for i := range c.commits {
			ok, _ := lines.take(time.Duration(hour)*time.Hour, strconv.Itoa(i%c.groups), "User:a")
			if ok {
				logged++
			}
		}
		if logged != c.want {
			t.Errorf("%+v: %d lines", c, logged)
		}
	}
}

func TestLinesAboutCommitsKeepNoGroupID(t *testing.T) {
	var lines commitLines
	id := strings.Repeat("g", 32_000)
	kept := weak.Make(unsafe.StringData(id))
	lines.take(0, id, "User:a")
	runtime.GC()
	if kept.Value() != nil {
		t.Error("the id is still in memory, and no limit counts it")
	}
	runtime.KeepAlive(&lines)
}
