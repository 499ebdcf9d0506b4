package main

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/record"
)

// node is a broker and its controller in one process, and a client.
type node struct {
	*beside.Node
	client *kgo.Client
}

// newNode starts a node on an empty folder, with Kafka's defaults but for what is given.
func newNode(ctx context.Context, dir string, k *beside.Kind, settings ...string) (*node, error) {
	c := &beside.Cluster{Dir: dir, Kind: k, Settings: settings}
	if err := c.Launch(ctx, beside.Combined(1)...); err != nil {
		c.Stop()
		return nil, err
	}
	out := &node{Node: c.Brokers[0]}
	if err := out.connect(ctx); err != nil {
		out.end()
		return nil, err
	}
	return out, nil
}

func (n *node) end() {
	if n.client != nil {
		n.client.Close()
	}
	n.End(syscall.SIGKILL)
}

// connect makes a new client as soon as the node answers: an old one may wait before it dials again.
func (n *node) connect(ctx context.Context) error {
	if n.client != nil {
		n.client.Close()
	}
	return until(ctx, "an answer to Metadata", func() (bool, error) {
		var err error
		n.client, err = kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.DialTimeout(time.Second), kgo.RequestRetries(0),
			kgo.MaxVersions(kversion.V4_0_0())) // later ones name topics by id only
		if err != nil {
			return false, err
		}
		md, err := beside.Metadata(ctx, n.client)
		if err == nil && len(md.Brokers) == 1 {
			return true, nil
		}
		n.client.Close()
		return false, nil
	})
}

// until asks again and again, until something is so: less and less often, so that a node that takes long is not kept from its work.
func until(ctx context.Context, what string, is func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	begin := time.Now()
	for {
		ok, err := is()
		if ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.New("in vain: " + what)
		case <-time.After(max(5*time.Millisecond, time.Since(begin)/50)):
		}
	}
}

// create makes a topic.
func (n *node) create(ctx context.Context, name string, partitions int, settings map[string]string) error {
	return beside.Topic{Name: name, Partitions: partitions, Replicas: 1, Settings: settings}.Create(ctx, n.client)
}

// produce appends one batch to each of the first partitions of a topic, again until all have it.
func (n *node) produce(ctx context.Context, topic string, partitions int, batch record.Batch) error {
	missing := make([]int32, partitions)
	for i := range missing {
		missing[i] = int32(i)
	}
	return until(ctx, "records in all partitions of "+topic, func() (bool, error) {
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = 1, 60_000
		t := kmsg.NewProduceRequestTopic()
		t.Topic = topic
		for _, i := range missing {
			p := kmsg.NewProduceRequestTopicPartition()
			p.Partition, p.Records = i, batch
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
		resp, err := n.client.Broker(1).Request(ctx, req)
		if err != nil {
			return false, err
		}
		missing = missing[:0]
		for _, p := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
			switch err := kerr.ErrorForCode(p.ErrorCode); {
			case err == nil:
			case kerr.IsRetriable(err): // it is just being made
				missing = append(missing, p.Partition)
			default:
				return false, fmt.Errorf("produce to %s-%d: %w", topic, p.Partition, err)
			}
		}
		return len(missing) == 0, nil
	})
}
