package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic = "t"
	// readPatience is how long consumers retry before the records that they lack count as lost.
	readPatience = 45 * time.Second
	loadInterval = 20 * time.Millisecond
)

// keys is a set of record keys. Every record has a key of its own, unless a case is about keys.
type keys map[string]bool

var payload = bytes.Repeat([]byte("v"), 1000)

// write produces 3,000 records to each partition in batches of ten. They fill three segments.
func (c *cluster) write(partitions int32) (keys, error) {
	acked := keys{}
	for batch := range 300 {
		var records []*kgo.Record
		for i := range 10 * partitions {
			key := fmt.Sprintf("%d/%d", batch, i)
			records, acked[key] = append(records, &kgo.Record{Topic: topic, Partition: i % partitions, Key: []byte(key), Value: payload}), true
		}
		if err := c.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return nil, err
		}
	}
	return acked, nil
}

// read returns the table that a new read_committed consumer builds, once no record has come for two
// seconds.
func (c *cluster) read(topic string) keys {
	consumer := c.newClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	defer consumer.Close()
	table := keys{}
	for lastRecord := time.Now(); time.Since(lastRecord) < 2*time.Second; {
		poll, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		consumer.PollFetches(poll).EachRecord(func(r *kgo.Record) {
			table[string(r.Key)], lastRecord = r.Value != nil, time.Now()
		})
		cancel()
	}
	maps.DeleteFunc(table, func(_ string, present bool) bool { return !present })
	return table
}

// countWrong returns how many of want are missing from a topic, plus how many of unwanted are in it.
// It reads again for up to readPatience until that number is 0.
func (c *cluster) countWrong(topic string, want, unwanted keys) (wrong int) {
	for deadline := time.Now().Add(readPatience); ; {
		table := c.read(topic)
		wrong = 0
		for key := range want {
			if !table[key] {
				wrong++
			}
		}
		for key := range unwanted {
			if table[key] {
				wrong++
			}
		}
		if wrong == 0 || time.Now().After(deadline) {
			return wrong
		}
	}
}

// load performs an operation 50 times a second, one at a time, and records when it succeeds.
type load struct {
	cancel context.CancelFunc
	ended  sync.WaitGroup

	acked      keys
	lastAck    time.Time
	longestGap time.Duration
}

func startLoad(operation func(ctx context.Context, key string) error) *load {
	running, cancel := context.WithCancel(ctx)
	l := &load{cancel: cancel, acked: keys{}}
	l.ended.Go(func() {
		for i := 0; running.Err() == nil; i++ {
			key := fmt.Sprint("load-", i)
			if operation(running, key) == nil {
				l.acked[key] = true
				l.endGap()
			}
			time.Sleep(loadInterval)
		}
	})
	return l
}

func (l *load) endGap() {
	if !l.lastAck.IsZero() {
		l.longestGap = max(l.longestGap, time.Since(l.lastAck))
	}
	l.lastAck = time.Now()
}

func (l *load) stop() {
	l.cancel()
	l.ended.Wait()
	l.endGap()
}

// producing returns the operation of a load that writes to the first partition of topic.
func producing(client *kgo.Client) func(context.Context, string) error {
	return func(running context.Context, key string) error {
		done := make(chan error, 1)
		client.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: payload}, func(_ *kgo.Record, err error) { done <- err })
		select {
		case err := <-done:
			return err
		case <-running.Done():
			return running.Err()
		}
	}
}
