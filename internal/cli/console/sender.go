package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// sender delivers records as Java's producer does, where franz-go alone would lose them:
//
//   - A record may exceed batch.size. It goes through a second client.
//   - A batch that is too large for the topic is split, and a refused batch does not fail later ones.
//   - A broker that is down uses up no retries.
//   - A topic may be deleted and created again.
//
// It sends one chunk of records at a time, so that what it sends again stays in order.
type sender struct {
	settings     *admin.Settings
	stderr       io.Writer
	interrupted  <-chan struct{}
	options      []kgo.Opt
	small, large *kgo.Client // with batches up to batch.size and max.request.size
	batchBytes   int64
	total, lost  int
	// With acks=0, no response reports a batch that is too large, or orders the two clients. So the
	// large client sends everything, one batch at a time.
	unacknowledged bool

	mu      sync.Mutex
	attempt attempt
}

// attempt is the state of the chunk in flight.
type attempt struct {
	unassigned int           // records that wait for the topic's metadata
	assigned   chan struct{} // closed when no record waits
	partitions map[int32]*partitionAttempt
}

type partitionAttempt struct {
	ctx      context.Context // of the partition's records
	fail     context.CancelCauseFunc
	refusals int64
}

var (
	errNoMetadata      = errors.New("the topic does not exist, or no broker responded within max.block.ms")
	errInterrupted     = errors.New("interrupted while the topic did not exist, or no broker responded")
	errDeliveryTimeout = errors.New("no acknowledgement arrived within delivery.timeout.ms")
)

func newSender(settings *admin.Settings, seeds []string, stderr io.Writer, interrupted <-chan struct{}) (*sender, error) {
	opts, err := settings.Options(seeds)
	if err != nil {
		return nil, err
	}
	s := &sender{settings: settings, stderr: stderr, batchBytes: settings.Long("batch.size"), unacknowledged: settings.Is("acks", "0")}
	s.interrupted = interrupted
	opts = append(opts, kgo.ManualFlushing(), kgo.MaxBufferedRecords(math.MaxInt32), kgo.UnknownTopicRetries(-1),
		kgo.AllowIdempotentProduceCancellation(), kgo.WithHooks(s, admin.NewOutage(stderr)), kgo.WithLogger(s))
	s.options = opts
	return s, s.connect()
}

// connect creates the clients, or replaces them.
func (s *sender) connect() error {
	small, err := kgo.NewClient(slices.Concat(s.options, admin.BatchLimit(s.batchBytes))...)
	if err != nil {
		return err
	}
	large, err := kgo.NewClient(slices.Concat(s.options, admin.BatchLimit(s.settings.Long("max.request.size")))...)
	if err != nil {
		small.Close()
		return err
	}
	if s.small != nil {
		s.close()
	}
	s.small = small
	s.large = large
	return nil
}

func (s *sender) close() {
	s.small.Close()
	s.large.Close()
}

// recordOverheadBytes is about what a batch adds for each further record.
const recordOverheadBytes = 12

// recordBytes is the size of the contents of records.
func recordBytes(records ...*kgo.Record) (bytes int64) {
	const headerOverheadBytes = 10
	for _, r := range records {
		bytes += int64(len(r.Key) + len(r.Value))
		for _, h := range r.Headers {
			bytes += int64(len(h.Key) + len(h.Value) + headerOverheadBytes)
		}
	}
	return bytes
}

// send returns when each record is acknowledged or reported as lost.
func (s *sender) send(chunk []*kgo.Record) {
	s.total += len(chunk)
	allowed := make([]*kgo.Record, 0, len(chunk))
	for _, r := range chunk {
		if err := s.settings.CheckRecordSize(recordBytes(r)); err != nil {
			s.reportLost(r, err)
		} else {
			allowed = append(allowed, r)
		}
	}
	s.deliver(allowed)
}

// deliver sends records. A refused batch fails all later records of its partition too, so deliver
// sends those again in halves, until it has isolated the batch or the record at fault.
func (s *sender) deliver(chunk []*kgo.Record) {
	if len(chunk) == 0 {
		return
	}
	severalBatches := recordBytes(chunk...)+int64(len(chunk))*recordOverheadBytes+admin.BatchOverheadBytes > s.batchBytes
	if len(chunk) > 1 && severalBatches && s.unacknowledged {
		s.deliverHalves(chunk)
		return
	}
	var again []*kgo.Record
	for i, err := range s.tryCurrentTopic(chunk) {
		tooLarge := errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
		switch {
		case err == nil:
		case len(chunk) > 1 && (tooLarge || severalBatches && errors.Is(err, kerr.InvalidRecord)):
			again = append(again, chunk[i])
		default:
			s.reportLost(chunk[i], err)
		}
	}
	s.deliverHalves(again)
}

func (s *sender) deliverHalves(chunk []*kgo.Record) {
	s.deliver(chunk[:len(chunk)/2])
	s.deliver(chunk[len(chunk)/2:])
}

func (s *sender) hasLargeRecord(chunk []*kgo.Record) bool {
	return slices.ContainsFunc(chunk, func(r *kgo.Record) bool { return recordBytes(r)+admin.BatchOverheadBytes > s.batchBytes })
}

// tryCurrentTopic is try, with a second attempt if the topic was created again. A franz-go client
// never adopts the new topic id, so that needs new clients.
func (s *sender) tryCurrentTopic(chunk []*kgo.Record) []error {
	results := s.try(chunk)
	var again []*kgo.Record
	var indexes []int
	for i, err := range results {
		if errors.Is(err, kerr.UnknownTopicID) {
			again = append(again, chunk[i])
			indexes = append(indexes, i)
		}
	}
	if len(again) == 0 {
		return results
	}
	if err := s.connect(); err != nil {
		return results
	}
	for i, err := range s.try(again) {
		results[indexes[i]] = err
	}
	return results
}

func (s *sender) clientFor(chunk []*kgo.Record) *kgo.Client {
	// Without idempotence, only one request is in flight, so small batches are slow over a long link.
	fillRequests := !s.settings.Idempotent() && !s.settings.Has("batch.size")
	if s.unacknowledged || fillRequests || s.hasLargeRecord(chunk) {
		return s.large
	}
	return s.small
}

// try produces records once, and returns the result of each.
func (s *sender) try(chunk []*kgo.Record) []error {
	client := s.clientFor(chunk)
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	assigned := make(chan struct{})
	s.mu.Lock()
	s.attempt = attempt{unassigned: len(chunk), assigned: assigned, partitions: map[int32]*partitionAttempt{}}
	s.mu.Unlock()

	results := make([]error, len(chunk))
	var pending sync.WaitGroup
	pending.Add(len(chunk))
	for i, r := range chunk {
		r.Context = ctx
		client.Produce(ctx, r, func(r *kgo.Record, err error) {
			defer pending.Done()
			if r.Context == ctx { // it has failed before it got a partition
				s.mu.Lock()
				s.attempt.countAssigned()
				s.mu.Unlock()
			}
			if err != nil && r.Context.Err() != nil {
				err = context.Cause(r.Context)
			}
			results[i] = err
		})
	}
	// Nothing is sent before all records are in their batches, so none can overtake a refused one.
	s.await("the metadata of topic "+chunk[0].Topic, "max.block.ms", func() { s.awaitAssigned(assigned, fail) }, func() { fail(errNoMetadata) })
	flush := func() { _ = client.Flush(context.Background()) } // only its context can fail it
	s.await("an acknowledgement", "delivery.timeout.ms", flush, func() { fail(errDeliveryTimeout) })
	pending.Wait()
	return results
}

// await calls wait, tells the user if that takes long, and calls giveUp at a setting's timeout.
func (s *sender) await(what, timeoutKey string, wait, giveUp func()) {
	notice := time.AfterFunc(5*time.Second, func() { fmt.Fprintf(s.stderr, "still waiting for %s, at most for %s\n", what, timeoutKey) })
	defer notice.Stop()
	timeout := time.AfterFunc(max(s.settings.Millis(timeoutKey), time.Second), giveUp)
	defer timeout.Stop()
	wait()
}

// awaitAssigned waits until all records have a partition, but only briefly after a signal.
func (s *sender) awaitAssigned(assigned <-chan struct{}, fail context.CancelCauseFunc) {
	select {
	case <-assigned:
	case <-s.interrupted:
		timeout := time.AfterFunc(time.Second, func() { fail(errInterrupted) })
		defer timeout.Stop()
		<-assigned
	}
}

func (a *attempt) countAssigned() {
	a.unassigned--
	if a.unassigned == 0 {
		close(a.assigned)
	}
}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned. It gives the record the
// context of its partition, so that one partition can fail alone.
func (s *sender) OnProduceRecordPartitioned(r *kgo.Record, _ int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.attempt.partitions[r.Partition]
	if p == nil {
		p = &partitionAttempt{}
		p.ctx, p.fail = context.WithCancelCause(r.Context)
		s.attempt.partitions[r.Partition] = p
	}
	r.Context = p.ctx
	s.attempt.countAssigned()
}

// refusedPartition matches a partition in franz-go's summary of a Produce response. The library
// reports retried errors only there, and its own limit on retries also counts failed connections.
var refusedPartition = regexp.MustCompile(`(\d+)\{retrying@[-\d,]+\(NOT_ENOUGH_REPLICAS:`)

// Level implements kgo.Logger.
func (*sender) Level() kgo.LogLevel { return kgo.LogLevelDebug }

// Log implements kgo.Logger. It fails a partition whose refusals exceed the setting retries.
func (s *sender) Log(_ kgo.LogLevel, message string, attributes ...any) {
	if message != "produced" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, match := range refusedPartition.FindAllStringSubmatch(fmt.Sprint(attributes...), -1) {
		partition, _ := strconv.ParseInt(match[1], 10, 32)
		if p := s.attempt.partitions[int32(partition)]; p != nil {
			p.refusals++
			if p.refusals > s.settings.Long("retries") {
				p.fail(kerr.NotEnoughReplicas)
			}
		}
	}
}

func (s *sender) reportLost(r *kgo.Record, err error) {
	s.lost++
	fmt.Fprintf(s.stderr, "cannot produce to topic %s (key %s, value %s): %v\n", r.Topic, sizeOf(r.Key), sizeOf(r.Value), produceError(err))
}
