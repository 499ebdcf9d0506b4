package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/storage"
)

// ListGroups returns the groups of the given types and states, sorted by id. An empty filter selects all. If some
// coordinators fail, it returns the other coordinators' groups, and an error that names what is missing.
func (a *Client) ListGroups(ctx context.Context, types, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	groups, err := List(ctx, a, Groups, func(n Node, found map[string]kmsg.ListGroupsResponseGroup) error {
		resp, err := (&kmsg.ListGroupsRequest{TypesFilter: types, StatesFilter: states}).RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, g := range resp.Groups {
			found[g.Group] = g
		}
		return AnswerError(resp.ErrorCode, nil)
	})
	return groups, a.ExcuseOffline(err)
}

// onlyOffline is the error of a listing that lacks nothing but partitions without a leader.
type onlyOffline struct{ error }

func (o onlyOffline) Unwrap() error { return o.error }

// ExcuseOffline turns an error of List into a warning if the list lacks only partitions without a leader, except with
// --json. Kafka's tools do not notice such a gap, so scripts expect only the list on standard output.
func (a *Client) ExcuseOffline(err error) error {
	if a.JSON != nil || !errors.As(err, new(onlyOffline)) {
		return err
	}
	a.tell("Warning: " + err.Error())
	a.MarkIncomplete()
	return nil
}

// List asks all coordinators for their groups or transactions, and returns those sorted by id. A broker's listing
// silently lacks a partition of the coordinators' topic that is moving or offline. So List probes each partition's
// leader before and after its listing. A user who may not describe that topic gets the brokers' plain listings.
func List[V any](ctx context.Context, a *Client, kind CoordinatorType, list func(n Node, found map[string]V) error) ([]V, error) {
	var mu sync.Mutex
	all := map[string]V{}
	collect := func(n Node) error {
		found := map[string]V{}
		err := list(n, found)
		mu.Lock()
		defer mu.Unlock()
		maps.Copy(all, found)
		return err
	}
	name := [...]string{Groups: "__consumer_offsets", Transactions: "__transaction_state"}[kind]
	isAdmin, err := a.isPlainAdmin(ctx)
	if err != nil {
		return nil, err
	}
	var inventsIDs bool
	var asking sync.WaitGroup
	asksEarly := isAdmin || a.hasReachedOttla() // Ottla does not log the question about rights as a denial
	if asksEarly {
		asking.Go(func() { inventsIDs = a.mayInventIDs(ctx, kind) }) // in the same round trip as the topic
	}
	topic, err := a.DescribeIfVisible(ctx, name)
	asking.Wait()
	switch {
	case err == nil:
		if !asksEarly {
			inventsIDs = a.mayInventIDs(ctx, kind)
		}
		err = a.listByPartition(ctx, kind, topic, inventsIDs, collect)
	case errors.As(err, new(Error)):
		err = a.listByBroker(ctx, collect)
	default:
		return nil, err
	}
	if refusal, ok := errors.AsType[Error](err); ok && refusal.Code == kerr.UnsupportedVersion.Code && len(all) == 0 {
		return nil, refusal
	}
	var sorted []V
	for _, id := range slices.Sorted(maps.Keys(all)) {
		sorted = append(sorted, all[id])
	}
	if err != nil {
		err = fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return sorted, err
}

// ErrIncomplete marks the error of a listing that has reached the cluster.
var ErrIncomplete = errors.New("the list is incomplete")

func (a *Client) listByBroker(ctx context.Context, collect func(Node) error) error {
	for tries := 0; ; tries++ {
		ids, _, err := a.listNodes(ctx)
		if err != nil {
			return err
		}
		err = Singly(ctx, a.Nodes(), ids, func(n Node, _ int32) (Done, error) { return Done{}, collect(n) }).Failures("broker")
		if !errors.Is(err, ErrNodeDown) || tries > len(ids) { // else the others have taken over
			return err
		}
	}
}

// listByPartition probes a leader with invented ids, which shows that it has also become the coordinator. For a user
// who might be denied those ids, it uses ListOffsets, which shows only that the broker leads the partitions.
func (a *Client) listByPartition(ctx context.Context, kind CoordinatorType, topic kmsg.MetadataResponseTopic, inventsIDs bool, collect func(Node) error) error {
	probes := probeIDs(len(topic.Partitions))
	route := a.Leaders()
	route.moved = slices.Concat(route.moved, coordinatorMoved)
	results := Each(ctx, route, PartitionsOf(topic), func(n Node, partitions []storage.TopicPartition, out Results[storage.TopicPartition, Done]) error {
		probe := func(found Offsets) error {
			return OffsetsAt(ctx, n, -1, 0 /* isolation */, partitions, OffsetTimes["earliest"], found)
		}
		if inventsIDs {
			probe = func(found Offsets) error { return probeCoordinator(ctx, n, kind, partitions, probes, found) }
		}
		before, after := Offsets{}, Offsets{}
		if err := probe(before); err != nil {
			return err
		}
		if err := collect(n); err != nil {
			return err
		}
		err := probe(after)
		for _, tp := range partitions {
			out.Set(tp, Done{}, cmp.Or(err, before[tp].Err, after[tp].Err))
		}
		a.acceptOtherMapping(ctx, n, kind, probes, out)
		return nil
	})
	err := results.Failures("partition")
	maps.DeleteFunc(results, func(_ storage.TopicPartition, r Result[Done]) bool {
		return r.Err == nil || errors.Is(r.Err, kerr.LeaderNotAvailable)
	})
	if err != nil && len(results) == 0 {
		return onlyOffline{err}
	}
	return err
}

// acceptOtherMapping forgives a NOT_COORDINATOR that comes from a wrong guess of probeIDs. A Kafka broker hashes ids
// with the number of partitions that the topic had when the broker started. If the topic has grown since, another
// broker coordinates the probe's id, although this broker still leads the partition that the probe was meant for.
func (a *Client) acceptOtherMapping(ctx context.Context, n Node, kind CoordinatorType, probes map[int32]string, out Results[storage.TopicPartition, Done]) {
	refused := slices.DeleteFunc(SortedPartitions(out), func(tp storage.TopicPartition) bool { return !errors.Is(out[tp].Err, kerr.NotCoordinator) })
	var ids []string
	for _, tp := range refused {
		ids = append(ids, probes[tp.Partition])
	}
	coordinators := a.findCoordinators(ctx, kind, ids, PartitionsPerRequest)
	leaders := a.findLeaders(ctx, refused, true /* isRetry */)
	for i, tp := range refused {
		if c := coordinators[ids[i]]; c.Err == nil && c.Value != n && leaders[tp].Value == n {
			out.Set(tp, Done{}, nil)
		}
	}
}

// probeIDs returns, for each partition of a coordinators' topic, an id that belongs to it by Java's hash of strings.
func probeIDs(partitions int) map[int32]string {
	ids := map[int32]string{}
	for i := 0; len(ids) < partitions; i++ {
		id := strconv.Itoa(i) + "-ottla-probe"
		var hash int32
		for _, c := range id {
			hash = 31*hash + c
		}
		if hash >= 0 {
			ids[hash%int32(partitions)] = id
		}
	}
	return ids
}

// probeCoordinator describes one invented id of each partition, and stores an error for each partition that the broker
// does not coordinate now.
func probeCoordinator(ctx context.Context, n Node, kind CoordinatorType, partitions []storage.TopicPartition, probes map[int32]string, found Offsets) error {
	var ids []string
	for _, tp := range partitions {
		ids = append(ids, probes[tp.Partition])
	}
	codes, err := describeIDs(ctx, n, kind, ids)
	for i, id := range ids {
		if slices.Contains(coordinatorMoved, kerr.ErrorForCode(codes[id])) {
			found.Set(partitions[i], 0, AnswerError(codes[id], nil))
		}
	}
	return err
}

// describeIDs returns the error code that a broker has for each group id or transactional id.
func describeIDs(ctx context.Context, n kmsg.Requestor, kind CoordinatorType, ids []string) (map[string]int16, error) {
	var req kmsg.Request = &kmsg.DescribeGroupsRequest{Groups: ids}
	if kind == Transactions {
		req = &kmsg.DescribeTransactionsRequest{TransactionalIDs: ids}
	}
	codes := map[string]int16{}
	resp, err := n.Request(ctx, req)
	switch r := resp.(type) {
	case *kmsg.DescribeGroupsResponse:
		for _, g := range r.Groups {
			codes[g.Group] = g.ErrorCode
		}
	case *kmsg.DescribeTransactionsResponse:
		for _, t := range r.TransactionStates {
			codes[t.TransactionalID] = t.ErrorCode
		}
	}
	return codes, err
}
