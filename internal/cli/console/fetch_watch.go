package console

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchWatch follows a consumer's Fetch requests. It tells a consumer that has nothing more to fetch from one whose
// records are still on their way, over a narrow link or after a quota's pause. Any goroutine may use it.
type fetchWatch struct {
	mu sync.Mutex
	// fruitless counts, by broker, the Fetch requests since its last batch or throttle. The latest has no response yet.
	fruitless map[int32]int
	busyUntil map[int32]time.Time // in the far future while a Fetch is in flight
}

func newFetchWatch() *fetchWatch {
	return &fetchWatch{fruitless: map[int32]int{}, busyUntil: map[int32]time.Time{}}
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (w *fetchWatch) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if key == kmsg.Fetch.Int16() && err == nil {
		w.fruitless[broker.NodeID]++
		w.busyUntil[broker.NodeID] = time.Now().AddDate(1, 0, 0)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (w *fetchWatch) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if key == kmsg.Fetch.Int16() {
		w.busyUntil[broker.NodeID] = time.Now()
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (w *fetchWatch) OnBrokerThrottle(broker kgo.BrokerMetadata, pause time.Duration, _ bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fruitless[broker.NodeID] = 0
	w.busyUntil[broker.NodeID] = time.Now().Add(pause)
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (w *fetchWatch) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fruitless[broker.NodeID] = 0
}

// isDry reports whether a broker has responded to a Fetch without batches and without a throttle. With isOverdue, it is
// enough that the consumer is not fetching from that broker, as when other members of its group own the partitions.
func (w *fetchWatch) isDry(broker int32, isOverdue bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fruitless[broker] >= 2 || (isOverdue && time.Since(w.busyUntil[broker]) > minIdle)
}
