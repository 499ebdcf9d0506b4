package beside

import (
	"context"
	"errors"
	"time"
)

// CreateFailoverTopic waits until all of three combined nodes are back, and creates a partition with three replicas.
// It returns the leader, which is the active controller or another node.
func (c *Cluster) CreateFailoverTopic(ctx context.Context, name string, onController bool) (*Node, error) {
	time.Sleep(2 * time.Second) // for a thawed node to learn what it has missed
	client, err := c.Client()
	if err := errors.Join(err, c.AwaitBrokers(ctx)); err != nil {
		return nil, err
	}
	defer client.Close()
	first, _, err := QuorumLeader(ctx, client)
	if err != nil {
		return nil, err
	}
	next := func(id int32) int32 { return id%3 + 1 }
	if !onController {
		first = next(first)
	}
	topic := Topic{Name: name, Partitions: 1, On: [][]int32{{first, next(first), next(next(first))}}}
	if err := topic.Create(ctx, client); err != nil {
		return nil, err
	}
	return c.Brokers[first-1], Until(ctx, "three replicas in sync behind their first", 10*time.Millisecond, func() bool {
		md, err := Metadata(ctx, client, name)
		if err != nil || len(md.Topics[0].Partitions) == 0 {
			return false
		}
		p := md.Topics[0].Partitions[0]
		return p.Leader == first && len(p.ISR) == 3
	})
}
