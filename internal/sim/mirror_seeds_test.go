package sim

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
)

const plainTopic, tableTopic = "plain", "table"

// TestMirrorSeeds mirrors a transactional and an idempotent workload through faults in both clusters and
// between them. An even seed then promotes the mirror during more faults, and the destination must pass the
// exactly-once check of the source's workload. An odd seed fails over under load, and the destination must
// have a prefix of the source and no open transaction. New producers must lose nothing in either case. The
// source then fails back during more faults, must have set aside what it has given up, and is promoted again.
func TestMirrorSeeds(t *testing.T) {
	first, n := number(t, "OTTLA_SIM_FIRST", 1), number(t, "OTTLA_SIM_SEEDS", 1)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			cleaner := []string{"log.cleaner.backoff.ms=2000", "log.cleaner.min.cleanable.ratio=0", "log.cleaner.dedupe.buffer.size=2097152"}
			r := newMirrorRun(t, uint64(seed), Layout{Controllers: 1, Brokers: 3, Settings: cleaner},
				Layout{Controllers: 1 + 2*(seed/2%2), Brokers: 3, Combined: seed%3 == 0, Settings: append(cleaner, "log.roll.ms=10000")})
			s := &mirrorSeed{mirrorRun: r, source: &workloadRun{Cluster: r.src}, target: &workloadRun{Cluster: r.dst}}
			defer func() {
				for _, stop := range slices.Concat(s.source.stops, s.target.stops) {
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
			s.checkNewProducers(s.producer.producerID)
			s.failBackUnderFaults()
			s.checkNewProducers(-1)
		})
	}
}

type mirrorSeed struct {
	*mirrorRun
	source, target *workloadRun
	ledger         *ledger
	producer       *plainProducer
}

var counterIDs = []string{"a", "b"}

func (s *mirrorSeed) start() {
	for _, name := range []string{workloadTopic, group.OffsetsTopic, txn.StateTopic} {
		s.must(s.src.createTopic(name, workloadPartitions, 3))
	}
	s.must(s.src.createTopic(plainTopic, 1, 3))
	s.must(s.src.createTopic(tableTopic, 1, 3, "cleanup.policy=compact", "segment.ms=2000", "delete.retention.ms=12000"))
	s.RunFor(time.Second)
	s.source.storm, s.target.storm = NewStorm(s.src, workloadTopic, workloadPartitions), NewStorm(s.dst, workloadTopic, workloadPartitions)
	s.ledger = &ledger{commitSent: map[string]bool{}}
	for _, id := range counterIDs {
		s.source.spawn("counter "+id, func(a *actor) { (&counter{actor: a, ledger: s.ledger, id: id, v2: s.Workload.Chance(0.6)}).run() })
	}
	s.source.spawn("table writer", s.writeTable)
	s.producer = newPlainProducer(s.src, "old", plainTopic, 0)
	s.producer.start()
	s.RunFor(time.Second)
	s.await(func() error { return s.create(s.spec(".*")) }) // the workload kills brokers too
	s.RunUntil(10*time.Second, func() bool {
		_, p, err := leaderReplica(s.dst, plainTopic, 0)
		if err != nil {
			return false
		}
		last, _ := p.LastBatch()
		s.expect(last == nil || last.LeaderEpoch() >= replica.MirrorEpochStep, "a batch has a leader epoch of the source")
		return last != nil
	})
}

// writeTable sets and deletes a few keys again and again, and others once.
func (s *mirrorSeed) writeTable(a *actor) {
	for n := 0; !a.stopping; n++ {
		pairs := []string{fmt.Sprintf("k%d=%d", s.Workload.IntN(8), n), fmt.Sprint("k", s.Workload.IntN(16)), fmt.Sprintf("once%d=1", n), fmt.Sprint("once", n-3)}
		batch, _ := s.batchOf(pairs...).Build()
		_, err := retry(a, a.leader(tableTopic, 0), 9, produceTo(tableTopic, batch), func(r *protocol.ProduceResponse) int16 {
			return r.Responses[0].PartitionResponses[0].ErrorCode
		})
		a.fail(err)
		a.sleep(time.Second)
	}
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
		if _, start, end, err := committedRecords(s.src, plainTopic, 0); err == nil {
			_ = s.deleteRecords(s.src, plainTopic, start+int64(s.Workload.IntN(int(end-start+1))))
		}
	}
	if s.Crashes.Chance(0.5) {
		s.source.storm.Step()
	} else {
		s.target.storm.Step()
	}
	s.checkNothingStopped()
}

// electWithOldHighWatermark kills a leader of the source while a follower is frozen. If the other follower takes
// over, its high watermark stays behind what the mirror has copied.
func (s *mirrorSeed) electWithOldHighWatermark() {
	leader, _, err := leaderReplica(s.src, tableTopic, 0)
	if err != nil || !s.src.allRunning() || !s.src.allInSync() || !s.source.storm.canStopUncleanly(leader, false) {
		return
	}
	followers := slices.DeleteFunc(slices.Clone(knownImage(s.src).Topics.Partition(tableTopic, 0).Replicas), func(id int32) bool { return id == leader.ID })
	frozen := s.src.broker(followers[1]).machine
	frozen.Freeze()
	s.After(3*time.Second, "thaw", frozen.Thaw)
	s.source.storm.stopAndRestart(leader, leader.machine.Kill)
	s.RunFor(3 * time.Second)
}

// checkNothingStopped relies on the storm, which never loses a committed record.
func (s *mirrorSeed) checkNothingStopped() {
	for _, entry := range s.entries() {
		s.expect(!strings.Contains(entry, `"stopped"`), "a partition has stopped: %s", entry)
	}
}

func (s *mirrorSeed) heal(w *workloadRun) {
	w.storm.HealAll()
	s.expect(s.RunUntil(2*time.Minute, func() bool { return w.allRunning() && w.allInSync() }), "a cluster does not heal")
}

func (s *mirrorSeed) stopWorkload() {
	s.source.stopping, s.producer.stop = true, true
	s.heal(s.source)
	s.source.awaitActors("the source's clients")
	s.expect(s.RunUntil(time.Minute, func() bool { return s.producer.inFlight == 0 }), "the source's producer is stuck")
	s.must(errors.Join(s.source.err, s.producer.err))
}

// promoteThroughStorm repeats attempts while faults hit the destination, so that some are interrupted.
func (s *mirrorSeed) promoteThroughStorm(p mirrorapi.Promotion) {
	p.Mirror = mirrorName
	for range 4 {
		s.dst.client.AfterFunc(s.Crashes.Between(0, 50*time.Millisecond), func() {
			s.dst.send("promote", s.dst.broker(-1), mirrorapi.Request(protocol.MirrorPromote, p), 0, func(protocol.Response, error) {})
		})
		s.RunFor(s.Crashes.Between(0, 60*time.Millisecond))
		s.target.storm.Step()
		s.checkAtomic()
	}
}

func (s *mirrorSeed) checkAtomic() {
	entries := s.entries()
	isPromoted := func(topic string) bool { return strings.Contains(entries["ottla.mirror.topic."+topic], `"promoted"`) }
	s.expect(isPromoted(workloadTopic) == isPromoted(plainTopic), "only one topic is promoted: %v", entries)
}

func (s *mirrorSeed) promoteUnderFaults() {
	s.await(func() error { return s.do(protocol.MirrorResume) })
	s.promoteThroughStorm(mirrorapi.Promotion{QuietMs: 60_000}) // too early
	s.stopWorkload()
	for range 3 {
		_, err := s.attempt(mirrorapi.Promotion{QuietMs: time.Hour.Milliseconds()})
		s.expect(err != nil, "the promotion has not waited for the source to be quiet")
		s.RunFor(time.Second)
	}
	s.promoteThroughStorm(mirrorapi.Promotion{})
	s.heal(s.target)
	s.promote(mirrorapi.Promotion{})
	s.checkNothingStopped()
	s.awaitSame(workloadTopic)
	s.await(func() error { return s.sameTable(tableTopic) })
	s.checkPrefix(plainTopic, 0, true /* isComplete */)
	readers := make([]committedReader, workloadPartitions)
	for p := range readers {
		readers[p] = committedReader{partition: int32(p), open: map[int64]bool{}}
	}
	s.target.spawn("checker", func(a *actor) { s.target.fail(s.ledger.check(a, counterIDs, readers)) })
	s.target.awaitActors("the checks")
	s.must(s.target.err)
}

func (s *mirrorSeed) failOver() {
	s.await(func() error { return s.do(protocol.MirrorResume) })
	s.await(func() error {
		if topics := knownImage(s.dst).Topics; topics.ByName(workloadTopic) == nil || topics.ByName(plainTopic) == nil {
			return errors.New("the mirror has not created its topics")
		}
		return nil
	})
	s.RunFor(s.Crashes.Between(0, 8*time.Second))
	s.cutLink()
	s.promoteThroughStorm(mirrorapi.Promotion{Force: true})
	s.promote(mirrorapi.Promotion{Force: true})
	s.stopWorkload()
	s.heal(s.target)
	s.RunFor(2 * time.Second)
	s.checkPrefix(plainTopic, 0, false /* isComplete */)
	for p := range int32(workloadPartitions) {
		s.checkPrefix(workloadTopic, p, false /* isComplete */)
		_, leader, err := leaderReplica(s.dst, workloadTopic, p)
		s.must(err)
		s.expect(leader.Log().LastStableOffset() == leader.Log().EndOffset(), "a transaction stays open in partition %d", p)
	}
	_, _, end, err := committedRecords(s.dst, workloadTopic, 0)
	s.must(err)
	for _, id := range counterIDs {
		offset := s.committed(id, workloadTopic).CommittedOffset
		s.expect(offset <= end, "group %s has offset %d, and the log ends at %d", id, offset, end)
	}
}

// checkPrefix compares the offsets that both sides have. Only a failover's abort markers may differ, at the end.
func (s *mirrorSeed) checkPrefix(topic string, index int32, isComplete bool) {
	want, wantStart, wantEnd, srcErr := committedRecords(s.src, topic, index)
	got, start, end, err := committedRecords(s.dst, topic, index)
	s.must(errors.Join(srcErr, err))
	s.expect(!isComplete || end == wantEnd, "%s-%d ends at %d, and the source at %d", topic, index, end, wantEnd)
	got = got[min(max(wantStart-start, 0), int64(len(got))):]
	want = want[min(max(start-wantStart, 0), int64(len(want))):]
	for len(got) > 0 && len(want) > 0 && got[0] == want[0] {
		got, want = got[1:], want[1:]
	}
	for _, line := range got {
		s.expect(!isComplete && strings.Contains(line, ` "\x00\x00\x00\x00"=`), "%s-%d has %s, which the source has not", topic, index, line)
	}
}

// failBackUnderFaults makes the old source a mirror of the promoted cluster, and promotes it.
func (s *mirrorSeed) failBackUnderFaults() {
	s.produce(s.dst, tableTopic, "k0=promoted", "k1")
	s.commit(s.dst, counterIDs[0], plainTopic, 0, -1)
	s.reverse()
	s.source, s.target = s.target, s.source
	type name struct {
		topic string
		index int32
	}
	names, before := []name{{plainTopic, 0}}, map[name][]string{}
	for i := range int32(workloadPartitions) {
		names = append(names, name{workloadTopic, i})
	}
	var plainEnd int64
	for _, n := range names {
		lines, _, end, err := committedRecords(s.dst, n.topic, n.index)
		if before[n] = lines; n.topic == plainTopic {
			plainEnd = end
		}
		s.must(err)
	}
	s.commit(s.dst, "left behind", plainTopic, plainEnd, 0)
	var plan mirrorapi.Plan
	s.await(func() (err error) {
		plan, err = s.failBack(".*", true /* dryRun */)
		return err
	})

	spec := s.spec(".*")
	spec.Failback = true
	for range 3 {
		s.dst.client.AfterFunc(s.Crashes.Between(0, 50*time.Millisecond), func() {
			s.dst.send("fail back", s.dst.broker(-1), mirrorapi.Request(protocol.MirrorCreate, spec), 0, func(protocol.Response, error) {})
		})
		s.RunFor(s.Crashes.Between(0, 100*time.Millisecond))
		s.target.storm.Step()
	}
	s.heal(s.target)
	s.await(func() error { return s.create(spec) })
	s.promoteThroughStorm(mirrorapi.Promotion{})
	s.heal(s.target)
	s.promote(mirrorapi.Promotion{})
	s.checkNothingStopped()
	s.await(func() error { _, err := s.sameCommittedTable(tableTopic); return err })

	for _, n := range names {
		s.checkPrefix(n.topic, n.index, true /* isComplete */)
		kept, start, end, err := committedRecords(s.dst, n.topic, n.index)
		s.must(err)
		for _, log := range replicaLogs(s.dst, n.topic, n.index) {
			isOpen := slices.ContainsFunc(log.Producers(), func(p replica.Producer) bool { return p.TxnStart >= 0 })
			s.expect(log.EndOffset() == end && !isOpen, "%s ends at %d and not at %d, or has an open transaction", log.Dir(), log.EndOffset(), end)
		}
		for _, m := range s.dst.Brokers() {
			kept = append(kept, s.setAside(m, n.topic, n.index)...)
		}
		slices.Sort(kept)
		cut := plan.Cuts[slices.IndexFunc(plan.Cuts, func(c mirrorapi.PlannedCut) bool { return c.Topic == n.topic && c.Partition == n.index })]
		for i, line := range before[n] {
			_, isKept := slices.BinarySearch(kept, line)
			s.expect(isKept || cut.Start+int64(i) < min(start, cut.Common), "%s-%d has lost %s", n.topic, n.index, line)
		}
		if n.topic == plainTopic {
			offset := s.committed("left behind", plainTopic).CommittedOffset
			s.expect(offset == min(cut.Common, plainEnd), "a group has offset %d after the cut %+v", offset, cut)
		}
	}
}

// checkNewProducers starts producers whose ids, counted from zero, the source has used too. One has sameID, unless that is -1.
func (s *mirrorSeed) checkNewProducers(sameID int64) {
	var producers []*plainProducer
	for i := range 4 {
		producers = append(producers, newPlainProducer(s.dst, fmt.Sprint("new", i), plainTopic, 0))
		producers[i].start()
	}
	same := newPlainProducer(s.dst, "same id", plainTopic, 0)
	same.producerID = sameID
	s.RunFor(time.Second)
	if sameID >= 0 && !slices.ContainsFunc(producers, func(p *plainProducer) bool { return p.producerID == same.producerID || p.producerID < 0 }) {
		same.start()
		producers = append(producers, same)
	}
	for _, p := range producers {
		s.expect(s.RunUntil(time.Minute, func() bool { return len(p.acked) > 0 || p.err != nil }), "%s cannot write", p.name)
		p.stop = true
	}
	s.RunFor(time.Second)
	lines, start, _, err := committedRecords(s.dst, plainTopic, 0)
	s.must(err)
	for _, p := range producers {
		s.must(p.err)
		for _, offset := range slices.Sorted(maps.Keys(p.acked)) {
			i := offset - start
			s.expect(i >= 0 && i < int64(len(lines)) && strings.Contains(lines[i], `"`+p.acked[offset]+`"`), "lost %s at offset %d", p.acked[offset], offset)
		}
	}
}
