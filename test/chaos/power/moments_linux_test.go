package power

import (
	"context"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// linger varies the moment of a cut.
func (w *world) linger(atMost time.Duration) {
	time.Sleep(time.Duration(w.random.Int64N(int64(atMost))))
}

// awaitChange returns when the journal has changed in some way between two looks.
func (m *machine) awaitChange(ctx context.Context, what string, hasChanged func(before, now journalState) bool) error {
	now := m.journal()
	return beside.Until(ctx, what, 2*time.Millisecond, func() bool {
		before := now
		now = m.journal()
		return hasChanged(before, now)
	})
}

// stepBlocks is more than a file system's own bookkeeping adds or takes.
const stepBlocks = 128 << 10 / 512

func hasGrown(before, now journalState) bool  { return now.blocks >= before.blocks+stepBlocks }
func hasShrunk(before, now journalState) bool { return now.blocks <= before.blocks-stepBlocks }
func hasNewLap(before, now journalState) bool { return now.starts != before.starts }

func (w *world) awaitAnyTime(context.Context, []*machine) error {
	w.linger(2 * time.Second)
	return nil
}

func (w *world) awaitGrowth(ctx context.Context, machines []*machine) error {
	w.load.beginBurst()
	defer w.linger(100 * time.Millisecond)
	return machines[0].awaitChange(ctx, "the journal to grow", hasGrown)
}

// awaitTurnover returns early in a lap, while the segments of the lap before are being fsynced.
func (w *world) awaitTurnover(ctx context.Context, machines []*machine) error {
	w.load.beginBurst()
	defer w.linger(300 * time.Millisecond)
	return machines[0].awaitChange(ctx, "a new lap", hasNewLap)
}

// awaitWipe fills a long lap, and lets short ones follow. The wipe returns the grown part of the half to the
// file system, and then zeroes the rest for some seconds.
func (w *world) awaitWipe(ctx context.Context, machines []*machine) error {
	if err := w.awaitGrowth(ctx, machines); err != nil {
		return err
	}
	if err := machines[0].awaitChange(ctx, "a new lap", hasNewLap); err != nil {
		return err
	}
	w.load.endBurst()
	defer w.linger(2 * time.Second)
	return machines[0].awaitChange(ctx, "the journal to shrink", hasShrunk)
}

// awaitRecovery starts the machines, and returns at one of the first fsyncs. A recovery has more than one
// fsync for each log.
func (w *world) awaitRecovery(ctx context.Context, machines []*machine) error {
	disk := &machines[0].disk
	goal := disk.Fsyncs() + 1 + w.random.Int64N(int64(wide.Partitions)*2)
	if err := w.Start(); err != nil {
		return err
	}
	return beside.Until(ctx, "the recovery's fsyncs", 200*time.Microsecond, func() bool { return disk.Fsyncs() >= goal })
}
