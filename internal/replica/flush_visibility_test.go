package replica

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestOneProducersFsyncDoesNotCommitAnothersAppend(t *testing.T) {
	w := newWorld(t)
	p := w.create("t", 1, 1)
	w.replay(setting("t", "flush.messages", "1"))
	pendingAppend := func() *Append {
		a := w.NewAppend()
		a.Entries = append(a.Entries, AppendEntry{Partition: p, Records: records(1)})
		p.append(a, &a.Entries[0])
		must(t, a.Entries[0].Err)
		return a
	}
	first := pendingAppend()
	must(t, p.Log().GroupFlush())
	second := pendingAppend()
	must(t, p.completeAfterFlush(&first.Entries[0]))
	p.expectHigh(t, 1)
	second.flush()
	p.expectHigh(t, 2)
}

func TestAFastFollowerDoesNotCommitBeforeTheLeadersFsync(t *testing.T) {
	w, partitions, parts := leading(t)
	w.replay(setting("0", "flush.messages", "1"))
	beforeFsync := int64(-1)
	w.Fetch((&scanModel{w: w, replica: 2}).newFetch(parts, 1<<20, 1), func(*Fetch) {
		w.fetch(2, 0, 0, part("0", 1))
		beforeFsync = partitions[0].HighWatermark()
	})
	w.produceToAll(AcksLeader, partitions[:1], func(*Append) {})
	if beforeFsync != 0 {
		t.Errorf("the high watermark was %d before the leader's fsync", beforeFsync)
	}
	partitions[0].expectHigh(t, 1)
}

// Records that no append is about to fsync must not hold the high watermark back.
func TestLoweringFlushMessagesDoesNotStopTheHighWatermark(t *testing.T) {
	w, partitions, _ := leading(t)
	w.produceToAll(AcksLeader, partitions[:1], func(*Append) {})
	w.replay(setting("0", "flush.messages", "1"))
	w.fetch(2, 0, 0, part("0", 1))
	partitions[0].expectHigh(t, 1)
}

// A coordinator and a mirror go on without their fsync, and only the high watermark tells them of it.
func TestAppendsThatFlushBehindCommitOnlyWhatIsDurable(t *testing.T) {
	for name, appendOne := range map[string]func(*world, *Partition) error{
		"a coordinator": func(w *world, _ *Partition) error {
			log, err := w.CoordinatorLog("t", 0)
			if err == nil {
				_, err = log.AppendAsLeader(0, records(1))
			}
			return err
		},
		"a mirror": func(w *world, p *Partition) error {
			w.SetMirrorTopics(map[uuid.UUID]MirrorTopic{p.ID: {ReadOnly: true}})
			end := p.Log().EndOffset()
			return p.AppendMirrored(0, end, -1, leaderBatch(end, 0, 1))
		},
	} {
		s := sim.NewWorld(1, sim.Options{})
		w := &world{sim: s, node: s.NewNode("n1")}
		disk := &slowSegments{Node: w.node}
		w.testManager = newTestManager(t, disk, "/logs", func(done func() bool) { s.RunUntil(time.Second, done) })
		w.replay(brokerRecord(1))
		p := w.create("t", 1, 1)
		w.replay(setting("t", "flush.messages", "1"))

		must(t, appendOne(w, p))
		p.advanceAndWake() // as a follower's fetch would
		if p.Log().DurableEnd() != 0 || p.HighWatermark() != 0 {
			t.Errorf("%s: right after an append, the log is durable up to %d, and committed up to %d", name, p.Log().DurableEnd(), p.HighWatermark())
		}
		disk.meanwhile = func() { must(t, appendOne(w, p)) }
		s.RunFor(10 * time.Millisecond)
		if p.Log().DurableEnd() != 2 || p.HighWatermark() != 2 {
			t.Errorf("%s: after an append during the fsync, the log is durable up to %d, and committed up to %d", name, p.Log().DurableEnd(), p.HighWatermark())
		}
	}
}
