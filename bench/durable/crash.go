package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"
)

const crashPartitions = 10_000

// fillingTime is longer than two laps of a journal, each of which ends after 25 s at the latest.
const fillingTime = 55 * time.Second

func (c *cluster) measureCrash(ctx context.Context) error {
	if err := c.createTopic(ctx, crashPartitions); err != nil {
		return err
	}
	if err := c.killUnderLoad(ctx); err != nil {
		return err
	}
	c.reportJournal()
	began, fsyncsBefore := time.Now(), c.disk.Fsyncs()
	if err := errors.Join(c.Start(), c.writeToAll(ctx, crashPartitions)); err != nil {
		return fmt.Errorf("%w (%s)", err, c.State())
	}
	c.out.Add("from the start until every partition has taken a write", "s", time.Since(began).Seconds())
	c.out.Add("fsyncs of a node until then", "", float64(c.disk.Fsyncs()-fsyncsBefore)/float64(len(c.Brokers)))
	if err := c.awaitReplicas(ctx); err != nil {
		return err
	}
	c.out.Add("until all replicas are in sync", "s", time.Since(began).Seconds())
	return nil
}

func (c *cluster) killUnderLoad(ctx context.Context) error {
	client, err := c.Client(kgo.DefaultProduceTopic(c.topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	defer c.supplyMemory()()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go flood(ctx, client, nil)
	time.Sleep(fillingTime)
	for _, n := range c.Nodes() { // so that no node notices the end of another
		if err := n.Freeze(); err != nil {
			return err
		}
	}
	c.Stop()
	return nil
}

func (c *cluster) reportJournal() {
	var stat unix.Stat_t
	if unix.Stat(filepath.Join(c.Brokers[0].Data, "ottla-journal"), &stat) == nil { // Kafka has none
		c.out.Add("the journal of node 1", "MB", float64(stat.Blocks)*512/1e6)
	}
}
