package replica

import "testing"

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
