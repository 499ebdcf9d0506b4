// Package routing finds the address at which the clients of a listener reach a broker or a
// partition's leader.
//
// Called by the broker's handlers and by coordhost, from any goroutine.
//
// Never keeps state: every result comes from the image that the caller passes.
package routing

import (
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica"
)

// Node is a broker as the clients of one listener see it.
type Node struct {
	ID     int32
	Host   string
	Port   int32
	Rack   *string
	Fenced bool
}

// NodeOf returns a broker's endpoint on a listener. It returns false if the broker is nil or lacks
// the listener.
func NodeOf(broker *image.Broker, listener string) (Node, bool) {
	if broker == nil {
		return Node{}, false
	}
	e, ok := broker.Endpoint(listener)
	return Node{broker.ID, e.Host, int32(e.Port), broker.Rack, broker.Fenced}, ok
}

// ListedNodes returns the brokers that Metadata lists for a listener, sorted by id: the unfenced ones,
// or the fenced ones if there are no others. Kafka then lists none. librdkafka forgets each broker that
// a response omits, and after an empty list it may never connect again.
func ListedNodes(img *image.Image, listener string) []Node {
	var unfenced, fenced []Node
	for broker := range img.Cluster.Brokers() {
		switch n, ok := NodeOf(broker, listener); {
		case !ok:
		case n.Fenced:
			fenced = append(fenced, n)
		default:
			unfenced = append(unfenced, n)
		}
	}
	if len(unfenced) == 0 {
		return fenced
	}
	return unfenced
}

// Leader is a partition's leader, for a client that has sent a request to the wrong broker.
type Leader struct {
	ID, Epoch int32
	Node      Node
	Reachable bool // the leader is unfenced and has the listener; otherwise Node is meaningless
}

// CurrentLeader returns a partition's leader (KIP-951): from the local replica if there is one, or
// else from the image.
func CurrentLeader(img *image.Image, replicas *replica.Manager, topic string, index int32, listener string) Leader {
	l := Leader{ID: image.NoLeader, Epoch: -1}
	if p, err := replicas.Partition(replica.TopicPartition{Topic: topic, Partition: index}); err == nil {
		l.ID, l.Epoch = p.Leadership()
	} else if p := img.Topics.Partition(topic, index); p != nil {
		l.ID, l.Epoch = p.Leader, p.LeaderEpoch
	}
	l.Node, l.Reachable = NodeOf(img.Cluster.Broker(l.ID), listener)
	l.Reachable = l.Reachable && !l.Node.Fenced
	return l
}
