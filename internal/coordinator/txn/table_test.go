package txn

import (
	"fmt"
	"maps"
	"reflect"
	"runtime"
	"testing"
)

func TestTheTableKeepsEveryField(t *testing.T) {
	b := newTable()
	idle := transaction{
		producer: Producer{1, 2}, previousID: 3, nextID: -1, lastEpoch: 4, timeoutMs: 5, status: completeAbort, startMs: 6, updateMs: 7, version: 8,
	}
	if fields := reflect.TypeFor[transaction]().NumField(); fields != 11 {
		t.Errorf("a transaction has %d fields; add the new one to idleID and to this test", fields)
	}
	open, exhausted := idle, idle
	open.status, open.recordEnd = ongoing, 10
	exhausted.nextID = 9
	for _, want := range []transaction{idle, open, exhausted, idle} {
		b.put("id", want)
		if got := maps.Collect(b.all()); !reflect.DeepEqual(got, map[string]transaction{"id": want}) || b.bytes != sizeOf("id", want) {
			t.Errorf("the table has %+v in %d bytes, want %+v", got, b.bytes, want)
		}
		if isListed := len(maps.Collect(b.open())) > 0; isListed != (want.status == ongoing) {
			t.Errorf("%+v is listed as open: %v", want, isListed)
		}
	}
	b.remove("id")
	if _, ok := b.find("id"); ok || b.bytes != 0 || b.count() != 0 {
		t.Errorf("the empty table is %+v", b)
	}
}

func TestTheBudgetCountsTheMemoryOfIdleIDs(t *testing.T) {
	liveHeap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second one empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for _, count := range []int{28_000, 32_000} { // before and after the map grows
		before, b := liveHeap(), newTable()
		for i := range count {
			b.put(fmt.Sprint("a-job-with-a-sink-0-", i), unused)
		}
		if used := liveHeap() - before; used > b.bytes*11/10 || used < b.bytes*2/3 {
			t.Errorf("%d ids use %d bytes, and the budget counts %d", count, used, b.bytes)
		}
		runtime.KeepAlive(&b)
	}
}
