package coordinator_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	. "github.com/ottla-io/ottla/test/support/simtest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// powerCutStories each lose one unflushed record that an abort rests on, unless the broker has fsynced it. The
// producer p has its epoch when a story begins, and all logs are on disk.
var powerCutStories = []struct {
	name string
	play func(s *story, p *storyProducer)
}{
	{"marker", func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		s.writeBack(WorkloadTopic)
		s.must(p.abort())
		s.PauseFor(time.Second)
		s.writeBack(txn.StateTopic)
		s.cutPower()
		p.commitNext()
		s.expectRecords("[next] []")
	}},
	{"marker of offsets", func(s *story, p *storyProducer) {
		s.must(p.commitOffset(0, 5))
		s.writeBack("")
		s.must(p.abort())
		s.PauseFor(time.Second)
		s.writeBack(txn.StateTopic)
		s.cutPower()
		s.must(p.commitOffset(1, 7))
		s.must(p.commit())
		s.expectOffsets("[-1 7]")
	}},
	{"marker of an administrator", func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		s.writeBack("")
		s.must(s.abortAsAdministrator(p, 0))
		s.cutPower()
		s.must(p.commit())
		s.expectRecords("[] []")
	}},
	{"decision", func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		s.writeBack("")
		s.hold(abortFsyncs)
		s.must(p.abort())
		s.cutPower()
		p.commitNext()
		s.expectRecords("[next] []")
	}},
	{"decision whose markers are out", func(s *story, p *storyProducer) {
		s.must(p.write(0, "torn"))
		s.must(p.write(1, "torn"))
		s.writeBack("")
		s.hold(coordinatorFsyncs)
		s.hold(abortFsyncs)
		s.expectError(s.newProducer().tryInit(), kerr.ConcurrentTransactions)
		s.PauseFor(time.Second)
		s.writeBack(WorkloadTopic + "-0")
		s.cutPower()
		s.must(p.commit()) // nobody has learned of the abort
		s.expectRecords("[torn] [torn]")
	}},
	{"fencing", func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		s.writeBack("")
		s.hold(abortFsyncs)
		s.expectError(s.newProducer().tryInit(), kerr.ConcurrentTransactions)
		s.expectStaysAborted(p)
	}},
	{"timeout", func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		s.writeBack("")
		s.hold(abortFsyncs)
		s.PauseFor(storyTimeout + 11*time.Second)
		s.expectStaysAborted(p)
	}},
	{"fencing of an idle producer", func(s *story, p *storyProducer) {
		successor := s.newProducer()
		s.must(successor.init())
		s.cutPower()
		s.expectError(p.write(1, "zombie"), kerr.ProducerFenced, kerr.InvalidProducerEpoch)
		successor.commitNext()
		s.expectRecords("[next] []")
	}},
	{"start", func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		s.writeBack(WorkloadTopic)
		s.cutPower()
		s.must(p.abort())
		p.commitNext()
		s.expectRecords("[next] []")
	}},
	{"start after a commit", func(s *story, p *storyProducer) {
		s.must(p.write(0, "first"))
		s.writeBackAfterNextDecision()
		s.must(p.commit())
		s.must(p.write(0, "aborted"))
		s.writeBack(WorkloadTopic)
		s.cutPower()
		s.must(p.abort())
		s.expectRecords("[first] []")
	}},
	{"second partition", func(s *story, p *storyProducer) {
		s.must(p.write(1, "aborted"))
		s.writeBack("")
		s.must(p.write(0, "aborted"))
		s.writeBack(WorkloadTopic)
		s.cutPower()
		s.must(p.abort())
		p.commitNext()
		s.expectRecords("[next] []")
	}},
	{"end of an abort", func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		s.must(p.abort())
		s.must(p.write(0, "half"))
		s.writeBack(WorkloadTopic)
		s.cutPower()
		s.must(p.write(1, "half"))
		s.must(p.commit())
		s.expectRecords("[half] [half]")
	}},
}

// expectStaysAborted has a producer learn that it is fenced, and try again after a power cut.
func (s *story) expectStaysAborted(p *storyProducer) {
	s.expectError(p.commit(), kerr.ProducerFenced, kerr.InvalidTxnState)
	s.cutPower()
	s.expectError(p.commit(), kerr.ProducerFenced, kerr.InvalidTxnState)
	s.expectRecords("[] []")
}

func playPowerCutStories(t *testing.T, brokers int, replicas int16) {
	for _, c := range powerCutStories {
		for _, version := range []int{1, 2} {
			t.Run(fmt.Sprintf("%s/version %d", c.name, version), func(t *testing.T) { playStory(t, brokers, replicas, version, c.play) })
		}
	}
}

func TestAbortSurvivesAPowerCut(t *testing.T) { playPowerCutStories(t, 1, 1) }

func TestAbortSurvivesAPowerCutOfAllReplicas(t *testing.T) {
	thorough.Only(t)
	for replicas := range int16(3) {
		t.Run(fmt.Sprint(replicas+1, " replicas"), func(t *testing.T) { playPowerCutStories(t, 3, replicas+1) })
	}
}

// The followers' fsyncs must do, because the leader also loses its log.
func TestAbortSurvivesWithoutItsLeader(t *testing.T) {
	topics := map[string]string{
		"marker": WorkloadTopic, "marker of offsets": group.OffsetsTopic, "start": txn.StateTopic, "fencing of an idle producer": txn.StateTopic,
	}
	for _, c := range powerCutStories {
		if topics[c.name] == "" {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			playStory(t, 3, 3, 2, func(s *story, p *storyProducer) {
				s.losesLeaderOf = topics[c.name]
				c.play(s, p)
			})
		})
	}
}

func TestCommitWaitsForNoFsync(t *testing.T) {
	for _, version := range []int{1, 2} {
		playStory(t, 1, 1, version, func(s *story, p *storyProducer) {
			s.must(p.write(0, "first"))
			s.hold(coordinatorFsyncs)
			s.hold(abortFsyncs)
			s.must(p.write(0, "second"))
			other := s.newProducer()
			other.id = "new id"
			s.must(other.init())
			s.must(p.commit())
			s.expectRecords("[first second] []")
		})
	}
}

// Both transactions have one coordinator, and partitions on all three brokers.
func TestHungAbortDelaysNoCommit(t *testing.T) {
	playStory(t, 3, 1, 2, func(s *story, p *storyProducer) {
		bystander := s.newProducer()
		bystander.id = s.idBeside(p.id)
		s.must(bystander.init())
		for partition := range int32(WorkloadPartitions) {
			s.must(p.write(partition, "aborted"))
		}
		release := s.hold(abortFsyncs)
		s.must(p.abort())
		began := s.Now()
		for range 2 { // the second one begins only after the markers of the first
			for partition := range int32(WorkloadPartitions) {
				s.must(bystander.write(partition, "b"))
			}
			s.must(bystander.commit())
		}
		if took := s.Now() - began; took > 50*time.Millisecond {
			s.Fail(fmt.Errorf("two transactions beside a hung abort took %v", took))
		}
		s.PauseFor(2 * time.Minute) // the markers time out, and are sent again
		s.expectError(s.newProducer().tryInit(), kerr.ConcurrentTransactions)
		release()
		p.commitNext()
		s.expectRecords("[b b next] [b b]")
	})
}

func TestAbortMarkerReportsAHungOrFailedFsync(t *testing.T) {
	playStory(t, 3, 1, 2, func(s *story, p *storyProducer) {
		s.must(p.write(0, "aborted"))
		release := s.hold(abortFsyncs)
		s.expectError(s.abortAsAdministrator(p, 0), kerr.RequestTimedOut)
		release()
		s.must(s.abortAsAdministrator(p, 0))

		disk := s.Leader(WorkloadTopic, 0)().Machine.Disk()
		faults := disk.Faults()
		faults.SyncError = 1
		disk.SetFaults(faults)
		s.expectError(s.abortAsAdministrator(p, 0), kerr.KafkaStorageError)
	})
}
