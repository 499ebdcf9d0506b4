package replica

import (
	"io/fs"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage/stall"
)

// slowDisk lets simulated time pass during the fsyncs of files that a test causes from outside the simulator.
type slowDisk struct {
	*sim.Node
	world *sim.World
	fsync time.Duration
}

func (d *slowDisk) FS() env.FS { return slowFS{d.Node.FS(), d} }

type slowFS struct {
	env.FS
	disk *slowDisk
}

func (f slowFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	file, err := f.FS.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return slowFile{file, f.disk}, nil
}

type slowFile struct {
	env.File
	disk *slowDisk
}

func (f slowFile) Sync() error {
	if fsync := f.disk.fsync; fsync > 0 {
		f.disk.fsync = 0 // for the background jobs
		f.disk.world.RunFor(fsync)
		f.disk.fsync = fsync
	}
	return f.File.Sync()
}

func TestACoordinatorsFsyncIsAStallOnlyIfItHangs(t *testing.T) {
	s := sim.NewWorld(1, sim.Options{})
	w := &world{sim: s, node: s.NewNode("n1")}
	disk := &slowDisk{Node: w.node, world: s}
	w.testManager = newTestManager(t, disk, "/logs", func(done func() bool) { s.RunUntil(time.Second, done) })
	w.replay(brokerRecord(1))
	w.create("t", 1, 1)
	s.RunFor(2 * time.Second)
	log, err := w.CoordinatorLog("t", 0)
	must(t, err)
	flush := func(fsync time.Duration) stall.Reading {
		w.produce("t", AcksLeader, time.Second, 1)
		must(t, log.log().FlushEpochs())
		disk.fsync = fsync
		must(t, log.FlushTo(log.EndOffset()))
		disk.fsync = 0
		return w.logs.Stalls.Reading()
	}

	disk.fsync = time.Second
	must(t, w.logs.CheckpointHighWatermarks())
	disk.fsync = 0
	if got := w.logs.Stalls.SlowCheckpoint(); got != time.Second {
		t.Errorf("a checkpoint took %v", got)
	}
	if got := flush(time.Second); got != (stall.Reading{}) {
		t.Errorf("after a slow fsync: %+v", got)
	}
	if got := flush(3 * stall.Hung); got.Current < stall.Hung {
		t.Errorf("after one that has hung: %+v", got)
	}
}
