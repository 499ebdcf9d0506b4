package storage_test

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
)

// interleaving is the env of a simulated node whose jobs overlap. In the simulator a job is one event, so nothing happens
// during its fsyncs. Here each job is a goroutine that pauses before and after each fsync, and before each rename and
// removal. The seed decides for how many turns of the other jobs it pauses. A job that waits for a lock really waits.
//
// With one thread, a seed nearly always repeats its run. A run that differs is still one that a node could have.
type interleaving struct {
	*sim.Node
	world *sim.World

	mu     sync.Mutex // guards the world and these fields
	turn   int
	paused []pausedJob
	jobs   int
	isOver bool
}

type pausedJob struct {
	until  int
	resume chan struct{}
}

// locked returns the result of fn, which may use the world.
func locked[T any](s *interleaving, fn func() T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fn()
}

func (s *interleaving) intN(n int) int {
	return locked(s, func() int { return s.world.Workload.IntN(n) })
}

// pause lets other jobs run. Most pauses are short, and some outlast several rolls.
func (s *interleaving) pause() { <-locked(s, s.enqueue) }

func (s *interleaving) enqueue() chan struct{} {
	resume := make(chan struct{})
	if s.isOver {
		close(resume)
		return resume
	}
	length := s.world.Scheduling.IntN([]int{1, 3, 10, 60}[s.world.Scheduling.IntN(4)])
	s.paused = append(s.paused, pausedJob{s.turn + length, resume})
	return resume
}

// run gives so many turns. Each resumes the job whose pause ends first, and lets some time pass.
func (s *interleaving) run(turns int) error {
	for range turns {
		if err := s.await(func() bool { return len(s.paused) > 0 }); err != nil {
			return err
		}
		s.mu.Lock()
		s.world.RunFor(s.world.Scheduling.Between(0, time.Second))
		slices.SortStableFunc(s.paused, func(a, b pausedJob) int { return a.until - b.until })
		next := s.paused[0]
		s.paused, s.turn = s.paused[1:], max(s.turn+1, next.until)
		s.mu.Unlock()
		close(next.resume)
	}
	return s.await(func() bool { return len(s.paused) > 0 })
}

// await yields the thread until the jobs can go no further, and a condition holds.
func (s *interleaving) await(cond func() bool) error {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		for range 4 {
			runtime.Gosched()
		}
		if locked(s, cond) {
			return nil
		}
	}
	return errors.New("all jobs wait for each other")
}

// cutPower calls before at the instant of the cut, and waits until the jobs have failed.
func (s *interleaving) cutPower(before func()) error {
	s.mu.Lock()
	before()
	s.Crash()
	s.isOver = true
	for _, job := range s.paused {
		close(job.resume)
	}
	s.mu.Unlock()
	return s.await(func() bool { return s.jobs == 0 })
}

// start is Go for a caller that holds mu.
func (s *interleaving) start(fn func()) {
	s.jobs++
	resume := s.enqueue()
	go func() {
		defer func() {
			if p := recover(); p != nil {
				panic(fmt.Sprintf("seed %d: %v", s.world.Seed(), p))
			}
		}()
		<-resume
		fn()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.jobs--
	}()
}

func (s *interleaving) Go(_ string, fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.start(fn)
}

func (s *interleaving) AfterFunc(d time.Duration, fn func()) env.Timer {
	return interleavedTimer{s, locked(s, func() env.Timer { return s.Node.AfterFunc(d, func() { s.start(fn) }) })}
}

func (s *interleaving) Now() time.Time           { return locked(s, s.Node.Now) }
func (s *interleaving) Monotonic() time.Duration { return locked(s, s.Node.Monotonic) }
func (s *interleaving) Logger() *slog.Logger     { return slog.New(slog.DiscardHandler) }
func (s *interleaving) FS() env.FS               { return interleavedFS{s.Node.FS(), s} }

// fsync covers only what was written before it, and not what the other jobs write until it returns.
func (s *interleaving) fsync(sync func() error) error {
	s.pause()
	defer s.pause()
	return locked(s, sync)
}

type interleavedTimer struct {
	s     *interleaving
	timer env.Timer
}

func (t interleavedTimer) Stop() bool { return locked(t.s, t.timer.Stop) }

// interleavedFS has the operations of an open log and its journal.
type interleavedFS struct {
	env.FS
	s *interleaving
}

func (f interleavedFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	file, err := f.FS.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return interleavedFile{file, f.s}, nil
}

func (f interleavedFS) Stat(name string) (fs.FileInfo, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.FS.Stat(name)
}

func (f interleavedFS) Rename(from, to string) error {
	f.s.pause()
	return locked(f.s, func() error { return f.FS.Rename(from, to) })
}

func (f interleavedFS) Remove(name string) error {
	f.s.pause()
	return locked(f.s, func() error { return f.FS.Remove(name) })
}

func (f interleavedFS) SyncDir(name string) error {
	return f.s.fsync(func() error { return f.FS.SyncDir(name) })
}

type interleavedFile struct {
	env.File
	s *interleaving
}

func (f interleavedFile) ReadAt(b []byte, at int64) (int, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.File.ReadAt(b, at)
}

func (f interleavedFile) WriteAt(b []byte, at int64) (int, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.File.WriteAt(b, at)
}

func (f interleavedFile) Size() (int64, error) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	return f.File.Size()
}

func (f interleavedFile) Truncate(size int64) error {
	return locked(f.s, func() error { return f.File.Truncate(size) })
}

func (f interleavedFile) Punch(from, to int64) error {
	return locked(f.s, func() error { return f.File.Punch(from, to) })
}

func (f interleavedFile) Close() error { return locked(f.s, f.File.Close) }
func (f interleavedFile) Sync() error  { return f.s.fsync(f.File.Sync) }
