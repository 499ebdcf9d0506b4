package console

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// sender delivers records as Java's producer does, where franz-go alone would lose them:
//
//   - A record may exceed batch.size. It goes through a second client.
//   - A batch that is too large for the topic is split, and a refused batch does not fail later ones.
//   - A broker that is down uses up no retries, even if a port forwarder accepts its connections.
//   - A topic may be deleted and created again.
//
// It sends one chunk of records at a time, so that what it sends again stays in order.
type sender struct {
	settings     *admin.Settings
	stderr       io.Writer
	flight       *flight
	options      []kgo.Opt
	small, large *kgo.Client // with batches up to batch.size and max.request.size
	batchBytes   int64
	total, lost  int
	// With acks=0, no response reports a batch that is too large, or orders the two clients. So the
	// large client sends everything, one batch at a time.
	unacknowledged bool
}

func newSender(settings *admin.Settings, seeds []string, stderr io.Writer, interrupted <-chan struct{}) (*sender, error) {
	opts, err := settings.Options(seeds)
	if err != nil {
		return nil, err
	}
	s := &sender{settings: settings, stderr: stderr, batchBytes: settings.Long("batch.size"), unacknowledged: settings.Is("acks", "0")}
	s.flight = &flight{settings: settings, stderr: stderr, interrupted: interrupted}
	opts = append(opts, kgo.ManualFlushing(), kgo.MaxBufferedRecords(math.MaxInt32), kgo.UnknownTopicRetries(-1), kgo.AlwaysRetryEOF(),
		kgo.AllowIdempotentProduceCancellation(), kgo.WithHooks(s.flight, admin.NewOutage(stderr)), kgo.WithLogger(s.flight))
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

// send returns when each record is acknowledged, reported as lost, or waits for a partition
// without a leader. The records that wait take at most buffer.memory.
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
	for s.flight.bytes() > s.settings.Long("buffer.memory") {
		s.resume()
	}
}

// due is ready if records wait, which only a send or a resume can deliver.
func (s *sender) due() <-chan time.Time {
	if s.flight.empty() {
		return nil
	}
	return time.After(0)
}

// resume gives the records that wait a moment to be sent or to time out.
func (s *sender) resume() { s.settle(s.tryCurrentTopic(s.flight.client, nil)) }

// finish returns when no record waits.
func (s *sender) finish() {
	for !s.flight.empty() {
		s.resume()
	}
}

func (s *sender) deliver(chunk []*kgo.Record) {
	if len(chunk) == 0 {
		return
	}
	if s.unacknowledged && s.needsSeveralBatches(chunk) {
		s.deliverHalves(chunk)
		return
	}
	// Nothing orders the two clients. With acks=0, the chunk would join the waiting records in one large batch.
	if s.clientFor(chunk) != s.flight.client || s.unacknowledged {
		s.finish()
	}
	s.settle(s.tryCurrentTopic(s.clientFor(chunk), chunk))
}

// settle reports the lost records. A refused batch fails all later records of its partition too, so
// settle sends those again in halves, until it has isolated the batch or the record at fault.
func (s *sender) settle(ended []*delivery) {
	severalBatches := s.needsSeveralBatches(recordsOf(ended))
	var again []*kgo.Record
	for _, d := range ended {
		tooLarge := errors.Is(d.err, kerr.MessageTooLarge) || errors.Is(d.err, kerr.RecordListTooLarge)
		switch {
		case d.err == nil:
		case len(ended) > 1 && tooLarge, severalBatches && errors.Is(d.err, kerr.InvalidRecord):
			again = append(again, d.record)
		default:
			s.reportLost(d.record, d.err)
		}
	}
	s.deliverHalves(again)
}

func recordsOf(deliveries []*delivery) []*kgo.Record {
	records := make([]*kgo.Record, len(deliveries))
	for i, d := range deliveries {
		records[i] = d.record
	}
	return records
}

func (s *sender) needsSeveralBatches(chunk []*kgo.Record) bool {
	return len(chunk) > 1 && recordBytes(chunk...)+int64(len(chunk))*recordOverheadBytes+admin.BatchOverheadBytes > s.batchBytes
}

func (s *sender) deliverHalves(chunk []*kgo.Record) {
	s.deliver(chunk[:len(chunk)/2])
	s.deliver(chunk[len(chunk)/2:])
}

func (s *sender) hasLargeRecord(chunk []*kgo.Record) bool {
	return slices.ContainsFunc(chunk, func(r *kgo.Record) bool { return recordBytes(r)+admin.BatchOverheadBytes > s.batchBytes })
}

// tryCurrentTopic is the flight's try, with a second attempt if the topic was created again. A
// franz-go client never adopts the new topic id, so that needs new clients.
func (s *sender) tryCurrentTopic(client *kgo.Client, chunk []*kgo.Record) []*delivery {
	ended := s.flight.try(client, chunk)
	var again []*kgo.Record
	var others []*delivery
	for _, d := range ended {
		if errors.Is(d.err, kerr.UnknownTopicID) {
			again = append(again, d.record)
		} else {
			others = append(others, d)
		}
	}
	if len(again) == 0 {
		return ended
	}
	if err := s.connect(); err != nil {
		return ended
	}
	return append(others, s.flight.try(s.clientFor(again), again)...)
}

func (s *sender) clientFor(chunk []*kgo.Record) *kgo.Client {
	// Without idempotence, only one request is in flight, so small batches are slow over a long link.
	fillRequests := !s.settings.Idempotent() && !s.settings.Has("batch.size")
	if s.unacknowledged || fillRequests || s.hasLargeRecord(chunk) {
		return s.large
	}
	return s.small
}

func (s *sender) reportLost(r *kgo.Record, err error) {
	s.lost++
	fmt.Fprintf(s.stderr, "cannot produce to topic %s (key %s, value %s): %v\n", r.Topic, sizeOf(r.Key), sizeOf(r.Value), produceError(err))
}
