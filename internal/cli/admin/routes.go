package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/storage"
)

// The sizes of batches. They stay within the limits of a node with only 64 MiB of memory, which accepts 16,384 array
// elements in a request, and describes twice as many settings in a response.
const (
	// PartitionsPerRequest is for partitions, and other items with a small response.
	PartitionsPerRequest = 2000
	// ResourcesPerRequest is for items with a large response, such as groups, or topics with their settings.
	ResourcesPerRequest = 250
)

// Route says which node serves an item.
type Route[K comparable] struct {
	client *Client
	owner  string // for messages, such as "the leader of"
	size   int
	// locate finds the node of each key. It may use the client's cache, except for a retry.
	locate func(ctx context.Context, keys []K, isRetry bool) Results[K, Node]
	moved  []error // the errors after which Each locates an item anew, and sends it again
}

// ToAny is the route of items that any node serves, or passes on to the controller.
func ToAny[K comparable](a *Client, size int) Route[K] {
	return Route[K]{client: a, size: size, locate: func(ctx context.Context, keys []K, _ bool) Results[K, Node] {
		_, err := a.Connect(ctx) // once, and not by each batch
		owners := Results[K, Node]{}
		for _, key := range keys {
			owners.Set(key, Node{ID: -1, client: a}, err)
		}
		return owners
	}}
}

// ErrNodeDown is the error for a node that the cluster does not list.
var ErrNodeDown = errors.New("it is down or does not exist")

// ToNodes is the route of items for a particular node, whose id idOf returns.
func ToNodes[K comparable](a *Client, idOf func(K) int32) Route[K] {
	locate := func(ctx context.Context, keys []K, isRetry bool) Results[K, Node] {
		_, err := a.Connect(ctx)
		if err == nil && (isRetry || slices.ContainsFunc(keys, func(key K) bool { return a.node(idOf(key)).Address == "" })) {
			_, _, err = a.listNodes(ctx)
		}
		owners := Results[K, Node]{}
		for _, key := range keys {
			if n := a.node(idOf(key)); err == nil && n.Address != "" {
				owners.Set(key, n, nil)
			} else {
				owners.Set(key, Node{}, cmp.Or(err, fmt.Errorf("the cluster has no node %d: %w", n.ID, ErrNodeDown)))
			}
		}
		return owners
	}
	return Route[K]{client: a, owner: "node", size: PartitionsPerRequest, locate: locate, moved: coordinatorMoved}
}

// Nodes is the route of node ids.
func (a *Client) Nodes() Route[int32] { return ToNodes(a, func(id int32) int32 { return id }) }

// Leaders is the route of partitions. One without a leader fails with LEADER_NOT_AVAILABLE.
func (a *Client) Leaders() Route[storage.TopicPartition] {
	return Route[storage.TopicPartition]{client: a, owner: "the leader of", size: PartitionsPerRequest, locate: a.findLeaders, moved: []error{
		kerr.NotLeaderForPartition, kerr.LeaderNotAvailable, kerr.UnknownTopicOrPartition, kerr.OffsetNotAvailable,
		kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.ReplicaNotAvailable, kerr.KafkaStorageError,
	}}
}

func (a *Client) findLeaders(ctx context.Context, partitions []storage.TopicPartition, _ bool) Results[storage.TopicPartition, Node] {
	names := make([]string, len(partitions))
	for i, tp := range partitions {
		names[i] = tp.Topic
	}
	topics := a.DescribeTopics(ctx, names)
	owners := Results[storage.TopicPartition, Node]{}
	for name, topic := range topics {
		for _, p := range topic.Value.Partitions {
			leader := Result[Node]{Value: a.node(p.Leader)}
			if leader.Value.Address == "" {
				leader.Err = Error{kerr.LeaderNotAvailable.Code, "no leader is available; the replicas are on broker " + JoinIDs(p.Replicas)}
			}
			owners[storage.TopicPartition{Topic: name, Partition: p.Partition}] = leader
		}
	}
	for _, tp := range partitions {
		if _, exists := owners[tp]; !exists {
			owners.Set(tp, Node{}, cmp.Or(topics[tp.Topic].Err, AnswerError(kerr.UnknownTopicOrPartition.Code, nil)))
		}
	}
	return owners
}

// CoordinatorType is a key type of FindCoordinator.
type CoordinatorType int8

// The things that have coordinators.
const (
	Groups CoordinatorType = iota
	Transactions
)

type coordinatorKey struct {
	kind CoordinatorType
	id   string
}

var coordinatorMoved = []error{kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.ConcurrentTransactions}

// Coordinators is the route of group ids or transactional ids.
func (a *Client) Coordinators(kind CoordinatorType) Route[string] {
	locate := func(ctx context.Context, ids []string, isRetry bool) Results[string, Node] {
		owners := Results[string, Node]{}
		var unknown []string
		a.mu.Lock()
		for _, id := range ids {
			if n := a.coordinators[coordinatorKey{kind, id}]; n.Address != "" && !isRetry {
				owners.Set(id, n, nil)
			} else {
				unknown = append(unknown, id)
			}
		}
		a.mu.Unlock()
		found := a.findCoordinators(ctx, kind, unknown, PartitionsPerRequest)
		a.mu.Lock()
		defer a.mu.Unlock()
		for id, owner := range found {
			owners[id] = owner
			a.coordinators[coordinatorKey{kind, id}] = owner.Value
		}
		return owners
	}
	return Route[string]{client: a, owner: "the coordinator of", size: ResourcesPerRequest, locate: locate, moved: coordinatorMoved}
}

func (a *Client) findCoordinators(ctx context.Context, kind CoordinatorType, ids []string, size int) Results[string, Node] {
	return Each(ctx, ToAny[string](a, size), ids, func(n Node, ids []string, out Results[string, Node]) error {
		resp, err := (&kmsg.FindCoordinatorRequest{CoordinatorType: int8(kind), CoordinatorKey: ids[0], CoordinatorKeys: ids}).RequestWith(ctx, n)
		if err != nil {
			return err
		}
		if resp.Version < 4 { // which takes one key
			resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: ids[0], NodeID: resp.NodeID, Host: resp.Host, Port: resp.Port, ErrorCode: resp.ErrorCode}}
			maps.Copy(out, a.findCoordinators(ctx, kind, ids[1:], 1))
		}
		for _, c := range resp.Coordinators {
			if c.ErrorCode != 0 {
				out.Set(c.Key, Node{}, AnswerError(c.ErrorCode, c.ErrorMessage))
			} else {
				out.Set(c.Key, Node{c.NodeID, joinAddress(c.Host, c.Port), a}, nil)
			}
		}
		return nil
	})
}
