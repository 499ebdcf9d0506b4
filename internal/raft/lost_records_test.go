package raft

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/recovery"
	"github.com/ottla-io/ottla/internal/record"
)

// soleVoter is a cluster of one voter, whose metadata log has small segments.
type soleVoter struct {
	*cluster
	*testing.T
	voter *peer
}

// newSoleVoter commits some batches. Odd seeds have a dynamic quorum, and even ones a static quorum.
func newSoleVoter(t *testing.T, seed uint64, brokers, standbys int) *soleVoter {
	c := &cluster{world: sim.NewWorld(seed, sim.Options{}), kraft: int16(seed % 2), onDisk: true, standbys: standbys, fail: t.Fatalf}
	c.tune = func(cfg *Config) {
		cfg.SegmentBytes = 400
		cfg.AutoJoin = cfg.Voter && standbys > 0
	}
	c.add(1, brokers)
	for _, p := range c.peers {
		p.start()
	}
	s := &soleVoter{c, t, c.peers[0]}
	s.world.RunFor(20 * time.Second)
	for range 12 {
		s.append()
		s.world.RunFor(time.Second)
	}
	return s
}

func (s *soleVoter) append() {
	if q := s.voter.q; s.voter.leads() {
		if _, err := q.PrepareAppend(q.election.Epoch, noOps(1)); err == nil {
			q.SchedulePreparedAppend()
		}
	}
}

// stop shuts the voter down, and returns its high watermark.
func (s *soleVoter) stop() int64 {
	committed := s.voter.q.highWatermark
	s.voter.q.Shutdown(func() {})
	s.world.RunFor(10 * time.Second)
	s.voter.kill()
	return committed
}

// restart returns the fault with which the voter has stopped, or nil.
func (s *soleVoter) restart() error {
	s.voter.restart()
	s.world.RunFor(20 * time.Second)
	return s.voter.fault
}

func (s *soleVoter) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *soleVoter) segments() (paths []string) {
	entries, err := s.voter.node.FS().ReadDir(s.voter.cfg.LogDir())
	s.must(err)
	for _, e := range entries {
		if _, ok := raftlog.SegmentBase(e.Name()); ok {
			paths = append(paths, filepath.Join(s.voter.cfg.LogDir(), e.Name()))
		}
	}
	return paths
}

// damage stops the voter, changes its segments, and returns its high watermark from before.
func (s *soleVoter) damage(change func(s *soleVoter, segments []string)) int64 {
	committed := s.stop()
	s.voter.node = s.voter.node.Restart()
	change(s, s.segments())
	return committed
}

func (s *soleVoter) remove(paths ...string) {
	for _, path := range paths {
		s.must(s.voter.node.FS().Remove(path))
	}
}

var losses = map[string]func(s *soleVoter, segments []string){
	"a flipped byte":     func(s *soleVoter, all []string) { s.must(s.voter.node.Disk().Corrupt(all[1], 70, 1)) },
	"an emptied segment": func(s *soleVoter, all []string) { s.must(s.voter.node.Disk().WriteFile(all[1], nil, 0o644)) },
	"the first segment":  func(s *soleVoter, all []string) { s.remove(all[0]) },
	"a middle segment":   func(s *soleVoter, all []string) { s.remove(all[1]) },
	"the last segment":   func(s *soleVoter, all []string) { s.remove(all[len(all)-1]) },
	"all segments":       func(s *soleVoter, all []string) { s.remove(all...) },
}

func forEachLoss(t *testing.T, brokers int, test func(s *soleVoter, committed int64)) {
	for name, loss := range losses {
		for seed, quorum := range []string{"static", "dynamic"} {
			t.Run(name+" "+quorum, func(t *testing.T) {
				s := newSoleVoter(t, uint64(seed), brokers, 0)
				s.voter.badDisk = true
				committed := s.damage(loss)
				for start := range 3 {
					if err := s.restart(); err == nil || !strings.Contains(err.Error(), "metadata-quorum recover") {
						t.Fatalf("start %d ends with %v", start+1, err)
					}
					if q := s.voter.q; q != nil {
						q.WhenAdmitted(func() { t.Error("the node has reported its start") })
					}
					s.voter.kill()
				}
				s.voter.node = s.voter.node.Restart()
				test(s, committed)
			})
		}
	}
}

func (s *soleVoter) recoverFrom(others ...*recovery.Survivor) *recovery.Plan {
	plan, err := recovery.NewPlan(s.survivor(s.voter), others, s.voter.cfg.Listeners)
	s.must(err)
	backup := filepath.Join(s.voter.cfg.LogDir(), "backup") // where a user without another writable place gets it
	s.must(plan.Run(s.voter.node, s.voter.cfg.SegmentOptions(), backup))
	s.must(s.restart())
	if files, err := s.voter.node.FS().ReadDir(backup); len(files) == 0 {
		s.Errorf("the backup is gone: %v", err)
	}
	if !s.leads(nil) {
		s.Fatal("the recovered voter does not lead")
	}
	return plan
}

func TestASoleVoterGetsItsLostRecordsFromABroker(t *testing.T) {
	forEachLoss(t, 1, func(s *soleVoter, committed int64) {
		broker := s.peers[1]
		plan := s.recoverFrom(s.survivor(broker))
		if plan.LogSource.EndOffset != committed || plan.LostTo() != 0 {
			s.Errorf("the plan keeps the offsets below %d of %d", plan.LogSource.EndOffset, committed)
		}
		if broker.fault != nil || broker.q.highWatermark <= committed {
			s.Errorf("the broker is at offset %d: %v", broker.q.highWatermark, broker.fault)
		}
	})
}

func TestARecoveryWithoutABrokerNamesTheLoss(t *testing.T) {
	forEachLoss(t, 0, func(s *soleVoter, committed int64) {
		if s.survivor(s.voter).EndOffset == 0 {
			return // there is no log to continue
		}
		if plan := s.recoverFrom(); plan.LostTo() != committed {
			s.Errorf("the plan gives up the offsets below %d, want %d", plan.LostTo(), committed)
		}
	})
}

func TestASoleVoterStartsWithoutItsStoredHighWatermark(t *testing.T) {
	forEachLoss(t, 0, func(s *soleVoter, _ int64) {
		s.remove(filepath.Join(s.voter.cfg.LogDir(), raftlog.HighWatermarkName))
		if err := s.restart(); !s.leads(nil) && !strings.Contains(s.Name(), "first_segment") {
			s.Errorf("the voter does not lead: %v", err)
		}
	})
}

// No checksum covers a batch's base offset, length and leader epoch.
func TestNoFlippedByteMakesASoleVoterLoseRecords(t *testing.T) {
	for position := range int64(170) {
		s := newSoleVoter(t, 1, 0, 0)
		s.voter.badDisk = true
		committed := s.damage(func(s *soleVoter, all []string) {
			s.must(s.voter.node.Disk().Corrupt(all[len(all)-2], position, 1))
		})
		if s.restart() != nil {
			continue
		}
		for offset := range committed {
			region, err := s.voter.q.raftLog.Read(offset, 1)
			s.must(err)
			b, err := region.Bytes()
			region.Release()
			s.must(err)
			if len(b) == 0 || record.Batch(b).BaseOffset() > offset {
				t.Errorf("after damage at byte %d, the voter runs without offset %d", position, offset)
				break
			}
		}
	}
}

func TestTheSegmentsAfterAMissingOneAreSaved(t *testing.T) {
	s := newSoleVoter(t, 1, 0, 0)
	var later []string
	s.damage(func(s *soleVoter, all []string) {
		s.remove(all[1])
		later = all[2:]
	})
	_ = s.restart() // which the other tests check
	for _, path := range later {
		isCopy := func(name string) bool { return strings.HasPrefix(name, path) && strings.HasSuffix(name, ".damaged") }
		if !slices.ContainsFunc(s.voter.node.Disk().Files(), isCopy) {
			t.Errorf("no copy of %s", path)
		}
	}
}

// The cut log names only the founder, although the quorum has grown to three voters.
func TestAFounderFetchesItsLostRecordsFromLaterVoters(t *testing.T) {
	for seed := uint64(1); seed < 20; seed += 2 {
		s := newSoleVoter(t, seed, 0, 2)
		if n := s.voter.q.voters().Len(); n != 3 {
			t.Fatalf("seed %d: %d voters", seed, n)
		}
		committed := s.damage(func(s *soleVoter, all []string) { s.must(s.voter.node.Disk().Corrupt(all[0], 70, 1)) })
		if err := s.restart(); err != nil || s.voter.q.highWatermark < committed || s.voter.q.voters().Len() != 3 {
			t.Errorf("seed %d: the founder is at offset %d of %d: %v", seed, s.voter.q.highWatermark, committed, err)
		}
		isAdmitted := false
		s.voter.q.WhenAdmitted(func() { isAdmitted = true })
		s.world.RunFor(time.Second)
		if !isAdmitted {
			t.Errorf("seed %d: the founder has not reported its start", seed)
		}
		for _, p := range s.peers {
			s.must(p.fault)
		}
	}
}

// Kafka appends to the log and leaves the stored high watermark as it is.
func TestASoleVoterStartsIfKafkaHasContinuedItsLog(t *testing.T) {
	s := newSoleVoter(t, 1, 0, 0)
	s.damage(losses["a middle segment"])
	path := filepath.Join(s.voter.cfg.LogDir(), raftlog.HighWatermarkName)
	outdated, err := s.voter.node.Disk().ReadFile(path)
	s.must(err)
	s.remove(path)
	s.must(s.restart())
	s.damage(func(s *soleVoter, _ []string) { s.must(s.voter.node.Disk().WriteFile(path, outdated, 0o644)) })
	if err := s.restart(); !s.leads(nil) {
		t.Errorf("the voter does not lead: %v", err)
	}
}

// The power fails at any disk operation, also during a start.
func TestASoleVoterStartsAfterEachPowerCut(t *testing.T) {
	for seed := range uint64(6) {
		s := newSoleVoter(t, seed, 0, 0)
		random := rand.New(rand.NewPCG(seed, 0))
		for cut := range 100 {
			s.voter.node.CrashAfter(1 + random.IntN(60))
			for s.voter.node.Alive() {
				s.append()
				s.world.RunFor(10 * time.Millisecond)
			}
			committed := s.voter.q.highWatermark
			s.voter.badDisk = true // a cut during a start fails its calls
			s.voter.node = s.voter.node.Restart()
			s.voter.node.CrashAfter(1 + random.IntN(40))
			s.voter.start()
			s.world.RunFor(time.Second)
			s.voter.crash()
			if err := s.restart(); err != nil || !s.leads(nil) || s.voter.q.highWatermark < committed {
				t.Fatalf("seed %d, cut %d: the voter does not lead with offset %d: %v", seed, cut, committed, err)
			}
		}
	}
}
