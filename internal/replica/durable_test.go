package replica

import (
	"errors"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
)

// slowSegments is a node on which something happens during the next fsync of a segment, too late to be covered by it.
type slowSegments struct {
	*sim.Node
	meanwhile func()
}

func (n *slowSegments) FS() env.FS { return slowSegmentsFS{n.Node.FS(), n} }

type slowSegmentsFS struct {
	env.FS
	n *slowSegments
}

func (f slowSegmentsFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	file, err := f.FS.Open(name, flag, perm)
	if err == nil && strings.HasSuffix(name, ".log") {
		file = slowSegment{file, f.n}
	}
	return file, err
}

type slowSegment struct {
	env.File
	n *slowSegments
}

func (f slowSegment) Sync() error {
	err := f.File.Sync()
	if meanwhile := f.n.meanwhile; meanwhile != nil {
		f.n.meanwhile = nil
		meanwhile()
	}
	return err
}

// A second abort marker is committed during the fsync for the first. The power fails once both are answered.
func TestAnAbortDuringAnFsyncSurvivesAPowerCut(t *testing.T) {
	for seed := range uint64(10) {
		s := sim.NewWorld(seed, sim.Options{})
		run := func(done func() bool) { s.RunUntil(time.Second, done) }
		node := &slowSegments{Node: s.NewNode("n1")}
		m := newTestManager(t, node, "/logs", run)
		must(t, node.FS().SyncDir("/"))
		p, answers := m.create("t", 1, 1), 0
		abort := func() {
			_, err := p.Log().AppendAsLeader(records(1), 0, AppendOptions{ProduceVersion: 9})
			must(t, err)
			p.Log().SetHighWatermark(p.Log().EndOffset())
			p.FlushAbort(time.Minute, func(err error) {
				must(t, err)
				answers++
			})
		}
		s.RunFor(time.Second)
		node.meanwhile = abort
		abort()
		run(func() bool { return answers == 2 })
		node.Crash()
		m = newTestManager(t, node.Restart(), "/logs", run)
		if end := m.create("t", 1, 1).Log().EndOffset(); answers != 2 || end != 2 {
			t.Fatalf("seed %d: %d markers were answered, and %d have survived", seed, answers, end)
		}
	}
}

// A coordinator's fsync runs outside its queue, so the replica may become a follower and truncate first.
func TestAnFsyncDoesNotVouchForTruncatedRecords(t *testing.T) {
	w := newWorld(t)
	p := w.create("t", 1, 1, 2)
	log, err := w.CoordinatorLog("t", 0)
	must(t, err)
	_, err = log.AppendAsLeader(0, records(1))
	must(t, err)
	w.replay(change(1, 2, 2))
	must(t, p.TruncateDiverged(1, 0, 0))
	if err := log.FlushTo(1); !errors.Is(err, kerr.NotLeaderOrFollower) {
		t.Errorf("the fsync of a truncated record returns %v", err)
	}
}
