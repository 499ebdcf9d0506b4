package replica

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Segments that were never fsynced reach the disk in any order, so a power cut can leave a copy with the
// right ends and a gap. Recovery accepts that, because compaction leaves gaps too. The move must not.
func TestMoveDoesNotTrustACopyWithAGap(t *testing.T) {
	for name, c := range map[string]struct {
		segment  int
		caughtUp bool
		lose     func(w *moving, path string) error
	}{
		"empty segment":         {2, true, emptyFile},
		"unfinished copy":       {2, false, emptyFile},
		"missing segment":       {2, true, removeFile},
		"missing first segment": {0, true, removeFile},
	} {
		t.Run(name, func(t *testing.T) {
			w := newMoving(t)
			w.do(func() { w.replay(setting("t", "internal.segment.bytes", "500")) })
			w.fill(30)
			w.silent = true
			w.do(func() { must(t, w.MoveTo(w.partition().Name(), "/b")) })
			w.sim.RunFor(2 * time.Second)
			var want []byte
			var path string
			w.do(func() {
				p := w.partition()
				if !c.caughtUp {
					must(t, p.log.future.TruncateTo(75))
				}
				must(t, p.log.future.Flush())
				want, path = content(t, p.Log()), p.log.future.Segments()[c.segment].Path(layout.LogSuffix)
				w.node.Kill()
			})
			w.node, w.silent = w.node.Restart(), false
			must(t, c.lose(w, path))
			w.begin()
			w.sim.RunFor(3 * time.Minute)
			w.expectFolders("after the move", "/b/t-0")
			w.do(func() {
				if got := content(t, w.partition().Log()); !bytes.Equal(got, want) {
					t.Errorf("the moved log has %d bytes, want %d", len(got), len(want))
				}
			})
		})
	}
}

// The power is cut while a move has written many segments and flushed none.
func TestPowerCutDuringAMoveOfManySegments(t *testing.T) {
	cuts := 0
	for operation := 20; operation < 180; operation++ {
		w := newMoving(t)
		for range operation { // another outcome for each cut
			w.sim.Crashes.IntN(2)
		}
		w.do(func() { w.replay(setting("t", "internal.segment.bytes", "500")) })
		w.fill(40)
		var want []byte
		w.do(func() { want = content(t, w.partition().Log()) })
		w.node.Disk().SetWholeFileCrashes(1)
		w.node.CrashAfter(operation)
		w.do(func() { _ = w.MoveTo(TopicPartition{Topic: "t"}, "/b") })
		if !w.sim.RunUntil(3*time.Second, func() bool { return !w.node.Alive() }) {
			break
		}
		cuts++
		w.node = w.node.Restart()
		w.begin()
		w.sim.RunFor(5 * time.Second)
		w.do(func() {
			if got := content(t, w.partition().Log()); !bytes.Equal(got, want) {
				t.Errorf("after a cut at operation %d, the log has %d bytes, want %d", operation, len(got), len(want))
			}
		})
	}
	if cuts < 5 {
		t.Errorf("only %d cuts hit the move", cuts)
	}
}

func removeFile(w *moving, path string) error { return w.node.FS().Remove(path) }

func emptyFile(w *moving, path string) error {
	f, err := w.node.FS().Open(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(0), f.Close())
}
