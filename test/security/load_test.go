package security

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const loadTopic = "load"

// throughStops is for a load during which a node stops. Like Kafka, the node then closes the connections that are in their
// handshake, and franz-go would take that EOF for a wrong configuration and fail its records.
var throughStops = kgo.AlwaysRetryEOF()

// load produces numbered records to partition 0 with acks=all until verify.
type load struct {
	t           testing.TB
	addr        string
	opts        []kgo.Opt
	acked       atomic.Uint64
	failedReads atomic.Int64
	stop        atomic.Bool
	running     sync.WaitGroup
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (l *load) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err != nil {
		l.failedReads.Add(1)
	}
}

func startLoad(t testing.TB, addr string, opts ...kgo.Opt) *load {
	t.Helper()
	l := &load{t: t, addr: addr, opts: slices.Clip(opts)}
	c := connect(t, addr, append(l.opts, kgo.WithHooks(l), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))...)
	l.running.Go(func() {
		for i := uint64(0); !l.stop.Load() && t.Context().Err() == nil; i = l.acked.Add(1) {
			value := binary.BigEndian.AppendUint64(make([]byte, 1<<(i%19)), i) // up to several TLS records
			if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: loadTopic, Value: value}).FirstErr(); err != nil {
				t.Errorf("produce record %d: %v", i, err)
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	t.Cleanup(func() {
		c.Close()
		l.running.Wait()
	})
	l.advance(1)
	return l
}

// advance waits until more records are acknowledged.
func (l *load) advance(records uint64) {
	l.t.Helper()
	target := l.acked.Load() + records
	eventually(l.t, "the producer makes progress", func() error {
		if n := l.acked.Load(); n < target {
			return fmt.Errorf("%d of %d records", n, target)
		}
		return nil
	})
}

// verify stops the load and reads every acknowledged record back, once and in order.
func (l *load) verify() {
	l.t.Helper()
	l.advance(20)
	l.stop.Store(true)
	l.running.Wait()
	c, ctx := connect(l.t, l.addr, append(l.opts, kgo.ConsumeTopics(loadTopic))...), bounded(l.t)
	for next := uint64(0); next < l.acked.Load(); {
		fetches := c.PollFetches(ctx)
		check(l.t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if got := binary.BigEndian.Uint64(r.Value[len(r.Value)-8:]); got != next {
				l.t.Fatalf("read record %d, want %d", got, next)
			}
			next++
		}
	}
	l.t.Logf("read back %d records", l.acked.Load())
}
