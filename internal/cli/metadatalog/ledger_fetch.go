package metadatalog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/dump"
	"github.com/ottla-io/ottla/internal/cli/quorum"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ledgerFetchBytes is how much is asked for at a time: the largest batch, and more.
const ledgerFetchBytes = 8 << 20

// ledgerOfCluster reads the metadata log from the controller that leads, as a new broker does: the newest snapshot, and the log behind it.
// It is asked as somebody without an id, whom it does not count. What is not committed is left out.
func ledgerOfCluster(ctx context.Context, s *command.Streams, q *quorum.View, from source, history bool) (*explain.Ledger, error) {
	a, err := connectToLeader(s, q, from)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	f := &ledgerFetch{ask: a.Ask, epoch: q.Epoch}
	l := explain.NewLedger(history)
	for at := (snapshot.ID{}); ; {
		p, err := f.fetch(ctx, at)
		if err != nil {
			return nil, fmt.Errorf("fetch the metadata log from controller %d: %w", q.Leader, err)
		}
		switch {
		case p.SnapshotID.EndOffset > at.EndOffset:
			at = snapshot.ID{EndOffset: p.SnapshotID.EndOffset, Epoch: p.SnapshotID.Epoch}
			b, err := f.snapshot(ctx, at)
			if err != nil {
				return nil, fmt.Errorf("fetch snapshot %d-%d from controller %d: %w", at.EndOffset, at.Epoch, q.Leader, err)
			}
			if err := l.ReadSnapshot(at, batchesOf(b)); err != nil {
				return nil, err
			}
		case len(p.RecordBatches) == 0:
			return l, nil
		default:
			if err := l.ReadLog(l.Committed(batchesOf(p.RecordBatches), p.HighWatermark)); err != nil {
				return nil, err
			}
			end := l.End.Provenance
			if end.Offset < at.EndOffset && !l.Uncommitted {
				return nil, fmt.Errorf("controller %d sent no whole batch at offset %d", q.Leader, at.EndOffset)
			}
			if at = (snapshot.ID{EndOffset: end.Offset + 1, Epoch: end.Epoch}); at.EndOffset >= p.HighWatermark || l.Uncommitted {
				return l, nil
			}
		}
	}
}

func connectToLeader(s *command.Streams, q *quorum.View, from source) (*admin.Client, error) {
	addresses := q.Endpoints[q.Leader]
	if len(addresses) == 0 {
		return nil, fmt.Errorf("the cluster reports no endpoint for controller %d", q.Leader)
	}
	_, address, _ := strings.Cut(addresses[0], "://")
	a, err := admin.New(s, address, from.props)
	if err == nil {
		a.Hurry = from.hurry
	}
	return a, err
}

// addCovered adds the log that the active controller retains below the ledger's snapshot. An
// explanation is useful without it, so a failure is only a warning.
func addCovered(ctx context.Context, s *command.Streams, q *quorum.View, from source, l *explain.Ledger) {
	last := l.Start.Provenance
	if last.Offset <= 0 {
		return
	}
	a, err := connectToLeader(s, q, from)
	if err == nil {
		defer a.Close()
		f := &ledgerFetch{ask: a.Ask, epoch: q.Epoch}
		err = l.ReadCovered(f.below(ctx, snapshot.ID{EndOffset: last.Offset + 1, Epoch: last.Epoch}))
	}
	if err != nil {
		fmt.Fprintf(s.Err, "Warning: cannot read the metadata log below its latest snapshot: %v\n", err)
	}
}

// below returns the batches from the start of the log to the end of a snapshot. A controller serves
// any offset above the log start offset to a client that names the snapshot's epoch.
func (f *ledgerFetch) below(ctx context.Context, id snapshot.ID) explain.Batches {
	next, fetched := int64(1), batchesOf(nil)
	return func() (record.Batch, error) {
		b, err := fetched()
		for errors.Is(err, io.EOF) && next < id.EndOffset {
			p, fetchErr := f.fetch(ctx, snapshot.ID{EndOffset: next, Epoch: id.Epoch})
			if fetchErr != nil {
				return nil, fetchErr
			}
			if len(p.RecordBatches) == 0 && p.LogStartOffset >= next {
				next = max(p.LogStartOffset, next+1)
				continue
			}
			fetched = batchesOf(p.RecordBatches)
			b, err = fetched()
			if errors.Is(err, io.EOF) {
				return nil, fmt.Errorf("the controller sent no whole batch at offset %d", next)
			}
		}
		if err == nil {
			next = b.NextOffset()
		}
		return b, err
	}
}

func batchesOf(b []byte) explain.Batches {
	return dump.BatchesIn(b, "the answer").Next
}

// ledgerFetch asks a controller in the epoch in which it leads.
type ledgerFetch struct {
	ask   func(ctx context.Context, call string, req kmsg.Request) (kmsg.Response, error)
	epoch int32
}

// fetch asks for what follows an offset whose last record is of an epoch.
func (f *ledgerFetch) fetch(ctx context.Context, at snapshot.ID) (*kmsg.FetchResponseTopicPartition, error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = ledgerFetchBytes
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = raftlog.Topic, uuid.Metadata
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch, p.PartitionMaxBytes = f.epoch, at.EndOffset, at.Epoch, req.MaxBytes
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	answer, err := f.ask(ctx, "fetch", req)
	if err != nil {
		return nil, err
	}
	r := answer.(*kmsg.FetchResponse)
	if err := admin.AnswerError(r.ErrorCode, nil); err != nil {
		return nil, err
	}
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return nil, fmt.Errorf("the response has %d topics instead of one", len(r.Topics))
	}
	out := &r.Topics[0].Partitions[0]
	return out, admin.AnswerError(out.ErrorCode, nil)
}

// snapshot reads a snapshot, piece by piece.
func (f *ledgerFetch) snapshot(ctx context.Context, id snapshot.ID) ([]byte, error) {
	var all []byte
	for {
		req := kmsg.NewPtrFetchSnapshotRequest()
		req.ReplicaID, req.MaxBytes = -1, ledgerFetchBytes
		t := kmsg.NewFetchSnapshotRequestTopic()
		t.Topic = raftlog.Topic
		p := kmsg.NewFetchSnapshotRequestTopicPartition()
		p.CurrentLeaderEpoch, p.Position = f.epoch, int64(len(all))
		p.SnapshotID.EndOffset, p.SnapshotID.Epoch = id.EndOffset, id.Epoch
		t.Partitions = append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		answer, err := f.ask(ctx, "fetchSnapshot", req)
		if err != nil {
			return nil, err
		}
		r := answer.(*kmsg.FetchSnapshotResponse)
		if err := admin.AnswerError(r.ErrorCode, nil); err != nil {
			return nil, err
		}
		if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return nil, fmt.Errorf("the response has %d topics instead of one", len(r.Topics))
		}
		out := &r.Topics[0].Partitions[0]
		if err := admin.AnswerError(out.ErrorCode, nil); err != nil {
			return nil, err
		}
		all = append(all, out.Bytes...)
		switch {
		case int64(len(all)) >= out.Size:
			return all, nil
		case len(out.Bytes) == 0:
			return nil, fmt.Errorf("the download ended after %d of %d bytes", len(all), out.Size)
		}
	}
}
