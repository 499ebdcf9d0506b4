package console

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// sender stores each record, or reports it as lost. One franz-go client does the batching and the retries.
// The sender adds only what that client alone would lose:
//
//   - A batch that is too large for the topic is split, and a refused batch does not fail later ones.
//   - The client is replaced if a record exceeds batch.size, or if the topic was created again.
//   - With acks=0, nothing is sent to a partition without a leader.
//
// It sends one chunk of records at a time, so that what it sends again stays in order.
type sender struct {
	settings    *admin.Settings
	stderr      io.Writer
	interrupted <-chan struct{}
	options     []kgo.Opt
	partitioner namedPartitions
	client      *kgo.Client
	batchBytes  int64 // batch.size
	batchLimit  int64 // of the client: batch.size or max.request.size
	total, lost int
	// With acks=0, no response reports a batch that is too large, so each flush has at most batch.size.
	unacknowledged bool
	timedOut       timeouts // in the latest chunk
	dead           deadPartitions
	// flushBytes bounds a flush whose records would share one request, and is 0 otherwise. It follows the link's speed.
	flushBytes int64
}

// timeouts is what a chunk has waited for in vain. With acks=0, a chunk takes hundreds of flushes, and the
// later ones must not wait for the same thing again.
type timeouts struct {
	delivery    bool           // a record was lost after delivery.timeout.ms
	unreachable map[int32]bool // the partitions for which a flush has timed out
	metadata    error          // why the wait for the topic's metadata has ended
}

func newSender(settings *admin.Settings, seeds []string, stderr io.Writer, interrupted <-chan struct{}) (*sender, error) {
	opts, err := settings.Options(seeds)
	if err != nil {
		return nil, err
	}
	s := &sender{
		settings: settings, stderr: stderr, interrupted: interrupted, unacknowledged: settings.Is("acks", "0"),
		batchBytes: settings.Long("batch.size"), batchLimit: settings.Long("batch.size"),
	}
	// Without idempotence, only one request is in flight, so small batches are slow over a long link.
	if s.unacknowledged || !settings.Idempotent() && !settings.Has("batch.size") {
		s.batchLimit = settings.Long("max.request.size")
	}
	if !s.unacknowledged && !settings.Idempotent() {
		s.flushBytes = minFlushBytes
	}
	opts = append(opts, kgo.ManualFlushing(), kgo.MaxBufferedRecords(math.MaxInt32), kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF(),
		kgo.AllowIdempotentProduceCancellation(), kgo.WithHooks(s), kgo.RecordPartitioner(&s.partitioner))
	s.partitioner.others = settings.Partitioner()
	s.options = opts
	return s, s.connect()
}

// connect creates the client, or replaces it.
func (s *sender) connect() error {
	client, err := kgo.NewClient(slices.Concat(s.options, admin.BatchLimit(s.batchLimit))...)
	if err != nil {
		return err
	}
	if s.client != nil {
		s.close()
	}
	s.client = client
	return nil
}

func (s *sender) close() { s.client.Close() }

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

// send returns when each record is acknowledged, or reported as lost.
func (s *sender) send(chunk []*kgo.Record) {
	if len(chunk) == 0 {
		return
	}
	s.total += len(chunk)
	s.forgetRevived(chunk[0].Topic)
	s.timedOut = timeouts{unreachable: map[int32]bool{}}
	alwaysAllowed := min(s.batchLimit, s.settings.Long("max.request.size"), s.settings.Long("buffer.memory")) - admin.BatchOverheadBytes
	allowed := make([]*kgo.Record, 0, len(chunk))
	for _, r := range chunk {
		if bytes := originOf(r).droppedBytes; bytes > 0 {
			s.lost++
			fmt.Fprintf(s.stderr, "cannot produce to topic %s (a line of %d bytes): %v\n", r.Topic, bytes, s.settings.CheckRecordSize(bytes))
			continue
		}
		if bytes := recordBytes(r); bytes > alwaysAllowed {
			if err := s.admitLarge(bytes); err != nil {
				s.reportLost(r, err)
				continue
			}
		}
		allowed = append(allowed, r)
	}
	s.deliverPaced(allowed)
	if s.timedOut.delivery && !s.unacknowledged {
		s.rememberDead(chunk[0].Topic, s.timedOut.unreachable)
	}
}

const (
	minFlushBytes = 16 << 10
	// A flush that takes longer than slowFlush halves the next one, and any other doubles it.
	slowFlush = 2 * time.Second
)

// deliverPaced delivers a chunk in flushes of flushBytes. A larger request could time out on every attempt.
func (s *sender) deliverPaced(chunk []*kgo.Record) {
	for s.flushBytes > 0 && len(s.timedOut.unreachable) == 0 && len(chunk) > 0 {
		count, bytes := 0, int64(0)
		for count < len(chunk) && bytes < s.flushBytes {
			bytes += recordBytes(chunk[count]) + recordOverheadBytes
			count++
		}
		began := time.Now()
		s.deliver(chunk[:count])
		chunk = chunk[count:]
		if time.Since(began) > slowFlush {
			s.flushBytes = max(s.flushBytes/2, minFlushBytes)
		} else if bytes >= s.flushBytes {
			s.flushBytes *= 2
		}
	}
	if s.timedOut.delivery && !s.unacknowledged && len(chunk) > 0 {
		s.rememberDead(chunk[0].Topic, s.timedOut.unreachable) // or the rest would wait in full again
	}
	s.deliver(chunk)
}

// admitLarge raises the client's limit for a record above batch.size, which franz-go would refuse.
func (s *sender) admitLarge(bytes int64) error {
	if err := s.settings.CheckRecordSize(bytes); err != nil || bytes+admin.BatchOverheadBytes <= s.batchLimit {
		return err
	}
	if s.settings.Has("batch.size") {
		fmt.Fprintln(s.stderr, "Warning: a line exceeds batch.size, so batches may now take up to max.request.size.")
	}
	s.batchLimit = s.settings.Long("max.request.size")
	return s.connect()
}

// deliver sends a chunk, and reports the lost records. A refused batch fails all later records of its partition
// too, so deliver sends those again in halves, until it has isolated the batch or the record at fault.
func (s *sender) deliver(chunk []*kgo.Record) {
	if err := s.timedOut.metadata; err != nil {
		for _, r := range chunk {
			s.reportLost(r, err)
		}
		return
	}
	severalBatches := len(chunk) > 1 && recordBytes(chunk...)+int64(len(chunk))*recordOverheadBytes+admin.BatchOverheadBytes > s.batchBytes
	if s.unacknowledged && severalBatches {
		s.deliverHalves(chunk)
		return
	}
	failed := s.tryCurrentTopic(chunk)
	var again []*kgo.Record
	for _, r := range chunk {
		switch err := failed[r]; {
		case err == nil:
		case len(chunk) > 1 && (errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)),
			severalBatches && errors.Is(err, kerr.InvalidRecord):
			again = append(again, r)
		case errors.Is(err, errDeliveryTimeout):
			s.timedOut.unreachable[r.Partition] = true
			s.reportLost(r, err)
		default:
			s.reportLost(r, err)
		}
	}
	if len(again) > 0 {
		s.deliverHalves(again)
	}
}

func (s *sender) deliverHalves(chunk []*kgo.Record) {
	s.deliver(chunk[:len(chunk)/2])
	s.deliver(chunk[len(chunk)/2:])
}

// tryCurrentTopic is try, with a second attempt if the topic was created again. A franz-go client never
// adopts the new topic id, so that needs a new client.
func (s *sender) tryCurrentTopic(chunk []*kgo.Record) map[*kgo.Record]error {
	failed := s.try(chunk)
	again := slices.DeleteFunc(slices.Clone(chunk), func(r *kgo.Record) bool { return !errors.Is(failed[r], kerr.UnknownTopicID) })
	if len(again) == 0 {
		return failed
	}
	if err := s.connect(); err != nil {
		return failed
	}
	failedAgain := s.try(again)
	for _, r := range again {
		failed[r] = failedAgain[r]
	}
	return failed
}

// try produces a chunk, and returns the errors of the records that have failed.
//
// franz-go may send the records of a partition without a leader to a bootstrap broker, and with acks=0 no response
// would report their loss. So try takes such a chunk back, and waits. That time counts from the input, because
// the chunks of acks=0 are small, and wait one after another.
func (s *sender) try(chunk []*kgo.Record) map[*kgo.Record]error {
	notice := sync.OnceFunc(func() {
		fmt.Fprintln(s.stderr, "still waiting for a partition's leader, at most for delivery.timeout.ms")
	})
	for began := time.Now(); len(chunk) > 0; {
		a := s.buffer(chunk)
		if len(a.leaderless) == 0 {
			s.flush(a)
			return a.failed
		}
		chunk = s.takeBack(a, chunk)
		s.client.ForceMetadataRefresh()
		if time.Since(originOf(chunk[len(chunk)-1]).readAt) > s.settings.Millis("delivery.timeout.ms") {
			for _, r := range a.leaderless {
				s.reportLost(r, errDeliveryTimeout)
			}
			chunk = slices.DeleteFunc(chunk, func(r *kgo.Record) bool { return slices.Contains(a.leaderless, r) })
			continue
		}
		if time.Since(began) > noticeDelay {
			notice()
		}
		time.Sleep(checkInterval)
	}
	return nil
}

func (s *sender) reportLost(r *kgo.Record, err error) {
	s.lost++
	if errors.Is(err, errDeliveryTimeout) && s.dead.has(r.Partition) {
		s.dead.lostBytes += recordBytes(r) + recordOverheadBytes
	} else if errors.Is(err, errDeliveryTimeout) {
		s.timedOut.delivery = true
	}
	fmt.Fprintf(s.stderr, "cannot produce to topic %s (key %s, value %s): %v\n", r.Topic, sizeOf(r.Key), sizeOf(r.Value),
		cmp.Or(s.partitioner.explain(r), produceError(err)))
}
