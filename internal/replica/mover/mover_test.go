package mover

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
	"github.com/ottla-io/ottla/internal/replica/throttle"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newLog returns a log with one batch for each of the given leader epochs.
func newLog(t *testing.T, n *sim.Node, dir string, epochs ...int32) *storage.Log {
	t.Helper()
	must(t, n.FS().MkdirAll(dir, 0o755))
	settings := storagetest.TopicSettings(storagetest.NodeSettings(t))("t")
	log, err := storage.OpenLog(n, storage.LogOptions{
		Dir: dir, TopicPartition: storage.TopicPartition{Topic: "t"}, Config: storage.LogConfigFrom(settings, time.Hour),
	})
	must(t, err)
	for _, epoch := range epochs {
		b := record.NewBuilder(0, record.None)
		b.Append(n.Now().UnixMilli(), nil, []byte("value"))
		batch, err := b.Build()
		must(t, err)
		_, err = log.AppendAsLeader(batch, epoch, storage.AppendOptions{ProduceVersion: 9})
		must(t, err)
	}
	return log
}

var sourceDir, futureDir = uuid.UUID{1, 1}, uuid.UUID{2, 1}

// replica is two logs, and what a controller has been told about them.
type replica struct {
	log, future *storage.Log
	throttle    *throttle.Throttle
	reports     []uuid.UUID
	accept      func()
}

func (r *replica) Name() storage.TopicPartition { return r.log.TopicPartition() }
func (r *replica) FutureDirectory() uuid.UUID   { return futureDir }
func (r *replica) Throttle() *throttle.Throttle { return r.throttle }
func (r *replica) SetFutureReported(bool)       {}
func (r *replica) Checkpoint(int64) error       { return nil }

func (r *replica) Directory() (uuid.UUID, bool) {
	if r.log == r.future {
		return futureDir, true
	}
	return sourceDir, true
}

func (r *replica) Copy(_ *logcopy.Check, limit int) (int, bool, error) {
	return logcopy.Step(r.log, r.future, limit)
}

func (r *replica) Replace(*logcopy.Check, int) (bool, error) {
	r.log = r.future
	return true, nil
}

func (r *replica) Report(directory uuid.UUID, onAccepted func()) {
	r.reports, r.accept = append(r.reports, directory), onAccepted
}

// reportedMove returns a move whose future log has caught up.
func reportedMove(t *testing.T) (*sim.World, *Mover, *replica) {
	w := sim.NewWorld(1, sim.Options{})
	n := w.NewNode("n")
	r := &replica{log: newLog(t, n, "/a/t-0", 0, 0, 0), future: newLog(t, n, "/b/t-0"), throttle: throttle.New(n, time.Second, 11)}
	r.throttle.SetRate(throttle.Unlimited)
	m := New(n, "mover", Config{StepBytes: 1, Backoff: time.Second, AfterStep: func() {}})
	m.Add(r, r.future)
	if w.RunFor(time.Minute); r.future.EndOffset() != 3 || r.log == r.future || !slices.Equal(r.reports, []uuid.UUID{futureDir}) {
		t.Fatalf("before the controller's response, the copy ends at %d after the reports %v", r.future.EndOffset(), r.reports)
	}
	return w, m, r
}

func TestTheLogsAreSwappedOnceTheControllerKnows(t *testing.T) {
	w, _, r := reportedMove(t)
	r.accept()
	if w.RunFor(time.Minute); r.log != r.future || len(r.reports) != 1 {
		t.Errorf("the replica is in %s after the reports %v", r.log.Dir(), r.reports)
	}
}

func TestACancelledMoveWithdrawsItsReport(t *testing.T) {
	w, m, r := reportedMove(t)
	m.Drop(r.Name())
	r.accept()
	if w.RunFor(time.Minute); r.log == r.future || !slices.Equal(r.reports, []uuid.UUID{futureDir, sourceDir}) {
		t.Errorf("the replica is in %s after the reports %v", r.log.Dir(), r.reports)
	}
}
