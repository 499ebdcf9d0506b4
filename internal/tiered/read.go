package tiered

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/reader"
)

// ErrPending says that a read waits for the store or for the fetch quota.
var ErrPending = reader.ErrPending

// Read asks for the batches from Offset on.
type Read struct {
	Offset, UpTo  int64
	MaxBytes      int
	MinOne        bool
	ReadCommitted bool
}

// FetchWait returns remote.fetch.max.wait.ms.
func (m *Manager) FetchWait() time.Duration { return m.options.Load().fetchWait }

// ListOffsetsTimeout returns remote.list.offsets.request.timeout.ms.
func (m *Manager) ListOffsetsTimeout() time.Duration { return m.options.Load().listOffsetsTimeout }

// loaded returns a partition whose view matches the log. Errors: REPLICA_NOT_AVAILABLE.
func (m *Manager) loaded(id catalog.PartitionID, log *storage.Log) (*partition, error) {
	m.mu.RLock()
	p := m.partitions[id]
	m.mu.RUnlock()
	if p != nil && log.Copied() >= 0 {
		return p, nil
	}
	if p != nil {
		p.refresh()
	}
	return nil, fmt.Errorf("the remote log metadata of %s is not loaded: %w", id, kerr.ReplicaNotAvailable)
}

// refresh syncs the metadata ahead of the next task, at most once per backoff.
func (p *partition) refresh() {
	if p.refreshing.Swap(true) {
		return
	}
	p.m.queue.Post("refresh", func() {
		p.sync(func(error) { // the tasks report errors
			p.m.queue.After(p.m.options.Load().backoff, "refreshed", func() { p.refreshing.Store(false) })
		})
	})
}

// Read returns records below the local log start. After ErrPending it wakes the replica when they
// have arrived. Errors: REPLICA_NOT_AVAILABLE, CORRUPT_MESSAGE, UNKNOWN_SERVER_ERROR.
func (m *Manager) Read(id catalog.PartitionID, log *storage.Log, r Read) (storage.Slice, []storage.AbortedTxn, error) {
	p, err := m.loaded(id, log)
	if err != nil {
		return storage.Slice{}, nil, err
	}
	if m.fetchQuota.charge(m.env.Monotonic(), 0) > 0 {
		return storage.Slice{}, nil, ErrPending
	}
	for {
		localStart := log.LocalStartOffset()
		records, err := p.read(log, r, localStart)
		if log.LocalStartOffset() != localStart { // a local transaction index may have gone
			records.Release()
			continue
		}
		if records.Len > 0 {
			m.fetchQuota.charge(m.env.Monotonic(), int64(records.Len))
			p.counters.fetch.add(int64(records.Len))
		}
		return records.Slice, records.Aborted, p.readError(err)
	}
}

func (p *partition) read(log *storage.Log, r Read, localStart int64) (reader.Records, error) {
	records, err := p.m.reader.Fetch(reader.Fetch{
		Partition: p.id, Spans: p.view.Load().spans, Offset: r.Offset, UpTo: r.UpTo, LocalStart: localStart,
		MaxBytes: r.MaxBytes, MinOne: r.MinOne, ReadCommitted: r.ReadCommitted,
	}, p.replica.Wake)
	if err == nil && records.Len == 0 && records.Next >= localStart { // a gap that compaction has left
		records.Slice, err = log.Read(localStart, r.MaxBytes, r.MinOne, r.UpTo)
		records.AbortedIncomplete = r.ReadCommitted
	}
	if records.AbortedIncomplete {
		records.Aborted = append(records.Aborted, log.AbortedTxns(localStart, records.Next)...)
	}
	return records, err
}

// readError reports a failed read and picks its protocol error. That is never OFFSET_OUT_OF_RANGE,
// at which a consumer would skip the records. An outage gets one that clients retry by themselves;
// librdkafka passes UNKNOWN_SERVER_ERROR to the application.
func (p *partition) readError(err error) error {
	if err == nil || errors.Is(err, ErrPending) {
		return err
	}
	p.refresh()
	p.m.report(Fetch, p.id, err)
	if errors.Is(err, reader.ErrNoSegment) { // the metadata may return, or the log start offset move
		return kerr.ReplicaNotAvailable
	}
	switch causeOf(err) {
	case causeCorrupt:
		return kerr.CorruptMessage
	case causeUnavailable, causeThrottled, causeCredentials:
		return kerr.ReplicaNotAvailable
	}
	return kerr.UnknownServerError
}

// Waits reports whether Read would return ErrPending again.
func (m *Manager) Waits(id catalog.PartitionID, offset int64) bool {
	return m.fetchQuota.charge(m.env.Monotonic(), 0) > 0 || m.reader.Waits(id, offset)
}

// TieredTo returns the offset after the last one that was uploaded, or 0 if none is known.
func (m *Manager) TieredTo(id catalog.PartitionID, log *storage.Log) int64 {
	if p, err := m.loaded(id, log); err == nil {
		return p.view.Load().tieredTo
	}
	return 0
}

// OffsetForTimestamp finds the first record below the local log start whose timestamp is at least
// ms, or nil. If it returns ErrPending, later gets the result, on any goroutine.
func (m *Manager) OffsetForTimestamp(id catalog.PartitionID, log *storage.Log, ms int64,
	later func(*storage.TimestampOffset, error)) (*storage.TimestampOffset, error) {
	p, err := m.loaded(id, log)
	if err != nil {
		return nil, err
	}
	s := &reader.TimestampSearch{Timestamp: ms, To: log.LocalStartOffset(), Spans: p.view.Load().spans, From: log.StartOffset()}
	switch err := m.reader.Search(s, func(err error) { later(s.Found, p.readError(err)) }); {
	case errors.Is(err, reader.ErrBusy):
		return nil, kerr.ReplicaNotAvailable // clients retry it
	case err != nil:
		return nil, p.readError(err)
	}
	return s.Found, nil
}
