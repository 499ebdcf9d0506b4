package mirror_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestMirrorSeeds mirrors a transactional and an idempotent workload through faults in both clusters and
// between them. An even seed then promotes the mirror during more faults, and the destination must pass the
// exactly-once check of the source's workload. An odd seed fails over under load, and the destination must
// have a prefix of the source and no open transaction. New producers must lose nothing in either case. The
// source then fails back during more faults, must have set aside what it has given up, and is promoted again.
func TestMirrorSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cleaner := []string{"log.cleaner.backoff.ms=2000", "log.cleaner.min.cleanable.ratio=0", "log.cleaner.dedupe.buffer.size=2097152"}
			r := newMirrorRun(t, uint64(seed), Layout{Controllers: 1, Brokers: 3, Settings: cleaner},
				Layout{Controllers: 1 + 2*(seed/2%2), Brokers: 3, Combined: seed%3 == 0, Settings: append(cleaner, "log.roll.ms=10000")})
			s := &mirrorSeed{mirrorRun: r, source: &WorkloadRun{Cluster: r.Src}, target: &WorkloadRun{Cluster: r.Dst}}
			defer func() {
				for _, stop := range slices.Concat(s.source.Stops, s.target.Stops) {
					stop()
				}
			}()
			s.start()
			for range 8 {
				s.step()
			}
			if seed%2 == 0 {
				s.promoteUnderFaults()
			} else {
				s.failOver()
			}
			s.checkNewProducers(s.producer.ProducerID)
			s.failBackUnderFaults()
			s.checkNewProducers(-1)
		})
	}
}

type mirrorSeed struct {
	*mirrorRun
	source, target *WorkloadRun
	ledger         *Ledger
	producer       *PlainProducer
}

func (s *mirrorSeed) start() {
	for _, name := range []string{WorkloadTopic, group.OffsetsTopic, txn.StateTopic} {
		s.Must(s.Src.CreateTopic(name, WorkloadPartitions, 3))
	}
	s.Must(s.Src.CreateTopic(PlainTopic, 1, 3))
	s.Must(s.Src.CreateTopic(TableTopic, 1, 3, "cleanup.policy=compact", "segment.ms=2000", "delete.retention.ms=12000"))
	s.RunFor(time.Second)
	s.source.Storm, s.target.Storm = NewStorm(s.Src, WorkloadTopic, WorkloadPartitions), NewStorm(s.Dst, WorkloadTopic, WorkloadPartitions)
	s.ledger = &Ledger{CommitSent: map[string]bool{}}
	for _, id := range CounterIDs {
		s.source.Spawn("counter "+id, func(a *Actor) { (&Counter{Actor: a, Ledger: s.ledger, ID: id, V2: s.Workload.Chance(0.6)}).Run() })
	}
	s.source.Spawn("table writer", s.WriteTable)
	s.producer = NewPlainProducer(s.Src, "old", PlainTopic, 0)
	s.producer.Start()
	s.RunFor(time.Second)
	s.Await(func() error { return s.create(s.spec(".*")) }) // the workload kills brokers too
	s.RunUntil(10*time.Second, func() bool {
		_, p, err := LeaderReplica(s.Dst, PlainTopic, 0)
		if err != nil {
			return false
		}
		last, _ := p.LastBatch()
		s.Expect(last == nil || last.LeaderEpoch() >= replica.MirrorEpochStep, "a batch has a leader epoch of the source")
		return last != nil
	})
}

// step injects a fault. The requests in it may fail like any other.
func (s *mirrorSeed) step() {
	switch s.Crashes.IntN(10) {
	case 0:
		s.cutLink()
		s.After(s.Crashes.Between(0, 15*time.Second), "heal the link", s.HealAll)
	case 1:
		if _ = s.do(protocol.MirrorPause); s.Crashes.Chance(0.5) {
			s.RunFor(20 * time.Second) // the source removes tombstones
		}
	case 6:
		s.electWithOldHighWatermark()
	case 2, 3:
		_ = s.do(protocol.MirrorResume)
	case 4, 5:
		if _, start, end, err := committedRecords(s.Src, PlainTopic, 0); err == nil {
			_ = s.DeleteRecords(s.Src, PlainTopic, start+int64(s.Workload.IntN(int(end-start+1))))
		}
	}
	if s.Crashes.Chance(0.5) {
		s.source.Storm.Step()
	} else {
		s.target.Storm.Step()
	}
	s.checkNothingStopped()
}

// electWithOldHighWatermark kills a leader of the source while a follower is frozen. If the other follower takes
// over, its high watermark stays behind what the mirror has copied.
func (s *mirrorSeed) electWithOldHighWatermark() {
	leader, _, err := LeaderReplica(s.Src, TableTopic, 0)
	if err != nil || !s.Src.AllRunning() || !s.Src.AllInSync() || !s.source.Storm.CanStopUncleanly(leader, false) {
		return
	}
	followers := slices.DeleteFunc(slices.Clone(KnownImage(s.Src).Topics.Partition(TableTopic, 0).Replicas), func(id int32) bool { return id == leader.ID })
	frozen := s.Src.Broker(followers[1]).Machine
	frozen.Freeze()
	s.After(3*time.Second, "thaw", frozen.Thaw)
	s.source.Storm.StopAndRestart(leader, leader.Machine.Kill)
	s.RunFor(3 * time.Second)
}

// checkNothingStopped relies on the storm, which never loses a committed record.
func (s *mirrorSeed) checkNothingStopped() {
	for _, entry := range s.Entries() {
		s.Expect(!strings.Contains(entry, `"stopped"`), "a partition has stopped: %s", entry)
	}
}

func (s *mirrorSeed) stopWorkload() {
	s.source.Stopping, s.producer.Stop = true, true
	s.AwaitHealed(s.source)
	s.source.AwaitActors("the source's clients")
	s.Expect(s.RunUntil(time.Minute, func() bool { return s.producer.InFlight == 0 }), "the source's producer is stuck")
	s.Must(errors.Join(s.source.Violation, s.producer.Err))
}

// promoteThroughStorm repeats attempts while faults hit the destination, so that some are interrupted.
func (s *mirrorSeed) promoteThroughStorm(p mirrorapi.Promotion) {
	p.Mirror = MirrorName
	for range 4 {
		s.Dst.Client.AfterFunc(s.Crashes.Between(0, 50*time.Millisecond), func() {
			s.Dst.Send("promote", s.Dst.Broker(-1), mirrorapi.Request(protocol.MirrorPromote, p), 0, func(protocol.Response, error) {})
		})
		s.RunFor(s.Crashes.Between(0, 60*time.Millisecond))
		s.target.Storm.Step()
		s.checkAtomic()
	}
}

func (s *mirrorSeed) checkAtomic() {
	entries := s.Entries()
	isPromoted := func(topic string) bool { return strings.Contains(entries["ottla.mirror.topic."+topic], `"promoted"`) }
	s.Expect(isPromoted(WorkloadTopic) == isPromoted(PlainTopic), "only one topic is promoted: %v", entries)
}

func (s *mirrorSeed) promoteUnderFaults() {
	s.Await(func() error { return s.do(protocol.MirrorResume) })
	s.promoteThroughStorm(mirrorapi.Promotion{QuietMs: 60_000}) // too early
	s.stopWorkload()
	for range 3 {
		_, err := s.attempt(mirrorapi.Promotion{QuietMs: time.Hour.Milliseconds()})
		s.Expect(err != nil, "the promotion has not waited for the source to be quiet")
		s.RunFor(time.Second)
	}
	s.promoteThroughStorm(mirrorapi.Promotion{})
	s.AwaitHealed(s.target)
	s.promote(mirrorapi.Promotion{})
	s.checkNothingStopped()
	s.awaitSame(WorkloadTopic)
	s.Await(func() error { return s.sameTable(TableTopic) })
	s.checkPrefix(PlainTopic, 0, true /* isComplete */)
	readers := make([]CommittedReader, WorkloadPartitions)
	for p := range readers {
		readers[p] = CommittedReader{Partition: int32(p), Open: map[int64]bool{}}
	}
	s.target.Spawn("checker", func(a *Actor) { s.target.Fail(s.ledger.Check(a, CounterIDs, readers)) })
	s.target.AwaitActors("the checks")
	s.Must(s.target.Violation)
}

func (s *mirrorSeed) failOver() {
	s.Await(func() error { return s.do(protocol.MirrorResume) })
	s.Await(func() error {
		if topics := KnownImage(s.Dst).Topics; topics.ByName(WorkloadTopic) == nil || topics.ByName(PlainTopic) == nil {
			return errors.New("the mirror has not created its topics")
		}
		return nil
	})
	s.RunFor(s.Crashes.Between(0, 8*time.Second))
	s.cutLink()
	s.promoteThroughStorm(mirrorapi.Promotion{Force: true})
	s.promote(mirrorapi.Promotion{Force: true})
	s.stopWorkload()
	s.AwaitHealed(s.target)
	s.RunFor(2 * time.Second)
	s.checkPrefix(PlainTopic, 0, false /* isComplete */)
	for p := range int32(WorkloadPartitions) {
		s.checkPrefix(WorkloadTopic, p, false /* isComplete */)
		_, leader, err := LeaderReplica(s.Dst, WorkloadTopic, p)
		s.Must(err)
		s.Expect(leader.Log().LastStableOffset() == leader.Log().EndOffset(), "a transaction stays open in partition %d", p)
	}
	_, _, end, err := committedRecords(s.Dst, WorkloadTopic, 0)
	s.Must(err)
	for _, id := range CounterIDs {
		offset := s.Committed(id, WorkloadTopic).CommittedOffset
		s.Expect(offset <= end, "group %s has offset %d, and the log ends at %d", id, offset, end)
	}
}

// checkPrefix compares the offsets that both sides have. Only a failover's abort markers may differ, at the end.
func (s *mirrorSeed) checkPrefix(topic string, index int32, isComplete bool) {
	want, wantStart, wantEnd, srcErr := committedRecords(s.Src, topic, index)
	got, start, end, err := committedRecords(s.Dst, topic, index)
	s.Must(errors.Join(srcErr, err))
	s.Expect(!isComplete || end == wantEnd, "%s-%d ends at %d, and the source at %d", topic, index, end, wantEnd)
	got = got[min(max(wantStart-start, 0), int64(len(got))):]
	want = want[min(max(start-wantStart, 0), int64(len(want))):]
	for len(got) > 0 && len(want) > 0 && got[0] == want[0] {
		got, want = got[1:], want[1:]
	}
	for _, line := range got {
		s.Expect(!isComplete && strings.Contains(line, ` "\x00\x00\x00\x00"=`), "%s-%d has %s, which the source has not", topic, index, line)
	}
}

// failBackUnderFaults makes the old source a mirror of the promoted cluster, and promotes it.
func (s *mirrorSeed) failBackUnderFaults() {
	s.Produce(s.Dst, TableTopic, "k0=promoted", "k1")
	s.Commit(s.Dst, CounterIDs[0], PlainTopic, 0, -1)
	s.reverse()
	s.source, s.target = s.target, s.source
	type name struct {
		topic string
		index int32
	}
	names, before := []name{{PlainTopic, 0}}, map[name][]string{}
	for i := range int32(WorkloadPartitions) {
		names = append(names, name{WorkloadTopic, i})
	}
	var plainEnd int64
	for _, n := range names {
		lines, _, end, err := committedRecords(s.Dst, n.topic, n.index)
		if before[n] = lines; n.topic == PlainTopic {
			plainEnd = end
		}
		s.Must(err)
	}
	s.Commit(s.Dst, "left behind", PlainTopic, plainEnd, 0)
	var plan mirrorapi.Plan
	s.Await(func() (err error) {
		plan, err = s.failBack(".*", true /* dryRun */)
		return err
	})

	spec := s.spec(".*")
	spec.Failback = true
	for range 3 {
		s.Dst.Client.AfterFunc(s.Crashes.Between(0, 50*time.Millisecond), func() {
			s.Dst.Send("fail back", s.Dst.Broker(-1), mirrorapi.Request(protocol.MirrorCreate, spec), 0, func(protocol.Response, error) {})
		})
		s.RunFor(s.Crashes.Between(0, 100*time.Millisecond))
		s.target.Storm.Step()
	}
	s.AwaitHealed(s.target)
	s.Await(func() error { return s.create(spec) })
	s.promoteThroughStorm(mirrorapi.Promotion{})
	s.AwaitHealed(s.target)
	s.promote(mirrorapi.Promotion{})
	s.checkNothingStopped()
	s.Await(func() error { _, err := s.sameCommittedTable(TableTopic); return err })

	for _, n := range names {
		s.checkPrefix(n.topic, n.index, true /* isComplete */)
		kept, start, end, err := committedRecords(s.Dst, n.topic, n.index)
		s.Must(err)
		for _, log := range replicaLogs(s.Dst, n.topic, n.index) {
			isOpen := slices.ContainsFunc(log.Producers(), func(p replica.Producer) bool { return p.TxnStart >= 0 })
			s.Expect(log.EndOffset() == end && !isOpen, "%s ends at %d and not at %d, or has an open transaction", log.Dir(), log.EndOffset(), end)
		}
		for _, m := range s.Dst.Brokers() {
			kept = append(kept, s.setAside(m, n.topic, n.index)...)
		}
		slices.Sort(kept)
		cut := plan.Cuts[slices.IndexFunc(plan.Cuts, func(c mirrorapi.PlannedCut) bool { return c.Topic == n.topic && c.Partition == n.index })]
		for i, line := range before[n] {
			_, isKept := slices.BinarySearch(kept, line)
			s.Expect(isKept || cut.Start+int64(i) < min(start, cut.Common), "%s-%d has lost %s", n.topic, n.index, line)
		}
		if n.topic == PlainTopic {
			offset := s.Committed("left behind", PlainTopic).CommittedOffset
			s.Expect(offset == min(cut.Common, plainEnd), "a group has offset %d after the cut %+v", offset, cut)
		}
	}
}

// checkNewProducers starts producers whose ids, counted from zero, the source has used too. One has sameID, unless that is -1.
func (s *mirrorSeed) checkNewProducers(sameID int64) {
	var producers []*PlainProducer
	for i := range 4 {
		producers = append(producers, NewPlainProducer(s.Dst, fmt.Sprint("new", i), PlainTopic, 0))
		producers[i].Start()
	}
	same := NewPlainProducer(s.Dst, "same id", PlainTopic, 0)
	same.ProducerID = sameID
	s.RunFor(time.Second)
	if sameID >= 0 && !slices.ContainsFunc(producers, func(p *PlainProducer) bool { return p.ProducerID == same.ProducerID || p.ProducerID < 0 }) {
		same.Start()
		producers = append(producers, same)
	}
	for _, p := range producers {
		s.Expect(s.RunUntil(time.Minute, func() bool { return len(p.Acked) > 0 || p.Err != nil }), "%s cannot write", p.Name)
		p.Stop = true
	}
	s.RunFor(time.Second)
	lines, start, _, err := committedRecords(s.Dst, PlainTopic, 0)
	s.Must(err)
	for _, p := range producers {
		s.Must(p.Err)
		for _, offset := range slices.Sorted(maps.Keys(p.Acked)) {
			i := offset - start
			s.Expect(i >= 0 && i < int64(len(lines)) && strings.Contains(lines[i], `"`+p.Acked[offset]+`"`), "lost %s at offset %d", p.Acked[offset], offset)
		}
	}
}
