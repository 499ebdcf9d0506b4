package coordhost

import (
	"testing"

	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestAbortsShareFsyncsAndABoundedNumberOfWorkers(t *testing.T) {
	var f abortFlushes
	var queue *flushQueue
	workers := 0
	partitions := make([]replica.Partition, 1000)
	for range 3 {
		for i := range partitions {
			if q := f.add(&partitions[i], uuid.UUID{1}, new(abortWait)); q != nil {
				queue = q
				workers++
			}
		}
	}
	if workers != maxAbortFlushes || len(queue.partitions) != len(partitions) {
		t.Errorf("%d workers have %d fsyncs to do", workers, len(queue.partitions))
	}
	if f.add(new(replica.Partition), uuid.UUID{2}, new(abortWait)) == nil {
		t.Error("a partition waits for the workers of another directory")
	}
}

func TestMarkerDuringAnFsyncGetsTheNextOne(t *testing.T) {
	var f abortFlushes
	p := new(replica.Partition)
	late, timedOut := new(abortWait), new(abortWait)
	q := f.add(p, uuid.Zero, new(abortWait))
	f.take(q)
	if f.add(p, uuid.Zero, timedOut) != nil || f.add(p, uuid.Zero, late) != nil {
		t.Error("a second worker fsyncs the partition")
	}
	f.forget(p, timedOut)
	f.release(q, p)
	if _, waits := f.take(q); len(waits) != 1 || waits[0] != late {
		t.Errorf("the next fsync serves %v", waits)
	}
	f.release(q, p)
	if next, _ := f.take(q); next != nil || q.workers != 0 || len(f.waiting) != 0 {
		t.Errorf("%d workers and %d partitions are left", q.workers, len(f.waiting))
	}
}
