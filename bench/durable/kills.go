package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/clients"
)

func (c *cluster) measureKills(ctx context.Context) error {
	programs := &clients.Programs{Dir: c.Dir, KafkaLibs: flag.Lookup("kafka-libs").Value.String()}
	settings, err := c.addUserSettings("kills", java)
	if err != nil {
		return err
	}
	for range *rounds {
		c.out.Turn()
		c.nameTopic()
		line, err := programs.Command(clients.Java, settings.GetString("bootstrap.servers", ""), c.topic)
		if err != nil {
			return err
		}
		for key, value := range settings.Map() {
			line = append(line, key+"="+value)
		}
		if err := c.measureKill(ctx, line); err != nil {
			return err
		}
	}
	return nil
}

// measureKill kills the topic's leader while that command writes to it, and then starts the node again.
func (c *cluster) measureKill(ctx context.Context, command []string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	leader, err := c.CreateFailoverTopic(ctx, c.topic, false /* onController */)
	if err != nil {
		return err
	}
	producer, err := clients.Start(exec.CommandContext(ctx, command[0], command[1:]...))
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := producer.Do(ctx, "write"); err != nil {
		return err
	}
	var isKilled atomic.Bool
	var writing errgroup.Group
	var longest time.Duration
	writing.Go(func() (err error) {
		longest, err = producer.LongestStep(ctx, "write", &isKilled)
		return err
	})
	time.Sleep(time.Second + rand.N(2*time.Second)) // anywhere between two heartbeats
	leader.End(syscall.SIGKILL)
	isKilled.Store(true)
	if err := writing.Wait(); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	c.out.Add("kill -9 of the leader: Java's longest write", "s", longest.Seconds())
	return c.measureReturn(ctx, leader)
}

// measureReturn asks a survivor, whose writes have already needed an ISR without the killed node.
func (c *cluster) measureReturn(ctx context.Context, killed *beside.Node) error {
	survivor := c.admin.SeedBrokers()[int(killed.ID)%len(c.Brokers)]
	began := time.Now()
	if err := killed.Start(); err != nil {
		return err
	}
	err := beside.Until(ctx, "the killed node's replica", 20*time.Millisecond, func() bool { return beside.IsInSync(ctx, survivor, c.topic) })
	if err != nil {
		return errors.Join(err, errors.New(c.State()))
	}
	c.out.Add("from that node's start until it is in the ISR", "s", time.Since(began).Seconds())
	return nil
}
