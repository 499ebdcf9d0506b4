package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

const (
	minPoll, maxPoll = 20 * time.Millisecond, time.Second
	// maxRaises bounds how often the default throttle doubles.
	maxRaises = 4
	// plainProgress is the time between progress lines where no bar can be drawn.
	plainProgress = 10 * time.Second
)

// batchState is one look at a batch.
type batchState struct {
	*disks
	running map[partition]reassignment
}

func (r *run) poll(ctx context.Context, batch []flight) (s batchState, err error) {
	if err = errors.Join(r.checkOwner(ctx), r.refreshNodes(ctx)); err != nil {
		return s, err
	}
	if s.running, err = r.reassignments(ctx); err != nil {
		return s, err
	}
	involved := slices.DeleteFunc(r.liveBrokers(), func(id int32) bool {
		return !slices.ContainsFunc(batch, func(f flight) bool {
			return slices.Contains(f.From, id) || slices.Contains(f.To, id)
		})
	})
	s.disks, err = r.describeDisks(ctx, involved, partitionsOf(batch))
	return s, err
}

// relocating says whether a broker is copying the replica of f to the directory that f names.
func (s batchState) relocating(f *flight, broker int32) bool {
	future, ok := s.log(f.partition, broker, true)
	return ok && s.dirs[broker][future.dir].Path == f.Dirs[broker]
}

// transfer is the copy of one log: to another broker, or with future to another directory.
type transfer struct {
	partition
	broker int32
	future bool
}

// sizes are those of the two logs of a transfer.
type sizes struct{ source, copy int64 }

// transfers returns whether f still runs, and adds its copies to all.
func (s batchState) transfers(f *flight, all map[transfer]sizes) (runs bool) {
	var source int64
	for _, id := range f.From {
		l, _ := s.log(f.partition, id, false)
		source = max(source, l.size)
	}
	if runs = f.ours(s.running); runs {
		for _, id := range f.added() {
			l, _ := s.log(f.partition, id, false)
			all[transfer{f.partition, id, false}] = sizes{source, l.size}
		}
	}
	for _, id := range f.relocated() {
		if s.relocating(f, id) {
			future, _ := s.log(f.partition, id, true)
			runs, all[transfer{f.partition, id, true}] = true, sizes{source, future.size}
		}
	}
	return runs
}

// watch follows the progress of a batch in windows of an eighth of --stall-timeout. The lowest backlog
// of a window is compared with that of the one before, because Kafka's throttle copies in bursts.
type watch struct {
	window, progressed time.Time // when the window began, and when the last one with progress ended
	last               map[transfer]sizes
	// backlog is what the sources have grown minus what the copies have. The difference of the sizes
	// would not do: compaction and retention shrink each log at times of their own.
	backlog          int64
	lowest, previous int64
	moves            int  // that ran when the window began
	written          bool // a source has grown since progressed
	copied           bool // so has a copy
	told             bool
	sawThrottles     bool // the last look found all of them set
	downSince        map[int32]time.Time
}

// observe takes the present sizes, and returns an estimate of the bytes that are left to copy.
func (w *watch) observe(now map[transfer]sizes) (left int64) {
	for t, is := range now {
		left += max(0, is.source-is.copy)
		if was, ok := w.last[t]; ok {
			written := max(0, is.source-was.source)
			w.backlog, w.written = w.backlog+written-max(0, is.copy-was.copy), w.written || written > 0
			w.copied = w.copied || is.copy > was.copy
		}
	}
	w.last = now
	return left
}

// restart begins a window that is compared with the present.
func (w *watch) restart(moves int) {
	w.window, w.lowest, w.previous, w.moves = time.Now(), w.backlog, w.backlog, moves
}

// stalled says whether the last observation ends a window without progress.
func (w *watch) stalled(moves int, window time.Duration) bool {
	w.lowest = min(w.lowest, w.backlog)
	if time.Since(w.window) < window {
		return false
	}
	lowest, progress := w.lowest, w.lowest < w.previous || moves < w.moves
	w.restart(moves)
	if w.previous = lowest; progress {
		w.progressed, w.written = time.Now(), false
		w.copied = false
	}
	return !progress
}

// await waits until the journal's batch has ended. It cancels and returns the moves to a broker that
// stays down, and fails if the others make no progress for --stall-timeout.
func (r *run) await(ctx context.Context) (abandoned map[partition]bool, err error) {
	abandoned = map[partition]bool{}
	batch := slices.Clone(r.journal.Batch)
	w := watch{downSince: map[int32]time.Time{}}
	var planned int64
	for _, f := range batch {
		planned += f.bytes()
	}
	for pause := minPoll; len(batch) > 0; pause = min(pause*3/2, maxPoll, r.stallTimeout/8) {
		var state batchState
		if err := r.retry(ctx, func() (err error) { state, err = r.poll(ctx, batch); return err }); err != nil {
			return nil, err
		}
		transfers := map[transfer]sizes{}
		batch = slices.DeleteFunc(batch, func(f flight) bool { return !state.transfers(&f, transfers) })
		left := w.observe(transfers)
		if len(batch) == 0 {
			break
		}
		r.meter.show(r, "", max(0, planned-left))
		stranded, waiting := r.stranded(&w, batch)
		if err := r.cancelFlights(ctx, stranded); err != nil {
			return nil, err
		}
		for _, f := range stranded {
			abandoned[f.partition] = true
		}
		batch = slices.DeleteFunc(batch, func(f flight) bool { return abandoned[f.partition] })
		if waiting || w.window.IsZero() {
			w.restart(len(batch))
			w.progressed, w.written = time.Now(), false
		} else if w.stalled(len(batch), r.stallTimeout/8) {
			if err := r.handleStall(ctx, &w, batch, left); err != nil {
				return nil, err
			}
		}
		if err := r.sleepThrottled(ctx, &w, batch, pause); err != nil {
			return nil, err
		}
	}
	return abandoned, nil
}

// stranded returns the moves whose target has been down for --stall-timeout. waiting says that
// some target is down.
func (r *run) stranded(w *watch, batch []flight) (stranded []flight, waiting bool) {
	for _, f := range batch {
		for _, id := range f.added() {
			if r.up(id) {
				delete(w.downSince, id)
				continue
			}
			if waiting = true; w.downSince[id].IsZero() {
				w.downSince[id] = time.Now()
				r.warn("Waiting up to %v for broker %d to come back.", r.downTimeout, id)
			}
			if time.Since(w.downSince[id]) > r.downTimeout {
				r.giveUpOn([]int32{id})
				stranded = append(stranded, f)
				break
			}
		}
	}
	return stranded, waiting
}

// handleStall deals with a window without progress. If producers write to the moving partitions, the
// throttle is the likely cause, and the default one doubles. It is not the cause if nothing is copied at all.
func (r *run) handleStall(ctx context.Context, w *watch, batch []flight, left int64) error {
	expired, outrun := time.Since(w.progressed) > r.stallTimeout, r.throttle != noThrottle && w.written && w.copied
	names := some(batch, func(f flight) string { return f.String() })
	switch {
	case expired && outrun:
		return fmt.Errorf("the moves of %s have not gained on their producers for %v; use a --throttle well above the rate "+
			"of writes to these partitions times their replication factor, or a smaller --batch-size", names, r.stallTimeout)
	case expired:
		return fmt.Errorf("the moves of %s have made no progress for %v, with %s left; see `ottla explain partition %s`",
			names, r.stallTimeout, plural.Bytes(left), batch[0].partition)
	case !outrun:
		return nil
	}
	if !r.ownThrottle && r.raises < maxRaises {
		r.throttle *= 2
		raised, err := r.setRates(ctx)
		if raised {
			r.warn("The moves do not gain on their producers, so the throttle rises to %s/s.", plural.Bytes(r.throttle))
			r.raises, w.progressed = r.raises+1, time.Now()
			w.copied = false
			w.restart(len(batch))
		}
		if raised || err != nil {
			return err
		}
		r.throttle /= 2 // all the brokers have rates of their own
	}
	if !w.told {
		w.told = true
		r.warn("The moves of %s do not gain on their producers. Repeat the command with a higher --throttle; "+
			"it takes over from this one.", names)
	}
	return nil
}

// meter counts the progress of a run, and shows it.
type meter struct {
	plans int
	// Of the present plan:
	moves, totalMoves int
	bytes, totalBytes int64
	// Of the run:
	changed  int
	copied   int64
	lastLine time.Time
}

func (m *meter) begin(moves []balance.Move) {
	m.plans++
	m.moves, m.totalMoves, m.bytes, m.totalBytes, m.lastLine = 0, len(moves), 0, 0, time.Now()
	for i := range moves {
		m.totalBytes += moves[i].Bytes()
	}
}

func (m *meter) resume(batch []flight) {
	m.totalMoves, m.lastLine = len(batch), time.Now()
	for _, f := range batch {
		m.totalBytes += f.bytes()
	}
}

func (m *meter) arrived(f *flight) { m.changed, m.copied = m.changed+1, m.copied+f.bytes() }

// after returns what is left of the plan once some further moves are done.
func (m *meter) after(moves []balance.Move) *balance.Remainder {
	then := *m
	then.advance(moves)
	return &balance.Remainder{Moves: then.totalMoves - then.moves, Bytes: then.totalBytes - then.bytes}
}

func (m *meter) advance(moves []balance.Move) {
	m.moves += len(moves)
	for i := range moves {
		m.bytes += moves[i].Bytes()
	}
}

// show draws the bar, or now and then prints a line. inBatch is what the running batch has copied.
func (m *meter) show(r *run, remark string, inBatch int64) {
	label := fmt.Sprintf("%d/%d partitions", m.moves, m.totalMoves)
	if remark != "" {
		label += ", " + remark
	}
	r.bar.Set(label, m.bytes+inBatch, m.totalBytes)
	if r.bar == nil && time.Since(m.lastLine) >= plainProgress {
		m.lastLine = time.Now()
		r.warn("Copied %s of %s (%s)", plural.Bytes(m.bytes+inBatch), plural.Bytes(m.totalBytes), label)
	}
}
