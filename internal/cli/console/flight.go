package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// flight tracks the records that are in a client, in the order of the input, and applies
// max.block.ms and delivery.timeout.ms to them. Records whose partition has no leader stay in it
// from one chunk to the next, so that they do not hold up other partitions.
//
// The sender's goroutine calls its methods. The client calls its hooks and promises.
type flight struct {
	settings    *admin.Settings
	stderr      io.Writer
	interrupted <-chan struct{}
	noticeAt    time.Time // when to tell the user about a long wait; zero once that is done

	mu         sync.Mutex
	client     *kgo.Client
	deliveries []*delivery
	unassigned int             // records that wait for the topic's metadata
	assigned   chan struct{}   // closed when no record waits
	withheld   map[int32]bool  // see withholdLeaderless; nil unless acks is 0
	failures   map[int32]int64 // of each partition's oldest batch, counted against retries
}

// delivery is one record in a client, and that record's context. Cancelling a partition's oldest
// delivery makes the client fail all records of that partition.
type delivery struct {
	context.Context
	record   *kgo.Record
	cancel   context.CancelCauseFunc
	deadline time.Time

	assigned bool
	broker   int32 // the leader when it was assigned; negative for a bootstrap broker
	done     bool
	err      error
}

const (
	noticeDelay   = 5 * time.Second
	checkInterval = 50 * time.Millisecond
)

var (
	errNoMetadata      = errors.New("the topic does not exist, or no broker responded within max.block.ms")
	errInterrupted     = errors.New("interrupted while the topic did not exist, or no broker responded")
	errDeliveryTimeout = errors.New("no acknowledgement arrived within delivery.timeout.ms")
	errRequeued        = errors.New("the record was not sent, and waits for another attempt")
)

// try produces records once. It returns the deliveries that have ended, also those of earlier chunks.
func (f *flight) try(client *kgo.Client, chunk []*kgo.Record) []*delivery {
	// Nothing is sent before all records are in their batches, so none can overtake a refused one.
	f.produce(client, chunk)
	f.flush()
	return f.takeEnded()
}

// produce hands the client the requeued records and a chunk, and waits until each has a partition.
func (f *flight) produce(client *kgo.Client, chunk []*kgo.Record) {
	if f.empty() {
		f.noticeAt = time.Now().Add(noticeDelay)
	}
	added := f.add(client, chunk)
	if len(added) == 0 {
		return
	}
	for _, d := range added {
		client.Produce(d, d.record, f.end)
	}
	f.awaitAssigned(added[0].record.Topic)
	deadline := time.Now().Add(f.settings.Millis("delivery.timeout.ms"))
	for _, d := range added[len(added)-len(chunk):] {
		d.deadline = deadline
	}
	if len(f.withheld) > 0 {
		f.client.ForceMetadataRefresh()
		time.Sleep(checkInterval) // the client fails withheld records at once, so the retries would spin
		f.noteLongWait(time.Now())
	}
}

// add renews the requeued deliveries, appends those of a chunk, and returns both.
func (f *flight) add(client *kgo.Client, chunk []*kgo.Record) (added []*delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.deliveries) == 0 {
		f.failures = map[int32]int64{}
	}
	for i, d := range f.deliveries {
		if d.requeued() {
			f.deliveries[i] = newDelivery(d.record, d.deadline)
			added = append(added, f.deliveries[i])
		}
	}
	for _, r := range chunk {
		d := newDelivery(r, time.Time{})
		f.deliveries = append(f.deliveries, d)
		added = append(added, d)
	}
	if f.settings.Is("acks", "0") {
		f.withheld = map[int32]bool{}
	}
	f.client = client
	f.unassigned = len(added)
	f.assigned = make(chan struct{})
	return added
}

func newDelivery(r *kgo.Record, deadline time.Time) *delivery {
	d := &delivery{record: r, deadline: deadline}
	d.Context, d.cancel = context.WithCancelCause(context.Background())
	r.Context = d
	return d
}

func deliveryOf(r *kgo.Record) *delivery {
	d, _ := r.Context.(*delivery)
	return d
}

func (d *delivery) requeued() bool { return errors.Is(d.err, errRequeued) }

// awaitAssigned waits until all records have a partition, but only briefly after a signal.
func (f *flight) awaitAssigned(topic string) {
	notice := time.After(noticeDelay)
	timeout := time.After(f.settings.Millis("max.block.ms"))
	interrupted := f.interrupted
	cause := errNoMetadata
	for {
		select {
		case <-f.assigned:
			return
		case <-notice:
			fmt.Fprintf(f.stderr, "still waiting for the metadata of topic %s, at most for max.block.ms; check the topic, the address, and whether the broker needs TLS or SASL\n", topic)
		case <-interrupted:
			interrupted = nil
			timeout = time.After(time.Second)
			cause = errInterrupted
		case <-timeout:
			f.cancelUnassigned(cause)
		}
	}
}

func (f *flight) cancelUnassigned(cause error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, d := range f.deliveries {
		if !d.assigned && !d.done {
			d.cancel(cause)
		}
	}
}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned.
func (f *flight) OnProduceRecordPartitioned(r *kgo.Record, broker int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := deliveryOf(r)
	d.assigned = true
	d.broker = broker
	if f.withheld != nil {
		f.withholdLeaderless(d)
	}
	f.countAssigned()
}

// withholdLeaderless cancels a record whose partition has no leader, and the chunk's later records for
// it. franz-go may send them to a bootstrap broker, and with acks=0 no response would report their
// loss. Their time counts from the input, because small chunks wait one after another.
func (f *flight) withholdLeaderless(d *delivery) {
	if d.broker >= 0 && !f.leaderless(d) && !f.withheld[d.record.Partition] {
		return
	}
	f.withheld[d.record.Partition] = true
	if time.Since(d.record.Timestamp) > f.settings.Millis("delivery.timeout.ms") {
		d.cancel(errDeliveryTimeout)
	} else {
		d.cancel(errRequeued)
	}
}

func (f *flight) countAssigned() {
	f.unassigned--
	if f.unassigned == 0 {
		close(f.assigned)
	}
}

// end is the promise of every record.
func (f *flight) end(r *kgo.Record, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d := deliveryOf(r)
	if err != nil && d.Err() != nil {
		err = context.Cause(d)
	}
	d.done = true
	d.err = err
	if d.assigned {
		delete(f.failures, r.Partition)
	} else {
		f.countAssigned()
	}
}

// flush sends until each record has ended, or waits for a partition without a leader.
func (f *flight) flush() {
	ctx, stop := context.WithCancel(context.Background())
	var flushing sync.WaitGroup
	defer flushing.Wait()
	defer stop()
	flushing.Go(func() {
		defer stop()
		_ = f.client.Flush(ctx) // only its context can fail it
	})
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-time.After(checkInterval):
			f.noteLongWait(now)
			f.expire(now)
			if f.waitsOnlyForLeaders() {
				return
			}
		}
	}
}

func (f *flight) noteLongWait(now time.Time) {
	if !f.noticeAt.IsZero() && now.After(f.noticeAt) {
		f.noticeAt = time.Time{}
		fmt.Fprintln(f.stderr, "still waiting for an acknowledgement, at most for delivery.timeout.ms")
	}
}

// expire cancels the records that are past their deadline. The client then also fails the younger
// records of their partitions, so those get another attempt. That would duplicate a record that was
// sent. Records that have had a leader together therefore share the youngest one's deadline.
func (f *flight) expire(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	youngest := map[int32]time.Time{}
	for _, d := range f.deliveries {
		youngest[d.record.Partition] = d.deadline
	}
	expired := map[int32]bool{}
	for _, d := range f.deliveries {
		if d.done {
			continue
		}
		if !f.leaderless(d) {
			d.deadline = youngest[d.record.Partition]
		}
		if now.After(d.deadline) {
			expired[d.record.Partition] = true
			d.cancel(errDeliveryTimeout)
		} else if expired[d.record.Partition] {
			d.cancel(errRequeued)
		}
	}
	if len(expired) > 0 {
		f.client.ForceMetadataRefresh() // without a leader, only that makes the client check the contexts
	}
}

func (f *flight) leaderless(d *delivery) bool {
	_, _, err := f.client.PartitionLeader(d.record.Topic, d.record.Partition)
	return errors.Is(err, kerr.LeaderNotAvailable)
}

// waitsOnlyForLeaders is false while the client has yet to fail a cancelled record, because a new
// record could overtake a requeued one.
func (f *flight) waitsOnlyForLeaders() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !slices.ContainsFunc(f.deliveries, func(d *delivery) bool {
		return !d.done && (d.Err() != nil || !f.leaderless(d))
	})
}

func (f *flight) takeEnded() (ended []*delivery) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var waiting []*delivery
	for _, d := range f.deliveries {
		if d.done && !d.requeued() {
			ended = append(ended, d)
		} else {
			waiting = append(waiting, d)
		}
	}
	f.deliveries = waiting
	return ended
}

func (f *flight) empty() bool { return len(f.deliveries) == 0 }

// bytes estimates the memory of the records that wait.
func (f *flight) bytes() (bytes int64) {
	const deliveryOverheadBytes = 400
	for _, d := range f.deliveries {
		bytes += recordBytes(d.record) + deliveryOverheadBytes
	}
	return bytes
}
