//go:build interop

package tiered

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

var aiven = flag.String("aiven", "", "a directory with the jars of Aiven's plugin, to use in place of LocalTieredStorage")

// pluginSettings returns the settings of a store in dir, which Kafka and Ottla both understand.
func pluginSettings(t *testing.T, dir string) []string {
	const class, path = "remote.log.storage.manager.class.name=", "remote.log.storage.manager.class.path="
	if *aiven != "" {
		return []string{class + "io.aiven.kafka.tieredstorage.RemoteStorageManager", path + *aiven + "/*",
			"rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage",
			"rsm.config.storage.root=" + dir, "rsm.config.key.prefix=cluster-", "rsm.config.chunk.size=300000"}
	}
	jars, err := exec.Command("../interop/libs.sh", "tiered").Output()
	if err != nil {
		t.Fatal(err)
	}
	return []string{class + "org.apache.kafka.server.log.remote.storage.LocalTieredStorage", path + strings.TrimSpace(string(jars)) + "/*",
		"rsm.config.dir=" + dir, "ottla.remote.storage.url=file://" + dir}
}

// Broker 1 goes from Kafka to Ottla and back, beside an Ottla broker, on one directory store.
func TestMixedWithKafka(t *testing.T) {
	dir := t.TempDir()
	c := startCluster(t, 2, nil, append(pluginSettings(t, dir), "remote.log.metadata.manager.listener.name=PLAINTEXT")...)
	// The highest timestamp becomes remote, where Kafka's ListOffsets does not look for it.
	c.stamps = map[int]time.Time{4*perMiB + 10: time.Now().Add(30 * time.Minute)}
	var segments []string
	serve := func(i int, what string) {
		t.Log(what)
		c.lead(i)
		c.transact()
		c.awaitTiered(perMiB)
		c.verify()
		now, _ := filepath.Glob(dir + "/*/*/*.log")
		if len(now) <= len(segments) || slices.ContainsFunc(segments, func(s string) bool { return !slices.Contains(now, s) }) {
			t.Fatalf("the store had %v, and has %v", segments, now)
		}
		segments = now
	}
	serve(1, "Ottla uploads")

	c.wipe(0)
	c.servers[0] = c.nodes[0].StartKafka(t)
	serve(0, "an empty Kafka broker rebuilds its state from Ottla's objects, reads them and uploads")

	c.wipe(1)
	c.servers[1] = c.nodes[1].Start(t)
	c.awaitISR(2)
	timestamps := c.verify()
	ofKafka := c.describe(timestamps, c.awaitOffset)
	if o := c.awaitOffset(-3); o.Timestamp == slices.Max(timestamps) {
		t.Errorf("Kafka's maximum timestamp is not that of the local segments: %+v", o)
	}
	c.servers[0].Stop(t)
	c.servers[0] = c.nodes[0].Start(t)
	c.lead(0)
	c.verify()
	if ofOttla := c.describe(timestamps, c.offset); ofOttla != ofKafka {
		t.Errorf("on the same directory Kafka says\n%s\nand Ottla\n%s", ofKafka, ofOttla)
	}
	serve(1, "an empty Ottla broker has rebuilt its state from Kafka's objects, and reads them")
	serve(0, "Ottla continues Kafka's directory")

	c.servers[0].Stop(t)
	c.servers[0] = c.nodes[0].StartKafka(t)
	serve(0, "Kafka takes its directory back")

	c.lead(1)
	c.deleteTopic()
	await(t, "the store is empty", func() bool {
		files, _ := filepath.Glob(dir + "/*/*/*")
		return len(files) == 0
	})
}

// awaitOffset retries ListOffsets until it finds an offset. On a busy machine, Kafka's can fail.
func (c *cluster) awaitOffset(timestamp int64) (o kadm.ListedOffset) {
	await(c, fmt.Sprint("ListOffsets finds the time ", timestamp), func() bool {
		o = c.offset(timestamp)
		return o.Offset >= 0
	})
	return o
}

// describe lists the leader's producers and its responses to ListOffsets.
func (c *cluster) describe(timestamps []int64, listOffset func(int64) kadm.ListedOffset) string {
	var b strings.Builder
	for _, timestamp := range []int64{-2, -3, -4, -5, -6, 0, timestamps[len(timestamps)/3], timestamps[len(timestamps)*2/3]} {
		o := listOffset(timestamp)
		fmt.Fprintf(&b, "time %d: offset %d, epoch %d, time %d\n", timestamp, o.Offset, o.LeaderEpoch, o.Timestamp)
	}
	producers, err := c.admin.DescribeProducers(c.deadline(), kadm.TopicsSet{name: {0: {}}})
	c.must(err)
	for _, p := range producers.SortedProducers() {
		fmt.Fprintf(&b, "producer %d, epoch %d\n", p.ProducerID, p.ProducerEpoch)
	}
	return b.String()
}
