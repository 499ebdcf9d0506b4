package replica

import (
	"testing"

	"github.com/ottla-io/ottla/internal/uuid"
)

func TestAbortsShareFsyncsAndABoundedNumberOfWorkers(t *testing.T) {
	var f abortFlushes
	var queue *flushQueue
	workers := 0
	partitions := make([]Partition, 1000)
	for range 3 {
		for i := range partitions {
			if q := f.add(&partitions[i], uuid.UUID{1}, 1, new(abortWait)); q != nil {
				queue = q
				workers++
			}
		}
	}
	if workers != maxAbortFlushes || len(queue.partitions) != len(partitions) {
		t.Errorf("%d workers have %d fsyncs to do", workers, len(queue.partitions))
	}
	if f.add(new(Partition), uuid.UUID{2}, 1, new(abortWait)) == nil {
		t.Error("a partition waits for the workers of another directory")
	}
}

func TestMarkerDuringAnFsyncGetsTheNextOne(t *testing.T) {
	var f abortFlushes
	p := new(Partition)
	late, timedOut := new(abortWait), new(abortWait)
	q := f.add(p, uuid.Zero, 1, new(abortWait))
	f.take(q)
	if f.add(p, uuid.Zero, 1, timedOut) != nil || f.add(p, uuid.Zero, 1, late) != nil {
		t.Error("a second worker fsyncs the partition")
	}
	f.forget(p, timedOut)
	f.release(q, p)
	if _, next := f.take(q); len(next.waits) != 1 || next.waits[0] != late {
		t.Errorf("the next fsync serves %v", next.waits)
	}
	f.release(q, p)
	if next, _ := f.take(q); next != nil || q.workers != 0 || len(f.waiting) != 0 {
		t.Errorf("%d workers and %d partitions are left", q.workers, len(f.waiting))
	}
}
