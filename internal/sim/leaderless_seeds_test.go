package sim_test

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestLeaderlessSeeds strikes disks at the worst moment: while their partition has no leader. Each round
// gives the replicas different logs, stops all brokers, and starts them in any order, with restarts, and
// before or after the controller's wait ends. Until there is a leader, a broker that is down may lose its
// last records, its log or its disks, or get an old copy of its disks back.
//
// It checks the invariants 23 to 27 of the package comment.
func TestLeaderlessSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 6)
	total := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		passed := t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newLeaderlessSeed(t, seed, total)
			for round := range 3 {
				s.diverge()
				if round == 0 {
					s.checkNothingIsSetAside()
				}
				s.playOutage()
			}
		})
		if !passed && Number(t, "OTTLA_SIM_KEEP_GOING", 0) == 0 {
			return
		}
	}
	t.Log(total)
}

type keySet = map[string]bool

// leaderlessSeed knows what the clients were promised, and what the faults have left of that.
type leaderlessSeed struct {
	*leaderlessRun
	total map[string]int
	// kept has the acknowledged records that are not deleted, and of which every fault has left a copy.
	// current has those of them that no election has given up.
	kept, current keySet
	// deleted has the records of the acknowledged deletions. witnesses are the brokers whose disks have the last one.
	deleted   keySet
	witnesses map[int32]bool
	oldCopies map[int32]*Member
	// emptied and restored say what has happened to the disks since the partition last had a leader.
	emptied, restored map[int32]bool
}

func newLeaderlessSeed(t *testing.T, seed int, total map[string]int) *leaderlessSeed {
	settings := []string{fmt.Sprint("min.insync.replicas=", 1+seed/2%3/2), fmt.Sprint("ottla.replica.streaming.enable=", seed%5 > 0)}
	return &leaderlessSeed{
		leaderlessRun: newLeaderlessRun(t, uint64(seed), 2+seed%2, settings...), total: total,
		kept: keySet{}, current: keySet{}, deleted: keySet{},
		witnesses: map[int32]bool{}, oldCopies: map[int32]*Member{}, emptied: map[int32]bool{}, restored: map[int32]bool{},
	}
}

func (s *leaderlessSeed) note(action string, id int32) {
	s.total[action]++
	p := s.state()
	line := fmt.Sprintf("%s %s b%d; leader %d in epoch %d, ISR %v, ELR %v", s.Now().Round(time.Millisecond), action, id, p.Leader, p.LeaderEpoch, p.ISR, p.ELR)
	for _, m := range s.Brokers() {
		if log := s.log(m.ID); log != nil {
			line += fmt.Sprintf("; %s has %d to %d, high watermark %d, epochs %v", m.Name, log.StartOffset(), log.EndOffset(), log.HighWatermark(), log.Extent().Epochs)
		}
	}
	s.t.Log(line)
}

func (s *leaderlessSeed) running() (ids []int32) {
	for _, m := range s.Brokers() {
		if m.Running && m.Machine.Alive() {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (s *leaderlessSeed) write() {
	for _, key := range s.produce(1+s.Crashes.IntN(25), -1) {
		s.kept[key], s.current[key] = true, true
	}
}

func (s *leaderlessSeed) stop(id int32) {
	switch s.Crashes.IntN(3) {
	case 0:
		s.note("shut down", id)
		s.must(s.Shutdown(s.Broker(id)))
	case 1:
		s.note("kill", id)
		s.Kill(s.Broker(id))
	default:
		s.note("reboot", id)
		s.reboot(id)
	}
}

func (s *leaderlessSeed) copyDisks(id int32) {
	s.note("copy the disks", id)
	clone, err := s.Clone(s.Broker(id))
	s.must(err)
	s.oldCopies[id] = clone
}

// diverge lets the replicas miss records and deletions, by faults that lose nothing.
func (s *leaderlessSeed) diverge() {
	s.write()
	for range 2 + s.Crashes.IntN(6) {
		id := pick(s.Crashes, s.Brokers()...).ID
		leader, running := s.awaitLeader(), s.running()
		switch action := s.Crashes.IntN(8); {
		case action == 0:
			s.copyDisks(id)
		case action == 1:
			s.RunFor(6 * time.Second) // the high watermarks reach their checkpoints
		case action <= 3:
			s.deleteSome(leader)
		case action == 4 && len(running) > 1:
			s.strandRecords(leader)
		case !slices.Contains(running, id):
			s.note("start", id)
			s.start(id)
		case len(running) > 1:
			s.stop(id)
		}
		s.awaitISR()
		if s.Crashes.Chance(0.4) {
			s.write()
		}
	}
}

// strandRecords ends a leader that has uncommitted records.
func (s *leaderlessSeed) strandRecords(leader int32) {
	s.note("strand records", leader)
	for _, m := range s.Brokers() {
		s.Cut(s.Broker(leader).Name, m.Name)
	}
	s.produce(1+s.Crashes.IntN(10), 1)
	s.reboot(leader)
	s.awaitISR()
	s.HealAll()
	if s.Crashes.Chance(0.5) {
		s.copyDisks(leader)
	}
}

func (s *leaderlessSeed) deleteSome(leader int32) {
	log, served := s.log(leader), s.served(leader)
	if log.HighWatermark() == log.StartOffset() {
		return
	}
	offset := log.StartOffset() + 1 + int64(s.Crashes.IntN(int(log.HighWatermark()-log.StartOffset())))
	s.note("delete records", leader)
	err := s.deleteBelow(offset)
	maps.DeleteFunc(served, func(_ recordID, at int64) bool { return at >= offset })
	for id := range served {
		delete(s.kept, id.key)
		delete(s.current, id.key)
	}
	for _, m := range s.Brokers() { // a deletion also covers the lost records that had these offsets before
		for id, at := range s.stored(m.ID, setAside) {
			if at < offset {
				delete(s.kept, id.key)
			}
		}
	}
	if errors.Is(err, kerr.RequestTimedOut) { // an eligible replica is down
		return
	}
	s.must(err)
	for id := range served {
		s.deleted[id.key] = true
	}
	clear(s.witnesses)
	for _, id := range s.running() {
		s.witnesses[id] = true
	}
}

// onDisks returns the keys that any broker has in its log, or has set aside.
func (s *leaderlessSeed) onDisks() keySet {
	found := keySet{}
	for _, m := range s.Brokers() {
		for _, prefix := range []string{inLog, setAside} {
			for id := range s.stored(m.ID, prefix) {
				found[id.key] = true
			}
		}
	}
	return found
}

func missingIn(found contents, keys keySet) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(keys)), func(key string) bool {
		_, ok := found[recordID{key: key}]
		return ok
	})
}

func (s *leaderlessSeed) checkLastCopies() {
	s.t.Helper()
	found := s.onDisks()
	if lost := slices.DeleteFunc(slices.Sorted(maps.Keys(s.kept)), func(key string) bool { return found[key] }); len(lost) > 0 {
		s.t.Fatalf("invariant 23: a broker has destroyed the last copies of %v", lost)
	}
}

func (s *leaderlessSeed) checkNothingIsSetAside() {
	for _, m := range s.Brokers() {
		if files := s.segments(m.ID, setAside); len(files) > 0 {
			s.t.Fatalf("invariant 27: %s has %v, although no election was unclean", m.Name, files)
		}
	}
}

// strike harms the disks of a broker that is down.
func (s *leaderlessSeed) strike(id int32) {
	s.checkLastCopies()
	s.reboot(id)
	offsets := slices.Sorted(maps.Values(s.stored(id, inLog)))
	switch kind := s.Crashes.IntN(8); {
	case kind < 3 && len(offsets) > 0:
		s.note("lose the last records", id)
		s.loseFrom(pick(s.Crashes, offsets...), id)
	case kind < 6 && s.oldCopies[id] != nil:
		s.note("restore an old copy", id)
		s.oldCopies[id].Machine.Disk().Copy(s.Broker(id).Machine)
		s.witnesses[id], s.emptied[id] = false, false
		s.restored[id] = true
	default:
		s.empty(id)
	}
	found := s.onDisks()
	maps.DeleteFunc(s.kept, func(key string, _ bool) bool { return !found[key] })
	maps.DeleteFunc(s.current, func(key string, _ bool) bool { return !found[key] })
}

func (s *leaderlessSeed) empty(id int32) {
	s.witnesses[id], s.emptied[id] = false, true
	segments := s.segments(id, inLog)
	switch kind := s.Crashes.IntN(3); {
	case kind == 0:
		s.note("remove the log", id)
		s.removeLog(id)
	case kind == 1 && len(segments) > 0:
		s.note("replace the log's disk", id)
		s.replaceDirs(id, path.Dir(path.Dir(segments[0])))
	default:
		s.note("replace all disks", id)
		s.emptyDisks(id)
	}
}

// playOutage stops all brokers, and returns when all are in sync again.
func (s *leaderlessSeed) playOutage() {
	for _, id := range s.running() {
		s.stop(id)
	}
	s.await("the loss of the leader", time.Minute, func() bool { return len(s.state().ISR) == 0 })
	clear(s.emptied)
	clear(s.restored)
	for _, m := range s.Brokers() {
		if s.Crashes.Chance(0.5) {
			s.strike(m.ID)
		}
	}
	leaderlessEpoch := s.state().LeaderEpoch
	present := s.returnUntilElection()
	if s.state().LeaderEpoch > leaderlessEpoch+1 { // the wait has ended earlier, and its winner was just stopping
		present = nil
	}
	mustServeAll := len(present) == len(s.Brokers()) && slices.ContainsFunc(s.Brokers(), s.isWhole)
	mustStayDeleted := slices.ContainsFunc(present, func(id int32) bool { return s.witnesses[id] })
	s.checkElected()
	if s.Crashes.Chance(0.5) {
		s.produce(1+s.Crashes.IntN(30), 1) // new records take the offsets of those that the leader lacks
	}
	s.returnAll()
	s.checkServed(mustServeAll, mustStayDeleted)
}

// returnUntilElection returns the brokers that have certainly stood for the election.
func (s *leaderlessSeed) returnUntilElection() (present []int32) {
	for step := 0; !s.state().HasLeader(); step++ {
		if step == 100 {
			s.t.Fatalf("invariant 17: all brokers run, but nobody leads %v", s.state())
		}
		present = s.running()
		id := pick(s.Crashes, s.Brokers()...).ID
		switch isRunning := slices.Contains(present, id); {
		case !isRunning:
			s.note("start", id)
			s.start(id)
			if s.state().HasLeader() && s.state().Leader != id && len(present)+1 < len(s.Brokers()) {
				return present // the wait may have ended before this broker reported
			}
			present = append(present, id)
		case step < 12 && s.Crashes.Chance(0.5):
			s.stop(id)
			s.await("the fencing", time.Minute, func() bool { return s.Members[0].Node.Image().Cluster.Broker(id).Fenced })
			present = s.running()
			if !s.state().HasLeader() && len(s.state().ELR) == 0 && s.Crashes.Chance(0.3) {
				s.strike(id)
			}
		default:
			s.RunUntil(electionWait+2*time.Second, func() bool { return s.state().HasLeader() })
		}
	}
	return present
}

// isWhole reports whether a replica has all current records, and can show that against the elected log. An
// old copy may have other records at the same offsets. The controller takes those for the committed ones, unless
// a checkpointed high watermark says otherwise.
func (s *leaderlessSeed) isWhole(m *Member) bool {
	stored := s.stored(m.ID, inLog)
	if len(missingIn(stored, s.current)) > 0 {
		return false
	}
	leader := s.awaitLeader()
	offset, differs := firstDifference(stored, s.stored(leader, inLog))
	if !s.restored[leader] || !differs || offset < s.checkpointedHighWatermark(m) {
		return true
	}
	s.total["old copy against an old high watermark"]++
	return false
}

// firstDifference returns the lowest offset at which two logs have different records.
func firstDifference(a, b contents) (offset int64, differs bool) {
	taken := slices.Collect(maps.Values(b))
	var offsets []int64
	for id, at := range a {
		if _, isShared := b[id]; !isShared && slices.Contains(taken, at) {
			offsets = append(offsets, at)
		}
	}
	if len(offsets) == 0 {
		return 0, false
	}
	return slices.Min(offsets), true
}

func (s *leaderlessSeed) checkpointedHighWatermark(m *Member) (offset int64) {
	for _, dir := range m.Config.LogDirs {
		data, _ := m.Machine.Disk().ReadFile(path.Join(dir, layout.HighWatermarkCheckpoint))
		if _, entry, found := strings.Cut(string(data), "\nt 0 "); found {
			_, err := fmt.Sscan(entry, &offset)
			s.must(err)
		}
	}
	return offset
}

func (s *leaderlessSeed) checkElected() {
	leader := s.awaitLeader()
	s.note("elected", leader)
	if s.emptied[leader] && slices.ContainsFunc(s.Brokers(), func(m *Member) bool { return len(missingIn(s.stored(m.ID, inLog), s.current)) < len(s.current) }) {
		s.t.Fatalf("invariant 24: broker %d leads with an emptied log, although another replica has records", leader)
	}
}

// returnAll starts the other brokers. Some are killed while they get in sync.
func (s *leaderlessSeed) returnAll() {
	for _, m := range s.Brokers() {
		if slices.Contains(s.running(), m.ID) {
			continue
		}
		s.note("start", m.ID)
		s.start(m.ID)
		if s.Crashes.Chance(0.3) {
			s.RunFor(s.Crashes.Between(0, 300*time.Millisecond))
			s.stop(m.ID)
			s.start(m.ID)
		}
	}
	s.awaitISR()
	s.RunFor(time.Second)
}

func (s *leaderlessSeed) checkServed(mustServeAll, mustStayDeleted bool) {
	s.checkLastCopies()
	served := s.served(s.awaitLeader())
	missing := missingIn(served, s.current)
	if mustServeAll {
		s.total["demanded records"] += len(s.current)
		if len(missing) > 0 {
			s.t.Fatalf("invariant 25: a whole replica stood for election, but the leader lacks %v", missing)
		}
	}
	for _, key := range missing {
		s.total["record that is only set aside"]++
		delete(s.current, key)
	}
	if mustStayDeleted {
		s.total["demanded deletion"]++
		if returned := len(s.deleted) - len(missingIn(served, s.deleted)); returned > 0 {
			s.t.Fatalf("invariant 26: %d deleted records are served again", returned)
		}
		return
	}
	clear(s.deleted)
	clear(s.witnesses)
}
