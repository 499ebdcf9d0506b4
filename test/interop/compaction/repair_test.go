//go:build interop

package compaction

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// Beside a Kafka broker, an Ottla replica repairs a damaged segment and copies a compacted log again.
// Kafka follows an Ottla leader that sends compaction notices, and starts on the repaired directory.
func TestRepairBesideKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	controllers, brokers := servertest.Nodes(t, 1, 2, "log.cleaner.backoff.ms=100", "log.initial.task.delay.ms=100")
	var servers []*servertest.Server
	for _, n := range slices.Concat(controllers, brokers) {
		n.Format(t)
		servers = append(servers, n.Launch(t))
	}
	for _, s := range servers {
		s.WaitFor(t, "Ottla is ready")
	}
	ours, theirs := brokers[0], brokers[1]
	for _, args := range []string{"plain", "table --config cleanup.policy=compact --config delete.retention.ms=100 " +
		"--config segment.ms=100 --config min.cleanable.dirty.ratio=0.001"} {
		out, err := servertest.Ottla(t, strings.Fields("topics --create --replica-assignment 1:2 --bootstrap-server "+
			ours.Bootstrap+" --topic "+args)...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	seeds := kgo.SeedBrokers(ours.Bootstrap, theirs.Bootstrap)
	producer, err := kgo.NewClient(seeds, kgo.MetadataMinAge(100*time.Millisecond))
	must(err)
	defer producer.Close()
	put := func(topic, key string, value []byte) {
		t.Helper()
		must(producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: value}).FirstErr())
	}
	// keys returns the keys of a topic, up to a last record that it writes itself.
	round := 0
	keys := func(topic string) (all []string) {
		t.Helper()
		round++
		put(topic, "last", fmt.Append(nil, round))
		consumer, err := kgo.NewClient(seeds, kgo.ConsumeTopics(topic), kgo.MetadataMinAge(100*time.Millisecond))
		must(err)
		defer consumer.Close()
		for {
			fetches := consumer.PollFetches(ctx)
			must(fetches.Err())
			for _, r := range fetches.Records() {
				if string(r.Key) != "last" {
					all = append(all, string(r.Key))
				} else if string(r.Value) == fmt.Sprint(round) {
					return all
				}
			}
		}
	}

	servers[2].Stop(t)
	for i := range 20 {
		put("plain", fmt.Sprint(i), []byte("value"))
	}
	put("table", "kept", []byte("value"))
	put("table", "deleted", []byte("value"))
	kafka := theirs.StartKafka(t)
	servers[1].WaitForMatch(t, `Expanded ISR.*table-0`)
	servers[1].WaitForMatch(t, `Expanded ISR.*plain-0`)

	servers[1].Stop(t)
	segment := filepath.Join(ours.Data, "plain-0", "00000000000000000000.log")
	data, err := os.ReadFile(segment)
	must(err)
	data[len(data)/2+65] ^= 1
	must(os.WriteFile(segment, data, 0o644))
	put("table", "deleted", nil)
	for slices.Contains(keys("table"), "deleted") {
		put("table", "traffic", []byte("value"))
	}
	ottla := ours.Start(t)
	ottla.WaitFor(t, "Repaired a damaged segment")
	ottla.WaitFor(t, "a whole new copy has replaced it")
	for isInSync := false; !isInSync; { // Kafka logs no ISR change that it learns from the metadata first
		must(ctx.Err())
		out, err := servertest.Ottla(t, "topics", "--describe", "--topic", "table", "--bootstrap-server", theirs.Bootstrap)
		isInSync = err == nil && (strings.Contains(out, "Isr: 1,2") || strings.Contains(out, "Isr: 2,1"))
	}

	kafka.Stop(t)
	ottla.Stop(t)
	ours.StartKafka(t)
	if got := keys("plain"); len(got) != 20 {
		t.Errorf("Kafka serves the keys %v from the repaired log", got)
	}
	if got := keys("table"); slices.Contains(got, "deleted") || !slices.Contains(got, "kept") {
		t.Errorf("Kafka serves the keys %v from the new copy", got)
	}
}
