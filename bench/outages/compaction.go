package main

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// quickCompaction makes 20 s do what takes a day or two by default. Ottla then stops holding tombstones
// back after 5 s, so the replica has to copy the logs again.
var quickCompaction = []string{
	"log.cleaner.backoff.ms=200", "log.cleaner.delete.retention.ms=1000", "log.roll.ms=500", "log.cleaner.min.cleanable.ratio=0.001",
	"producer.id.expiration.ms=4000", "producer.id.expiration.check.interval.ms=500", "log.initial.task.delay.ms=100",
	"log.cleaner.dedupe.buffer.size=4194304", "ottla.compaction.hold.ms=5000",
}

// The topics are named after what the absent replica misses.
const missedTombstone, missedAbort, missedCommit = "tombstone", "abort", "commit"

var compactedTopics = []string{missedTombstone, missedAbort, missedCommit}

func keyed(topic, key string, value []byte) *kgo.Record {
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: value}
}

// missedDeletions keeps a broker away until the others have compacted a tombstone and two markers away.
func missedDeletions(c *cluster) (err error) {
	for _, name := range compactedTopics {
		err = errors.Join(err, c.createTopic(name, []int32{1}, "cleanup.policy=compact"))
	}
	aborting, committing, away := c.newClient(kgo.TransactionalID("a")), c.newClient(kgo.TransactionalID("c")), c.brokers[0]
	err = errors.Join(err, aborting.BeginTransaction(), committing.BeginTransaction(),
		c.client.ProduceSync(ctx, keyed(missedTombstone, "gone", payload)).FirstErr(),
		aborting.ProduceSync(ctx, keyed(missedAbort, "gone", payload)).FirstErr(),
		committing.ProduceSync(ctx, keyed(missedCommit, "overwritten", payload)).FirstErr())
	away.End(syscall.SIGTERM)
	err = errors.Join(err, c.client.ProduceSync(ctx, keyed(missedTombstone, "gone", nil)).FirstErr(),
		aborting.EndTransaction(ctx, kgo.TryAbort), transact(aborting, kgo.TryCommit, keyed(missedAbort, "kept", payload)),
		committing.EndTransaction(ctx, kgo.TryCommit), c.client.ProduceSync(ctx, keyed(missedCommit, "overwritten", payload)).FirstErr(),
		c.trickle(20*time.Second), away.Start())
	for _, name := range append([]string{"__transaction_state"}, compactedTopics...) {
		err = errors.Join(err, c.electPreferred(name))
	}
	if err != nil {
		return err
	}
	if err := c.compareReplicas(); err != nil {
		return err
	}
	return c.verify(away, missedTombstone, func() (wrong int) {
		for _, name := range compactedTopics {
			if err := c.electPreferred(name); err != nil {
				return len(compactedTopics)
			}
			wrong += c.countWrong(name, keys{"traffic": true}, keys{"gone": true})
		}
		return wrong
	})
}

// trickle writes a little to every compacted topic, so that its segments roll and its cleaner runs.
func (c *cluster) trickle(d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, name := range compactedTopics {
			if err := c.client.ProduceSync(ctx, keyed(name, "traffic", payload)).FirstErr(); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareReplicas reports in how many of the topics ottla compare-replicas finds a difference.
func (c *cluster) compareReplicas() error {
	out, err := c.tool("compare-replicas").Output()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited || bytes.Contains(out, []byte("was not compared")) {
		return errors.Join(err, fmt.Errorf("compare-replicas printed: %s", out))
	}
	different := 0
	for _, name := range compactedTopics {
		if bytes.Contains(out, []byte(name+"-0 differs")) {
			different++
		}
	}
	c.report("partitions that compare-replicas names", "", float64(different))
	return nil
}
