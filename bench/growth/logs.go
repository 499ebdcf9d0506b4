package main

import (
	"os"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/record"
)

// long is the topic of the dimensions that count segments.
const long = "long"

// writeSegments gives the topic long a segment for each unit of the size.
func (r *run) writeSegments() {
	for step := range r.n {
		r.write(r.first(), step, 1, long)
	}
}

func segments(r *run) {
	r.launch(1, cleanerSettings...)
	r.createTopic(long, 1, rollEachWrite)
	r.build("write all", r.writeSegments)
	r.change("a fetch", func(i int) { r.fetchCommitted(long, r.n-1-i) })
	r.exception("a lookup by time", "Timestamps need not rise, and a time index covers one segment, so a lookup asks each earlier segment.",
		changesPerRound, func(i int) { get(r.listOffset(r.first(), long, 0, timestampOf(r.n-1-i))) })
	r.change("a roll", func(i int) { r.write(r.first(), r.n+i, 1, long) })
	r.pastOpenFiles(exception, "one consumer of all", "Each segment has three files, and only at the smaller size do they all stay open.",
		func() { r.consume(r.n, long) })
	r.pageRows("/topics/long/0")
	r.monitoringRows()
	r.checkRow()
	r.limitOpenFiles()
	r.startRow(func() { r.awaitOffset(long, 0, latest, int64(r.n)) })
	r.operation("one consumer of all, with few open files", func() { r.consume(r.n, long) })
	r.change("delete the oldest record", func(i int) { r.deleteRecords(long, i+1) })
	r.stopToSet("log.retention.check.interval.ms=200")
	r.start()
	r.operation("retention of all", func() {
		r.alter(long, "retention.ms=1")
		r.awaitFiles(r.cluster.Brokers[0].Data+"/long-0/*.log*", 1)
	})
}

func (r *run) deleteRecords(topic string, below int) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, int64(below), -1)
	must(get(r.admin.DeleteRecords(r.ctx, offsets)).Error())
}

func epochs(r *run) {
	r.launch(1)
	r.generate(r.n, func(i int, b *record.Builder) {
		b.SetLeaderEpoch(int32(i))
		b.Append(baseMs, nil, []byte("value"))
	})
	r.change("a write", func(i int) { r.write(r.first(), i, 1, generated) })
	r.change("a fetch", func(i int) { r.fetchCommitted(generated, r.n/2+i) })
	r.change("the end of an epoch", func(i int) {
		var req kadm.OffsetForLeaderEpochRequest
		req.Add(generated, 0, int32(r.n/2+i))
		must(get(r.admin.OffsetForLeaderEpoch(r.ctx, req))[generated][0].Err)
	})
	r.exception("delete the oldest record", "The file leader-epoch-checkpoint lists every epoch from the log's start.", 2,
		func(i int) { r.deleteRecords(generated, i+1) })
	r.pageRows("/topics/generated/0")
	r.backupRows()
	r.checkRow()
	r.startRow(func() { r.awaitOffset(generated, 0, latest, int64(r.n)) })
}

func journal(r *run) {
	r.launch(1, "ottla.log.journal.enable=true")
	r.createTopic(wide, r.n)
	r.build("three writes to each partition", r.dirtyAll)
	r.change("a write to one", func(i int) { r.write(r.first(), i, 1, wide) })
	r.operation("an idle second", idle)
	r.stop(syscall.SIGKILL)
	r.operation("a start after a kill", func() {
		r.start()
		r.awaitOffset(wide, r.n-1, latest, 3)
	})
}

func scrub(r *run) {
	r.launch(1)
	r.createTopic(wide, r.n)
	r.createTopic(long, 1, rollEachWrite)
	r.dirtyAll()
	r.writeSegments()
	r.stopToSet("ottla.log.scrub.enable=true", "ottla.log.scrub.bytes.per.second=10000000000", "ottla.log.levels=kafka.server.ReplicaManager=DEBUG")
	r.operation("a start and a pass over logs and segments", func() {
		r.start()
		r.await("the end of the scrub", func() bool { return strings.Contains(string(get(os.ReadFile(r.logOf(1)))), "Scrubbed all logs") })
	})
}
