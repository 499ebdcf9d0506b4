package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/bench/beside"
)

// launchOther starts a second cluster of one node, and returns it. Its costs do not count.
func (r *run) launchOther() *beside.Cluster {
	kind := r.ottla.Variant("other")
	kind.Cluster = "BBBBBBBBBBBBBBBBBBBBBA"
	other := r.newCluster(kind)
	must(other.Launch(r.ctx, beside.Combined(1)...))
	return other
}

// fillTopics creates a topic with one record for each unit of the size.
func (r *run) fillTopics(c *beside.Cluster) (topics []string) {
	topics = names("t", r.n)
	client := r.newClient(c, namedTopics())
	r.createTopics(kadm.NewClient(client), topics)
	r.retry(func() error {
		_, err := r.listOffset(client.SeedBrokers()[0], topics[r.n-1], 0, latest)
		return err
	})
	r.write(client.SeedBrokers()[0], 0, 1, topics...)
	return topics
}

func mirroredTopics(r *run) {
	r.launch(1)
	source := r.launchOther()
	topics := r.fillTopics(source)
	awaitAll := func() {
		for _, topic := range topics {
			r.awaitOffset(topic, 0, latest, 1)
		}
	}
	r.build("a new mirror copies all", func() {
		r.tool("mirror", "create", "--mirror", "m", "--source", source.Brokers[0].Addr, "--topics", "t-.*")
		awaitAll()
	})
	r.topicRow()
	atSource := r.newClient(source, namedTopics()).SeedBrokers()[0]
	r.change("copy one more record", func(i int) {
		r.write(atSource, i, 1, topics[0])
		r.fetchCommitted(topics[0], i+1)
	})
	r.toolRow("mirror describe --mirror m")
	r.pageRows("/mirrors")
	r.monitoringRows()
	r.startRow(awaitAll)
	r.build("mirror promote", func() { r.tool("mirror", "promote", "--mirror", "m", "--quiet-time", "100ms") })
	r.operation("mirror delete", func() { r.tool("mirror", "delete", "--mirror", "m") })
}

func backedUpTopics(r *run) {
	r.launch(1)
	topics := r.fillTopics(r.cluster)
	store := r.backupRows()
	r.query("backup verify", func() { r.offlineTool("backup", "verify", "--store", store) })
	backedUp := time.Now().Format(time.RFC3339Nano)
	r.deleteTopics(topics...)
	r.awaitFiles(r.cluster.Brokers[0].Data+"/t-*", 0)
	r.build("backup restore", func() { r.tool("backup", "restore", "--store", store, "--at", backedUp) })
	r.operation("backup apply-retention", func() { r.tool("backup", "apply-retention", "--store", store, "--at", backedUp) })
}

// backupRows are a first backup and the next one. It returns their store.
func (r *run) backupRows() (store string) {
	store = "file://" + r.dir + "/backup"
	backUp := func() { r.tool("backup", "run", "--once", "--store", store) }
	r.build("a first backup", backUp)
	r.operation("the next backup", backUp)
	return store
}

func tierSettings(url string, more ...string) []string {
	return append([]string{
		"remote.log.storage.system.enable=true", "ottla.remote.storage.url=" + url,
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
	}, more...)
}

// promptLocalRetention deletes a local segment soon after its upload.
var promptLocalRetention = []string{"log.retention.check.interval.ms=500", "remote.log.manager.task.interval.ms=500"}

func tieredPartitions(r *run) {
	r.launch(1, tierSettings("file://"+r.dir+"/tier")...)
	r.createTopic(wide, r.n, rollEachWrite)
	r.dirtyAll()
	r.build("upload two segments of each", func() {
		r.alter(wide, "remote.storage.enable=true")
		r.awaitOffsets(wide, r.n, latestTiered, 1)
	})
	r.topicRow()
	r.monitoringRows()
	r.startRow(func() { r.awaitOffsets(wide, r.n, latestTiered, 1) })
	r.operation("retention of segments that are still local", func() {
		r.alter(wide, "retention.ms=1000")
		r.awaitOffsets(wide, r.n, earliest, 2)
	})
	r.operation("delete the topic", r.deleteWide)
}

func s3Segments(r *run) {
	url := r.s3Prefix()
	settings := tierSettings(url+"/tier", promptLocalRetention...)
	var properties string
	for _, line := range r.s3.login() {
		settings = append(settings, "rsm.config.storage."+line)
		properties += line + "\n"
	}
	r.launch(1, settings...)
	r.createTopic(long, 1, rollEachWrite)
	r.writeSegments()
	r.build("upload all", func() {
		r.alter(long, "remote.storage.enable=true", "local.retention.ms=1")
		r.awaitOffset(long, 0, earliestLocal, int64(r.n-1))
	})
	r.operation("one consumer of all", func() { r.consume(r.n, long) })
	r.change("a remote fetch", func(i int) { r.fetchCommitted(long, r.n-2-i%changesPerRound) })
	r.change("a lookup by time", func(i int) { get(r.listOffset(r.first(), long, 0, timestampOf(r.n-2-i%changesPerRound))) })
	store := []string{"--store", url + "/backup", "--store-config", r.writeFile("store.properties", properties)}
	r.operation("a backup to S3", func() { r.tool(slices.Concat([]string{"backup", "run", "--once"}, store)...) })
	r.operation("retention of all", func() {
		r.alter(long, "retention.ms=1000")
		r.awaitOffset(long, 0, earliest, int64(r.n-1))
	})
}

// s3Prefix returns the URL of a new prefix in the S3 server, which it starts if necessary.
func (r *run) s3Prefix() string {
	if r.s3 == nil {
		r.s3 = new(s3Server)
		must(r.s3.start(r.ctx, r.bench.dir))
	}
	r.s3.prefixes++
	return fmt.Sprint("s3://", bucket, "/", r.s3.prefixes)
}
