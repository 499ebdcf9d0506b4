package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

func topics(r *run) {
	r.launch(1)
	all := names("t", r.n)
	awaitAll := func() { r.awaitOffset(all[r.n-1], 0, latest, 0) }
	r.build("create all", func() {
		r.createTopics(r.admin, all)
		awaitAll()
	})
	r.topicRow()
	r.change("a setting of one topic", func(i int) { r.alter(all[0], fmt.Sprint("retention.bytes=", 1_000_000_000+i)) })
	r.change("a broker setting", func(i int) { r.alter("", fmt.Sprint("max.connections=", 10_000+i)) })
	r.operation("a broker setting that all logs take", func() { r.changeLogDefault(0) })
	r.build("a write to each", func() { r.write(r.first(), 0, 1, all...) })
	r.change("a write to one", func(i int) { r.write(r.first(), i, 1, all[0]) })
	const manyFetches = "Each read opens a file again. A response also keeps those files open, so it has only some partitions, and each Fetch visits all."
	consumeAll := func() { r.consume(r.n, all...) }
	r.pastOpenFiles(weakness, "one consumer of all", manyFetches, consumeAll)
	r.toolRow("topics --describe")
	r.toolRow("log-dirs --describe")
	r.pageRows("/overview", "/topics")
	r.monitoringRows()
	r.limitOpenFiles()
	r.startRow(awaitAll)
	r.pastOpenFiles(weakness, "one consumer of all, with few open files", manyFetches, consumeAll)
	r.operation("delete all", func() {
		r.deleteTopics(all...)
		r.awaitFiles(r.cluster.Brokers[0].Data+"/t-*", 0)
	})
}

func (r *run) changeLogDefault(i int) {
	r.alter("", fmt.Sprint("log.retention.bytes=", 1_000_000_000+i))
}

// wide is the topic of the dimensions that count partitions.
const wide = "wide"

func partitions(r *run) {
	r.launch(2, cleanerSettings...)
	r.build("create the topic", func() { r.createTopic(wide, r.n, rollEachWrite) })
	r.build("three writes to each", r.dirtyAll)
	r.change("a write to one", func(i int) { r.write(r.first(), 2, 1, wide) })
	r.operation("a setting of the topic", func() { r.alter(wide, "retention.bytes=1000000000") })
	r.toolRow("topics --describe")
	r.toolRow("get-offsets --topic wide")
	r.toolRow("rebalance")
	r.pageRows("/topics/wide")
	r.operation("a throttled move of all, and back", r.moveThrottled)
	r.monitoringRows()
	r.build("a compaction pass", r.compactAll)
	r.operation("delete the compacted topic", r.deleteWide)
}

var cleanerSettings = []string{"log.cleaner.backoff.ms=200", "log.cleaner.min.cleanable.ratio=0.01"}

// dirtyAll gives each partition two closed segments with the same key.
func (r *run) dirtyAll() {
	for step := range 3 {
		r.write(r.first(), step, r.n, wide)
	}
}

// compactAll makes the topic compacted, and waits until the cleaner's checkpoint lists every partition.
func (r *run) compactAll() {
	r.alter(wide, "cleanup.policy=compact")
	r.await("the compaction of all partitions", func() bool {
		checkpoint, _ := os.ReadFile(r.cluster.Brokers[0].Data + "/cleaner-offset-checkpoint")
		return strings.Count(string(checkpoint), "\n"+wide+" ") == r.n
	})
}

func (r *run) deleteWide() {
	r.deleteTopics(wide)
	r.awaitFiles(r.dir+"/*/wide-*", 0)
}

// moveThrottled moves all partitions to the second broker and back, with the settings of reassign-partitions --throttle.
func (r *run) moveThrottled() {
	replicasOn := func(broker int32) string {
		pairs := make([]string, r.n)
		for p := range pairs {
			pairs[p] = fmt.Sprint(p, ":", broker)
		}
		return strings.Join(pairs, ",")
	}
	for _, to := range []int32{2, 1} {
		r.alter(wide, "leader.replication.throttled.replicas="+replicasOn(3-to), "follower.replication.throttled.replicas="+replicasOn(to))
		r.reassign(wide, r.n, to)
		r.awaitFiles(r.cluster.Brokers[2-to].Data+"/wide-*", 0)
	}
}

func replicasInADirectory(r *run) {
	r.launch(1)
	r.createTopic(wide, r.n)
	r.write(r.first(), 0, r.n, wide)
	second := r.addLogDir()
	r.awaitOffsets(wide, r.n, latest, 1)
	r.operation("move all to another directory", func() {
		var all kadm.TopicsSet
		for p := range int32(r.n) {
			all.Add(wide, p)
		}
		get(r.admin.AlterBrokerReplicaLogDirs(r.ctx, 1, kadm.AlterReplicaLogDirsReq{second: all})).Each(func(moved kadm.AlterReplicaLogDirsResponse) { must(moved.Err) })
		r.awaitFiles(r.cluster.Brokers[0].Data+"/wide-*", 0)
	})
}

func balancer(r *run) {
	r.launch(2, "ottla.balancer.interval.ms=500")
	r.createTopic(wide, r.n)
	r.operation("fill an empty broker", func() {
		r.alter("", "ottla.balancer.enable=true")
		moved, movedAt := 0, time.Now()
		r.await("the end of the moves", func() bool {
			if now := len(get(os.ReadDir(r.cluster.Brokers[1].Data))); now != moved {
				moved, movedAt = now, time.Now()
			}
			return moved >= r.n*4/10 && time.Since(movedAt) > 700*time.Millisecond
		})
	})
	r.pageRows("/balance")
	r.operation("an idle second", idle)
	r.change("a setting of another topic", r.settingOfOtherTopic())
}

// settingOfOtherTopic returns a small change that has nothing to do with the state.
func (r *run) settingOfOtherTopic() func(int) {
	r.createTopic("other", 1)
	return func(i int) { r.alter("other", fmt.Sprint("retention.bytes=", 1_000_000_000+i)) }
}
