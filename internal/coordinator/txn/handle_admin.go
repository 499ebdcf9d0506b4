package txn

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/pattern"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

type (
	description = protocol.DescribeTransactionsResponseTransactionState
	listing     = protocol.ListTransactionsResponseTransactionState
)

// DescribeTransactions (65), version 0. Of a transaction that is ending it names the partitions
// that have no marker yet.
//
// Errors by id: INVALID_REQUEST, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, TRANSACTIONAL_ID_NOT_FOUND.
func (s *Service) DescribeTransactions(_ *rpc.Context, req *protocol.DescribeTransactionsRequest, respond func(*protocol.DescribeTransactionsResponse)) {
	all := coordinator.NewGather(len(req.TransactionalIds), func(states []description) {
		respond(&protocol.DescribeTransactionsResponse{TransactionStates: states})
	})
	for i, id := range req.TransactionalIds {
		fail := func(err error) { all.Set(i, description{TransactionalId: id, ErrorCode: kerr.Code(err)}) }
		if id == "" {
			fail(kerr.InvalidRequest)
			continue
		}
		s.runtime.Do(s.partitionOf(id), "DescribeTransactions", func(sh *shard) { all.Set(i, sh.describe(id)) }, fail)
	}
}

func (s *shard) describe(id string) description {
	t, ok := s.transactions.find(id)
	if !ok {
		return description{TransactionalId: id, ErrorCode: kerr.TransactionalIdNotFound.Code}
	}
	d := description{
		TransactionalId: id, TransactionState: t.status.String(), TransactionTimeoutMs: t.timeoutMs,
		TransactionStartTimeMs: t.startMs, ProducerId: t.producer.ID, ProducerEpoch: t.producer.Epoch,
	}
	if c := s.completions[id]; c != nil {
		t.partitions = slices.SortedFunc(maps.Keys(c.remaining), comparePartitions)
	}
	for topic, indexes := range byTopic(t.partitions) {
		d.Topics = append(d.Topics, protocol.DescribeTransactionsResponseTopicData{Topic: topic, Partitions: indexes})
	}
	return d
}

// ListTransactions (66), versions 0-2: v1 filters by duration (KIP-994), v2 by a pattern (KIP-1152).
//
// Errors: INVALID_REGULAR_EXPRESSION, COORDINATOR_LOAD_IN_PROGRESS.
func (s *Service) ListTransactions(ctx *rpc.Context, req *protocol.ListTransactionsRequest, respond func(*protocol.ListTransactionsResponse)) {
	f, err := newListFilter(req)
	if err != nil {
		if errors.Is(err, pattern.ErrTooLarge) { // the response has no message
			s.refusedPatterns.Note(ctx, fmt.Errorf("%w: %w", kerr.InvalidRegularExpression, err), "pattern", *req.TransactionalIdPattern)
		}
		respond(&protocol.ListTransactionsResponse{ErrorCode: kerr.InvalidRegularExpression.Code})
		return
	}
	var loading atomic.Bool
	partitions := s.runtime.Partitions()
	all := coordinator.NewGather(len(partitions), func(lists [][]listing) {
		if loading.Load() {
			respond(&protocol.ListTransactionsResponse{ErrorCode: kerr.CoordinatorLoadInProgress.Code})
			return
		}
		resp := &protocol.ListTransactionsResponse{UnknownStateFilters: f.unknownStates, TransactionStates: slices.Concat(lists...)}
		if f.matchesID == nil {
			respond(resp)
			return
		}
		s.env.Go("match transactional ids", func() { // a slow pattern must not hold up a shard
			resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(l listing) bool { return !f.matchesID(l.TransactionalId) })
			respond(resp)
		})
	})
	for i, p := range partitions {
		s.runtime.Do(p, "ListTransactions", func(sh *shard) { all.Set(i, sh.list(f)) }, func(err error) {
			if errors.Is(err, kerr.CoordinatorLoadInProgress) {
				loading.Store(true)
			}
			all.Set(i, nil)
		})
	}
}

// listFilter selects transactions. An empty set selects all.
type listFilter struct {
	states        map[string]bool
	unknownStates []string
	producers     map[int64]bool
	longerThanMs  int64
	matchesID     func(string) bool // may be nil
}

func newListFilter(req *protocol.ListTransactionsRequest) (f listFilter, err error) {
	f = listFilter{states: make(map[string]bool), producers: make(map[int64]bool), longerThanMs: req.DurationFilter}
	for _, name := range req.StateFilters {
		if !f.states[name] && !slices.Contains(statusNames, name) {
			f.unknownStates = append(f.unknownStates, name)
		}
		f.states[name] = true
	}
	for _, id := range req.ProducerIdFilters {
		f.producers[id] = true
	}
	if p := req.TransactionalIdPattern; p != nil && *p != "" {
		f.matchesID, err = coordinator.CompilePattern(*p)
	}
	return f, err
}

func (s *shard) list(f listFilter) (found []listing) {
	now := s.rt.Now().UnixMilli()
	for _, id := range where(s.transactions.all(), func(t transaction) bool {
		return (len(f.states) == 0 || f.states[t.status.String()]) && (len(f.producers) == 0 || f.producers[t.producer.ID]) &&
			(f.longerThanMs < 0 || now-t.startMs > f.longerThanMs)
	}) {
		t := s.transactions.get(id)
		found = append(found, listing{TransactionalId: id, ProducerId: t.producer.ID, TransactionState: t.status.String()})
	}
	return found
}
