package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/record"
)

// perTopic is how many partitions a topic has.
const perTopic = 1000

// restart gives a node many partitions with a record each, and restarts it after one end and the other.
func restart(ctx context.Context, dir string, k *beside.Kind, s size, out *beside.Figures) error {
	n, err := newNode(ctx, dir, k)
	if err != nil {
		return err
	}
	defer n.end()
	builder := record.NewBuilder(0, record.None)
	builder.Append(time.Now().UnixMilli(), nil, make([]byte, 1000))
	batch, err := builder.Build()
	if err != nil {
		return err
	}
	var topics []topic
	for left := s.partitions; left > 0; left -= perTopic {
		t := topic{fmt.Sprintf("topic-%d", len(topics)), min(left, perTopic)}
		if err := n.create(ctx, t.name, t.partitions, nil); err != nil {
			return err
		}
		if err := n.produce(ctx, t.name, t.partitions, batch); err != nil {
			return err
		}
		topics = append(topics, t)
	}
	for _, stop := range []struct {
		name string
		how  syscall.Signal
	}{{"a stop in order", syscall.SIGTERM}, {"kill -9", syscall.SIGKILL}} {
		after := fmt.Sprintf("start after %s, %d partitions", stop.name, s.partitions)
		for range s.rounds {
			out.Turn()
			n.End(stop.how)
			begin := time.Now()
			if err := n.Start(); err != nil {
				return err
			}
			if err := n.connect(ctx); err != nil {
				return err
			}
			for _, t := range topics {
				if err := n.serves(ctx, t); err != nil {
					return err
				}
			}
			took := time.Since(begin)
			cpu, err := n.CPU()
			if err != nil {
				return err
			}
			mb, err := n.ResidentMB()
			if err != nil {
				return err
			}
			out.Add(after, "s", took.Seconds())
			out.Add(after+": processor", "s", cpu.Seconds())
			out.Add(after+": resident memory", "MB", mb)
		}
	}
	return nil
}

type topic struct {
	name       string
	partitions int
}

// serves waits until the end of the log is told of each partition of a topic, and it has its record.
func (n *node) serves(ctx context.Context, t topic) error {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = t.name
	for i := range t.partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = int32(i), -1
		rt.Partitions = append(rt.Partitions, p)
	}
	req.Topics = append(req.Topics, rt)
	return until(ctx, "the ends of all partitions of "+t.name, func() (bool, error) {
		resp, err := n.client.Broker(1).Request(ctx, req)
		if err != nil {
			return false, err
		}
		served := 0
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && p.Offset == 1 {
					served++
				}
			}
		}
		return served == t.partitions, nil
	})
}
