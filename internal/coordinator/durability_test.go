package coordinator_test

import (
	"testing"
)

// A record is appended while an fsync runs, and a request waits for it before the shard has heard of that fsync's end.
func TestARecordDuringAnFsyncWaitsForTheNextOne(t *testing.T) {
	r := newRig()
	r.rt.Load(0, 0)
	r.settle()
	log := r.logs.Partition(0)
	r.add(1, new([]string))
	var durable []int64
	await := func(end int64) {
		r.rt.Do(0, "await", func(c *counter) {
			c.sh.WhenDurable(end, func(err error) {
				expect(t, "error", err, nil)
				durable = append(durable, log.DurableEnd())
			})
		}, func(err error) { t.Error(err) })
	}
	log.DuringNextFsync(func() {
		_, err := log.AppendAsLeader(0, log.Batches()[0])
		expect(t, "error", err, nil)
		await(2)
	})
	await(1)
	r.settle()
	expect(t, "durable ends at the responses", durable, []int64{1, 2})
	expect(t, "fsyncs", log.Fsyncs(), 2)
}
