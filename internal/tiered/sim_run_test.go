package tiered_test

import (
	"maps"
	"strings"
	"testing"

	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// tierRun adds this package's own steps to a TierRun.
type tierRun struct{ *TierRun }

// playTiered plays a directed story, which has no fsyncs in any seed.
func playTiered(t testing.TB, seed int, settings []string, story func(*tierRun)) *tierRun {
	t.Helper()
	return playSeed(t, seed, append([]string{NoDrawnFsyncs}, settings...), story)
}

func playSeed(t testing.TB, seed int, settings []string, story func(*tierRun)) *tierRun {
	t.Helper()
	return &tierRun{PlayTiered(t, seed, settings, func(r *TierRun) { story(&tierRun{r}) })}
}

// hasOrphans reports whether the store or the metadata holds anything but the log's segments. An
// unfinished upload that reaches into the active segment has to wait for that segment.
func (r *tierRun) hasOrphans() bool {
	log, left := r.Log(r.Leading()), maps.Clone(r.Bucket().Objects)
	for _, s := range r.Remote().Segments {
		if s.Next <= log.StartOffset() || s.State != catalog.CopyFinished && s.Next <= log.Copied() {
			return true
		}
		for _, key := range r.Objects.Keys(s) {
			delete(left, key)
		}
	}
	return len(left) > 0
}

// removeFiles deletes the partition's files with a suffix from the disk of a stopped broker.
func (r *tierRun) removeFiles(m *Member, suffix string) {
	for _, name := range m.Machine.Disk().Files() {
		if strings.Contains(name, "/"+WorkloadTopic+"-0/") && strings.HasSuffix(name, suffix) {
			r.Must(m.Machine.Disk().RemoveFile(name))
		}
	}
}
