package mirror

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/ottlatest"
)

// The source's cleaner has removed a key's value and its tombstone, which were the last batches below the last
// stable offset.
func TestVerifyAcceptsACompactedTail(t *testing.T) {
	t.Parallel()
	old := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Setting("ottla.log.scrub.enable", "false"), ottlatest.Setting("ottla.log.repair.enable", "false"),
		ottlatest.Setting("transaction.state.log.num.partitions", "1"))
	target := ottlatest.Start(t, ottlatest.Brokers(1))
	source := newClient(t, old, kgo.DisableIdempotentWrite())
	_, err := kadm.NewClient(source).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "t")
	must(t, err)
	produce(t, source, "t", "a=1", "b=1")
	must(t, source.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("b")}).FirstErr())
	open := newClient(t, old, kgo.TransactionalID("open"))
	must(t, open.BeginTransaction())
	produce(t, open, "t", "c=1")
	expect(t, target, "create --topics t --source "+old.BootstrapServers(), 0)
	awaitRecords(t, target, "t", 4)
	expect(t, target, "pause", 0)

	node := old.Brokers()[0]
	node.Stop()
	dir := filepath.Join(node.Dir(), "data", "t-0")
	path := filepath.Join(dir, "00000000000000000000.log")
	batches, err := os.ReadFile(path)
	must(t, err)
	var kept []byte
	for len(batches) > 0 {
		var b record.Batch
		b, batches, err = record.Next(batches)
		if must(t, err); b.BaseOffset() == 0 || b.BaseOffset() == 3 {
			kept = append(kept, b...)
		}
	}
	must(t, os.WriteFile(path, kept, 0o644))
	indexes, _ := filepath.Glob(filepath.Join(dir, "*index"))
	for _, file := range indexes {
		must(t, os.Remove(file))
	}
	node.Start()
	awaitRecords(t, old, "t", 1)
	expect(t, target, "verify", 0, "1 equal, 0 different, 0 not compared")
}
