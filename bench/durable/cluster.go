package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// topicPrefix is what the producers' users may write to.
const topicPrefix = "bench."

// cluster is the three nodes of ottla init. Its loads use one topic at a time.
type cluster struct {
	beside.Cluster
	out       *beside.Figures
	disk      zones.Disk
	files     *beside.Init
	admin     *kgo.Client
	login     []kgo.Opt // of franz-go's user
	producers []producer

	topic  string
	topics int // so far
}

func (c *cluster) launch(ctx context.Context, hasFsyncs bool) (err error) {
	if c.files, err = ottla.Init(c.Dir); err != nil {
		return err
	}
	members, err := c.files.Members(hasFsyncs)
	if err != nil {
		return err
	}
	if c.ClientOptions, err = c.files.ClientOptions(); err != nil {
		return err
	}
	c.Settings = []string{"log.segment.delete.delay.ms=0"} // the files of a deleted topic take memory
	c.disk.FsyncRate = *iops
	c.disk.SetFsync(*fsyncTime)
	for i := range members {
		members[i].Around = c.disk.Do
	}
	if err := c.Launch(ctx, members...); err != nil {
		return err
	}
	if c.admin, err = c.Client(); err != nil {
		return err
	}
	if *crash {
		return nil
	}
	return c.addProducers()
}

func (c *cluster) close() {
	for _, p := range c.producers {
		p.close()
	}
	if c.admin != nil {
		c.admin.Close()
	}
	c.Stop()
	for _, n := range c.Nodes() {
		_ = os.RemoveAll(n.Data) // the next cluster needs the memory
	}
}

func (c *cluster) nameTopic() {
	c.topics++
	c.topic = fmt.Sprint(topicPrefix, c.topics)
}

// withTopic calls f with a new topic, and then deletes the topic.
func (c *cluster) withTopic(ctx context.Context, partitions int, f func() error) error {
	if err := c.createTopic(ctx, partitions); err != nil {
		return err
	}
	return errors.Join(f(), c.deleteTopic(ctx))
}

// createTopic returns once each partition has a record, and all its replicas.
func (c *cluster) createTopic(ctx context.Context, partitions int) error {
	c.nameTopic()
	const mostAtOnce = 9000 // a controller refuses a request that makes over 10,000 records
	if err := (beside.Topic{Name: c.topic, Partitions: min(partitions, mostAtOnce), Replicas: 3}).Create(ctx, c.admin); err != nil {
		return err
	}
	if partitions > mostAtOnce {
		admin := kadm.NewClient(c.admin)
		admin.SetTimeoutMillis(120_000)
		grown, err := admin.UpdatePartitions(ctx, partitions, c.topic)
		if err := errors.Join(err, grown.Error()); err != nil {
			return fmt.Errorf("add partitions to %s: %w", c.topic, err)
		}
	}
	if err := c.awaitPartitions(ctx, partitions); err != nil {
		return err
	}
	if err := c.writeToAll(ctx, partitions); err != nil {
		return err
	}
	return c.awaitReplicas(ctx)
}

// awaitPartitions waits until every broker knows the topic's size. A producer fails a record for a later partition.
func (c *cluster) awaitPartitions(ctx context.Context, partitions int) error {
	for _, broker := range c.admin.SeedBrokers() {
		err := beside.Until(ctx, "the partitions of "+c.topic, 100*time.Millisecond, func() bool {
			md, err := beside.Metadata(ctx, broker, c.topic)
			return err == nil && len(md.Topics[0].Partitions) == partitions
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// writeToAll writes one record to each partition, with a new client.
func (c *cluster) writeToAll(ctx context.Context, partitions int) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	client, err := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	records := make([]*kgo.Record, partitions)
	for p := range records {
		records[p] = &kgo.Record{Topic: c.topic, Partition: int32(p)}
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

func (c *cluster) awaitReplicas(ctx context.Context) error {
	return beside.Until(ctx, "all replicas", 200*time.Millisecond, func() bool { return beside.IsInSync(ctx, c.admin, c.topic) })
}

// deleteTopic returns once the files are gone.
func (c *cluster) deleteTopic(ctx context.Context) error {
	admin := kadm.NewClient(c.admin)
	admin.SetTimeoutMillis(120_000)
	deleted, err := admin.DeleteTopic(ctx, c.topic)
	if err := errors.Join(err, deleted.Err); err != nil {
		return fmt.Errorf("delete %s: %w", c.topic, err)
	}
	return beside.Until(ctx, "the deletion of "+c.topic, 100*time.Millisecond, func() bool {
		left, _ := filepath.Glob(filepath.Join(c.Dir, c.Kind.Name+"-*", c.topic+"-*")) // the pattern is valid
		return len(left) == 0
	})
}
