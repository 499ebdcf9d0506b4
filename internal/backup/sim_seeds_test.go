package backup_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/uuid"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestBackupSeeds backs up a transactional, a plain and a compacted topic through faults in the cluster, the
// backup and the store, while an operator deletes records and topics and expires checkpoints. Every checkpoint
// that is left must then restore what an observer of the logs saw committed at its time.
func TestBackupSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			dst := OneNode()
			if seed%4 == 0 {
				dst = Layout{Controllers: 1, Brokers: 3}
			}
			s := newBackupSeed(t, uint64(seed), dst)
			s.start()
			for range 10 {
				s.step()
			}
			s.stop()
			s.checkEveryCheckpoint()
		})
	}
}

// An uneven network spreads a transaction's markers and the readings of a checkpoint, so that they overlap.
func TestBackupKeepsTransactionsWhole(t *testing.T) {
	s := newBackupSeed(t, 1, OneNode())
	s.start()
	s.writer.kill()
	s.options.Interval, s.Bucket().Latency = 100*time.Millisecond, time.Millisecond
	s.writer = s.launchBackup(false /* once */)
	s.SetNetworkFaults(envsim.NetworkFaults{MaxLatency: time.Millisecond, Late: 0.2, LateBy: 60 * time.Millisecond})
	s.RunFor(30 * time.Second)
	s.writer.kill()
	s.SetNetworkFaults(envsim.NetworkFaults{MaxLatency: time.Millisecond})
	s.stop()
	s.checkEveryCheckpoint()
}

func newBackupSeed(t *testing.T, seed uint64, dst Layout) *backupSeed {
	r := newBackupRun(t, seed, Layout{Controllers: 1, Brokers: 3, Settings: fastCleaner}, dst)
	s := &backupSeed{backupRun: r, source: &WorkloadRun{Cluster: r.Src}, histories: map[uuid.UUID]*logHistory{}}
	t.Cleanup(func() {
		for _, stop := range s.source.Stops {
			stop()
		}
	})
	return s
}

type backupSeed struct {
	*backupRun
	source    *WorkloadRun
	ledger    *Ledger
	histories map[uuid.UUID]*logHistory
	ackedMs   []int64 // a time by which each of the ledger's acknowledged transactions was acknowledged
	cutoffMs  int64
	expiries  []*process
}

// logHistory is all that partition 0 of a topic has committed.
type logHistory struct {
	entries []entry
	seenMs  []int64 // when the observer saw each entry
	next    int64
	// deletions are the offsets of the DeleteRecords requests, by the time at which they were sent.
	deletions map[int64]int64
}

func (s *backupSeed) start() {
	for _, name := range []string{WorkloadTopic, group.OffsetsTopic, txn.StateTopic} {
		s.Must(s.Src.CreateTopic(name, WorkloadPartitions, 3))
	}
	s.Must(s.Src.CreateTopic(PlainTopic, 1, 3))
	s.Must(s.Src.CreateTopic(TableTopic, 1, 3, "cleanup.policy=compact", "segment.ms=2000", "min.compaction.lag.ms=1000", "delete.retention.ms=8000"))
	s.RunFor(time.Second)
	s.source.Storm = NewStorm(s.Src, WorkloadTopic, WorkloadPartitions)
	s.ledger = &Ledger{CommitSent: map[string]bool{}}
	for _, id := range CounterIDs {
		s.source.Spawn("counter "+id, func(a *Actor) { (&Counter{Actor: a, Ledger: s.ledger, ID: id, V2: s.Workload.Chance(0.7)}).Run() })
	}
	s.source.Spawn("table writer", s.WriteTable)
	s.source.Spawn("plain writer", s.writePlain)
	s.observe()
	s.options.Interval = s.Workload.Between(time.Second, 4*time.Second)
	s.options.FullCopyInterval = s.Workload.Between(3*time.Second, time.Minute)
	s.Bucket().Latency = s.Crashes.Between(time.Millisecond, 100*time.Millisecond)
	s.writer = s.launchBackup(false /* once */)
}

func (s *backupSeed) writePlain(a *Actor) {
	for n := 0; !a.Stopping; n++ {
		if leader, _, err := LeaderReplica(s.Src, PlainTopic, 0); err == nil {
			batch, _ := s.BatchOf(fmt.Sprint("a=", n), fmt.Sprint("b=", n)).Build()
			Call[*protocol.ProduceResponse](a, leader, 9, ProduceTo(PlainTopic, batch))
		}
		a.Sleep(500 * time.Millisecond)
	}
}

func (s *backupSeed) observe() {
	s.look()
	if s.source.Active > 0 {
		s.After(50*time.Millisecond, "observe", s.observe)
	}
}

func (s *backupSeed) look() {
	for len(s.ackedMs) < len(s.ledger.Acknowledged) {
		s.ackedMs = append(s.ackedMs, s.nowMs())
	}
	for _, m := range s.Src.Brokers() {
		if m.Machine.Alive() && m.Node != nil && m.Node.Replicas() != nil { // one that is shutting down can still lead
			s.lookAt(m, PlainTopic)
			s.lookAt(m, TableTopic)
		}
	}
}

// lookAt adds a replica's new committed records to their history, before its cleaner removes them.
func (s *backupSeed) lookAt(m *Member, topic string) {
	p, err := m.Node.Replicas().Partition(replica.TopicPartition{Topic: topic})
	if err != nil || p.Log() == nil {
		return
	}
	h := s.history(p.Log().TopicID())
	if entries, next, err := entriesOf(p.Log(), h.next); err == nil && next > h.next {
		h.entries, h.next = append(h.entries, entries...), next
		h.seenMs = append(h.seenMs, slices.Repeat([]int64{s.nowMs()}, len(entries))...)
	}
}

func (s *backupSeed) history(id uuid.UUID) *logHistory {
	if s.histories[id] == nil {
		s.histories[id] = &logHistory{deletions: map[int64]int64{}}
	}
	return s.histories[id]
}

// step injects a fault into the cluster, and often one into the backup or the store.
func (s *backupSeed) step() {
	switch bucket := s.Bucket(); s.Crashes.IntN(12) {
	case 0, 1:
		s.writer.kill()
		if s.Crashes.Chance(0.4) {
			s.RunFor(20 * time.Second) // the cleaner removes tombstones
		}
	case 2:
		bucket.FailureRate = 0.3
		s.After(s.Crashes.Between(0, 15*time.Second), "heal the store", func() { bucket.FailureRate = 0 })
	case 3:
		bucket.Outage = errors.New("simulated outage")
		s.After(s.Crashes.Between(0, 20*time.Second), "end the outage", func() { bucket.Outage = nil })
	case 4:
		machine := s.writer.machine
		machine.Freeze()
		s.After(s.Crashes.Between(0, 15*time.Second), "thaw the backup", machine.Thaw)
	case 5:
		if t := KnownImage(s.Src).Topics.ByName(PlainTopic); t != nil {
			h := s.history(t.ID)
			h.deletions[s.nowMs()] = int64(s.Workload.IntN(int(h.next + 1)))
			_ = s.DeleteRecords(s.Src, PlainTopic, h.deletions[s.nowMs()])
		}
	case 6:
		s.recreatePlainTopic()
	case 7, 8:
		s.cutoffMs = max(s.cutoffMs, s.nowMs()-s.Workload.Between(0, 20*time.Second).Milliseconds())
		expiry := s.launchExpiry(s.cutoffMs)
		if s.Crashes.Chance(0.3) {
			s.After(s.Crashes.Between(0, time.Second), "kill the expiry", expiry.kill)
		} else {
			s.expiries = append(s.expiries, expiry)
		}
	}
	if s.writer.isDone || !s.writer.machine.Alive() { // as a service manager does
		s.writer = s.launchBackup(false /* once */)
	}
	s.source.Storm.Step()
}

func (s *backupSeed) recreatePlainTopic() {
	if !s.Src.AllRunning() {
		return
	}
	s.source.Storm.HealAll()
	_, _ = s.Src.Request(s.Src.Broker(1), &protocol.DeleteTopicsRequest{TopicNames: []string{PlainTopic}, TimeoutMs: 1000}, 5)
	s.RunFor(s.Workload.Between(0, 3*time.Second))
	_ = s.Src.CreateTopic(PlainTopic, 1, 3)
}

func (s *backupSeed) stop() {
	s.source.Stopping = true
	s.AwaitHealed(s.source)
	s.source.AwaitActors("the clients")
	s.Must(s.source.Violation)
	s.writer.kill()
	s.Bucket().FailureRate, s.Bucket().Outage = 0, nil
	for _, expiry := range s.expiries {
		_ = s.finish(expiry) // it may have met an outage, or no checkpoint
	}
	s.checkLastCompleteStates()
	s.RunFor(6 * time.Second) // open transactions time out
	s.look()
	s.Await(func() error { return s.finish(s.launchBackup(true /* once */)) })
	problems := s.verify()
	s.Expect(problems == "", "the verification says: %s", problems)
}

// checkLastCompleteStates wants a complete state of each topic that has ever had one, and that still exists
// or was complete after the cutoff.
func (s *backupSeed) checkLastCompleteStates() {
	if len(s.objects(archive.CheckpointPrefix)) == 0 {
		return
	}
	all := s.checkpoints()
	newest := all[len(all)-1].State
	has := func(ms int64) bool {
		return slices.ContainsFunc(all, func(c *archive.Checkpoint) bool { return c.TimeMs == ms })
	}
	for name, t := range newest.Topics {
		s.Expect(t.WholeMs == 0 || has(t.WholeMs), "the last complete state of %s has expired", name)
	}
	for _, d := range newest.Deleted {
		s.Expect(d.LastMs <= s.cutoffMs || has(d.LastMs), "the last state of the deleted topic %s has expired", d.Name)
	}
}

func (s *backupSeed) checkEveryCheckpoint() {
	all := s.checkpoints()
	var previous int64
	for _, c := range all {
		s.Expect(c.Number == previous+1 || c.TimeMs <= s.cutoffMs, "the expiry has removed checkpoints after its cutoff")
		previous = c.Number
	}
	committed := map[string]bool{}
	entries, _, _ := s.consume(s.Src, WorkloadTopic, 0)
	for _, e := range entries {
		committed[e.value] = true
	}
	for i, c := range all {
		topics := slices.DeleteFunc(c.State.Topics.Keys(), func(name string) bool { return c.State.Topics[name].Lacks != "" })
		if len(topics) == 0 {
			continue
		}
		o := s.restoring(c.TimeMs, fmt.Sprint("-", c.Number), topics...)
		plan := s.restoreUnderFaults(o, i == len(all)/2)
		s.Expect(plan.Number == c.Number, "the time of checkpoint %d selects %d", c.Number, plan.Number)
		for _, t := range plan.Topics {
			if t.StoredName == WorkloadTopic {
				s.checkTransactions(plan, t.Name, committed, i == len(all)-1)
			} else {
				s.checkRecords(plan, t)
			}
		}
	}
}

// restoreUnderFaults may kill a first attempt and a broker of the destination.
func (s *backupSeed) restoreUnderFaults(o restore.Options, hasFaults bool) (plan *restore.Plan) {
	if hasFaults {
		s.Bucket().FailureRate = 0.1
		defer func() { s.Bucket().FailureRate = 0 }()
		o.OnPlan = func(p *restore.Plan) { plan = p }
		attempt := s.launchRestore(o, new(*restore.Plan))
		s.RunUntil(time.Minute, func() bool { return attempt.isDone || len(s.Entries()) > 0 })
		s.RunFor(s.Crashes.Between(0, time.Second))
		attempt.kill()
		if s.Crashes.Chance(0.5) {
			s.Restart(s.Dst, s.Dst.Broker(-1))
		}
		if s.RunFor(time.Second); len(s.Entries()) == 0 { // only the removal of its hold may have been left
			return plan
		}
	}
	plan, err := s.restore(o)
	s.Must(err)
	return plan
}

// checkRecords compares a topic of one partition with its history.
func (s *backupSeed) checkRecords(plan *restore.Plan, t *restore.Topic) {
	h := s.history(t.ID)
	got, start, end := s.consume(s.Dst, t.Name, 0)
	var want []entry
	for i, e := range h.entries {
		s.Expect(e.offset < end || h.seenMs[i] >= plan.FromMs, "%s ends at %d, and offset %d was committed before its checkpoint", t.Name, end, e.offset)
		if start <= e.offset && e.offset < end {
			want = append(want, e)
		}
	}
	var deleted int64
	for ms, offset := range h.deletions {
		if ms <= plan.TimeMs {
			deleted = max(deleted, offset)
		}
	}
	s.Expect(start <= deleted, "%s starts at %d, and records were deleted up to %d", t.Name, start, deleted)
	if _, p, err := LeaderReplica(s.Dst, t.Name, 0); err == nil {
		last, _ := p.LastBatch()
		s.Expect(last == nil || last.MaxTimestamp() <= plan.TimeMs, "%s has a record from after its checkpoint", t.Name)
	}
	got = slices.DeleteFunc(got, func(e entry) bool { return e.offset >= h.next }) // the topic was deleted before the observer saw them
	if t.IsCompacted() {
		got, want = lastValues(got), lastValues(want)
	}
	s.Expect(slices.Equal(got, want), "%s has %v, want %v", t.Name, got, want)
}

// checkTransactions wants each transaction whole or absent, and no group beyond its output.
func (s *backupSeed) checkTransactions(plan *restore.Plan, topic string, committed map[string]bool, isLast bool) {
	partitions, counts := map[string]int{}, map[string]int64{}
	var names []string
	for p := range int32(WorkloadPartitions) {
		entries, _, _ := s.consume(s.Dst, topic, p)
		for _, e := range entries {
			partitions[e.value]++
			names = append(names, e.value)
		}
	}
	for _, name := range names {
		s.Expect(committed[name], "%s has transaction %s, which the cluster has aborted", topic, name)
		s.Expect(partitions[name] == WorkloadPartitions || len(plan.Doubts) > 0, "%s has transaction %s in %d partitions", topic, name, partitions[name])
		id, _, _ := strings.Cut(name, "/")
		counts[id]++
	}
	acknowledged := map[string]int64{}
	for i, name := range s.ledger.Acknowledged {
		if id, _, _ := strings.Cut(name, "/"); s.ackedMs[i] < plan.FromMs {
			acknowledged[id]++
			// EndTxn is acknowledged before its markers are written, but the producer's next transaction waits for them.
			isFollowed := slices.ContainsFunc(s.ledger.Acknowledged[i+1:s.ackedBefore(plan.FromMs)], func(next string) bool { return strings.HasPrefix(next, id) })
			s.Expect(partitions[name] == WorkloadPartitions || !isFollowed, "%s lacks transaction %s", topic, name)
		}
	}
	for _, id := range CounterIDs {
		offset := max(s.Committed(id, topic).CommittedOffset, 0)
		s.Expect(offset*WorkloadPartitions <= counts[id], "group %s is at %d in %s, which has the output of %d", id, offset, topic, counts[id]/WorkloadPartitions)
		s.Expect(!isLast || offset >= acknowledged[id], "group %s is at %d in %s, and had reached %d", id, offset, topic, acknowledged[id])
	}
}

func (s *backupSeed) ackedBefore(ms int64) int {
	n, _ := slices.BinarySearch(s.ackedMs, ms)
	return n
}
