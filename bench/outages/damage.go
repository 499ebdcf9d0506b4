package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/record"
)

const firstSegment = "00000000000000000000"

// noProblems is how the output of ottla explain problems starts if no node has a condition.
const noProblems = "No conditions on nodes"

func (n *node) file(partition, name string) string { return filepath.Join(n.Data, partition, name) }

func editFile(path string, edit func([]byte) []byte) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, edit(b), 0o644)
}

// lostTails kills all nodes. Each of three partitions loses its last segment's second half on one broker.
func lostTails(c *cluster) error {
	if err := c.createTopic(topic, []int32{1, 2, 3}); err != nil {
		return err
	}
	acked, err := c.write(3)
	if err != nil {
		return err
	}
	for _, n := range c.nodes() {
		n.End(syscall.SIGKILL)
	}
	for i, b := range c.brokers {
		segments, _ := filepath.Glob(b.file(fmt.Sprint(topic, "-", i), "*.log"))
		err = errors.Join(err, editFile(segments[len(segments)-1], func(b []byte) []byte { return b[:len(b)/2] }))
	}
	for _, n := range c.nodes() {
		err = errors.Join(err, n.Start())
	}
	if err != nil {
		return err
	}
	return c.verify(c.brokers[0], topic, func() int { return c.countWrong(topic, acked, nil) })
}

// whileDown shuts the preferred leader of a partition down, damages its files and starts it again.
func (c *cluster) whileDown(n *node, damage func() error) error {
	n.End(syscall.SIGTERM)
	return errors.Join(damage(), n.Start())
}

// verify makes a sick broker the leader of a topic's first partition, and reports the wrong records.
func (c *cluster) verify(sick *node, topic string, countWrong func() int) error {
	if err := c.electPreferred(topic); err != nil {
		return err
	}
	c.report("records lost or wrong", "", float64(countWrong()))
	if !*reopen || c.Kind.Name == "Kafka" || c.mixed {
		return nil
	}
	return c.reopenWithKafka(sick, topic, countWrong)
}

// reopenWithKafka waits until no node has a problem, and then reads from Kafka on the sick broker's directory.
func (c *cluster) reopenWithKafka(sick *node, topic string, countWrong func() int) error {
	err := eventually(2*time.Minute, func(context.Context) error {
		out, err := c.tool("explain", "problems").Output()
		if err == nil && !bytes.HasPrefix(out, []byte(noProblems)) {
			err = fmt.Errorf("the repair has not ended: %s", out)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := c.replaceByKafka(sick); err != nil {
		return err
	}
	if err := c.electPreferred(topic); err != nil {
		return err
	}
	if wrong := countWrong(); wrong > 0 {
		return fmt.Errorf("on the repaired directory, Kafka has %d records lost or wrong", wrong)
	}
	fmt.Fprintln(os.Stderr, "  Kafka serves the same records from the repaired directory")
	return nil
}

// damageLog runs a case in which the leader's copy of a written topic is damaged.
func damageLog(c *cluster, damage func(sick *node) error) error {
	if err := c.createTopic(topic, []int32{1}, "retention.ms=-1"); err != nil {
		return err
	}
	acked, err := c.write(1)
	sick := c.brokers[0]
	if err == nil {
		err = c.whileDown(sick, func() error { return damage(sick) })
	}
	if err != nil {
		return err
	}
	return c.verify(sick, topic, func() int { return c.countWrong(topic, acked, nil) })
}

func flippedBit(c *cluster) error {
	return damageLog(c, func(sick *node) error {
		return editFile(sick.file(topic+"-0", firstSegment+".log"), func(b []byte) []byte { b[len(b)/2+500] ^= 1; return b })
	})
}

func cutSegment(c *cluster) error {
	return damageLog(c, func(sick *node) error {
		return editFile(sick.file(topic+"-0", firstSegment+".log"), func(b []byte) []byte {
			rest := b
			for len(rest) > len(b)/2 {
				_, rest, _ = record.Next(rest)
			}
			return b[:len(b)-len(rest)]
		})
	})
}

func wrongLogStart(c *cluster) error {
	return damageLog(c, func(sick *node) error {
		return os.WriteFile(filepath.Join(sick.Data, "log-start-offset-checkpoint"), []byte("0\n1\n"+topic+" 0 2500\n"), 0o644)
	})
}

// damagedOffsets flips a bit of a committed offset in the coordinator's log.
func damagedOffsets(c *cluster) error {
	const offsetsTopic, committed = "__consumer_offsets", 0x4f54544c // a value that is easy to find in the file
	if err := c.createTopic(topic, []int32{1}); err != nil {
		return err
	}
	err := eventually(time.Minute, func(ctx context.Context) error {
		return c.admin.CommitAllOffsets(ctx, "g", kadm.Offsets{topic: {0: {Topic: topic, At: committed, LeaderEpoch: -1}}})
	})
	if err != nil {
		return err
	}
	p, err := c.partition(ctx, offsetsTopic)
	if err != nil {
		return err
	}
	sick := c.brokers[p.Replicas[0]-1]
	err = c.whileDown(sick, func() error {
		return editFile(sick.file(offsetsTopic+"-0", firstSegment+".log"), func(b []byte) []byte {
			return []byte(strings.Replace(string(b), "OTTL", "OTTM", 1))
		})
	})
	if err != nil {
		return err
	}
	return c.verify(sick, offsetsTopic, func() (wrong int) {
		wrong = 1
		_ = eventually(readPatience, func(ctx context.Context) error {
			// A new client asks the new coordinator, and not the old one before that has resigned.
			offsets, err := kadm.NewClient(c.newClient()).FetchOffsets(ctx, "g")
			if err == nil && offsets[topic][0].At == committed {
				wrong = 0
			}
			return err
		})
		return wrong
	})
}

func transact(client *kgo.Client, end kgo.TransactionEndTry, records ...*kgo.Record) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	return errors.Join(client.ProduceSync(ctx, records...).FirstErr(), client.EndTransaction(ctx, end))
}

// lostTransactionIndex removes the index that tells consumers which records were aborted.
func lostTransactionIndex(c *cluster) error {
	if err := c.createTopic(topic, []int32{1}); err != nil {
		return err
	}
	aborted := &kgo.Record{Topic: topic, Key: []byte("aborted"), Value: payload}
	if err := transact(c.newClient(kgo.TransactionalID("x")), kgo.TryAbort, aborted); err != nil {
		return err
	}
	acked, err := c.write(1)
	sick := c.brokers[0]
	if err == nil {
		err = c.whileDown(sick, func() error { return os.Remove(sick.file(topic+"-0", firstSegment+".txnindex")) })
	}
	if err != nil {
		return err
	}
	return c.verify(sick, topic, func() int { return c.countWrong(topic, acked, keys{"aborted": true}) })
}
