package space

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
)

func TestReserveScalesWithTheVolume(t *testing.T) {
	for total, want := range map[int64]int64{64 << 20: 16 << 20, 256 << 20: 32 << 20, 10000 << 20: 100 << 20, 8 << 40: 1 << 30} {
		if got := ReserveOf(-1, total); got != want {
			t.Errorf("the reserve of %d bytes is %d, want %d", total, got, want)
		}
	}
}

// testEnv is a simulated machine that counts its statfs calls, can hide its disk's limit from them as
// a quota does, and calls onSleep instead of blocking.
type testEnv struct {
	*sim.Node
	statfsCalls int
	quota       bool
	onSleep     func()
}

type testFS struct {
	env.FS
	e *testEnv
}

func (e *testEnv) FS() env.FS          { return testFS{e.Node.FS(), e} }
func (e *testEnv) Sleep(time.Duration) { e.onSleep() }

func (f testFS) Usage(dir string) (total, usable int64, err error) {
	if f.e.statfsCalls++; f.e.quota {
		return 1 << 40, 1 << 40, nil
	}
	return f.FS.Usage(dir)
}

func (e *testEnv) setCapacity(bytes int64) { e.Disk().SetFaults(sim.DiskFaults{Capacity: bytes}) }

// start returns a Monitor of /data that has written its ballast.
func start(t *testing.T) (*sim.World, *testEnv, *Monitor) {
	t.Helper()
	w := sim.NewWorld(1, sim.Options{})
	e := &testEnv{Node: w.NewNode("n")}
	if err := e.FS().Mkdir("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	m := NewMonitor(e, Options{Reserve: -1, Sleeper: e})
	m.Add("/data", "/data")
	m.Start()
	w.RunFor(time.Minute)
	return w, e, m
}

func write(m *Monitor, name string, size int) error {
	f, err := m.FS().Open(name, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, size), 0)
	return errors.Join(err, f.Close())
}

func TestIdleVolumeIsNotMeasured(t *testing.T) {
	w, e, m := start(t)
	before := e.statfsCalls
	err := write(m, "/data/checkpoint", 100)
	if w.RunFor(time.Hour); err != nil || m.Volume("/data").Admit(Produced) != nil || e.statfsCalls != before {
		t.Errorf("%d calls of statfs, error %v", e.statfsCalls-before, err)
	}
	if w.RunFor(time.Hour); e.statfsCalls != before+1 {
		t.Errorf("an append was followed by %d calls of statfs", e.statfsCalls-before)
	}
}

func TestWriteThatCannotBeUndoneWaits(t *testing.T) {
	_, e, m := start(t)
	e.setCapacity(maxBallast)
	sleeps := 0
	e.onSleep = func() { sleeps++; e.setCapacity(3 * maxBallast) }
	if err := write(m, "/data/quorum-state", 100); err != nil || sleeps != 0 {
		t.Errorf("with a ballast: %v after %d pauses", err, sleeps)
	}
	if err := write(m, "/data/leader-epoch-checkpoint", 2*maxBallast); err != nil || sleeps != 1 {
		t.Errorf("without a ballast: %v after %d pauses", err, sleeps)
	}
	if err := write(m, "/data/0.log.cleaned", 100); !errors.Is(err, ErrFull) {
		t.Errorf("the cleaner's write returned %v", err)
	}
	e.onSleep = m.Stop
	if err := write(m, "/data/snapshot", 2*maxBallast); !e.FS().IsNoSpace(err) {
		t.Errorf("at a shutdown: %v", err)
	}
}

func TestQuotaCountsAsFullUntilAWriteSucceeds(t *testing.T) {
	w, e, m := start(t)
	e.quota = true
	e.setCapacity(maxBallast)
	if err := write(m, "/data/0.log", 100); !errors.Is(err, ErrFull) {
		t.Errorf("the append returned %v", err)
	}
	if w.RunFor(time.Minute); m.Volume("/data").Allows(Produced) {
		t.Error("the volume admits producers")
	}
	e.setCapacity(1 << 30)
	if w.RunFor(2 * time.Second); !m.Volume("/data").Allows(Produced) {
		t.Error("the volume has not resumed")
	}
}
