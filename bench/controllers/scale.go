package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

const scaleTopicPartitions = 1000

// footprint is what should grow no faster than the partition count.
type footprint struct{ memoryMB, loadSeconds float64 }

// scale measures a cluster of the given size, then a fresh one ten times as large.
func scale(dir string, k *beside.Kind, partitions int, out *beside.Figures) error {
	small, err := measureSize(dir, k, partitions, out)
	if err != nil {
		return err
	}
	large, err := measureSize(dir, k, 10*partitions, out)
	if err != nil {
		return err
	}
	out.Add("memory at ten times the partitions", "x", large.memoryMB/small.memoryMB)
	out.Add("load time at ten times the partitions", "x", large.loadSeconds/small.loadSeconds)
	return nil
}

func measureSize(dir string, k *beside.Kind, partitions int, out *beside.Figures) (f footprint, err error) {
	c, err := start(dir, k)
	if err != nil {
		return f, err
	}
	defer c.Shutdown()
	if err := c.register(3); err != nil {
		return f, err
	}
	beats := c.heartbeats()
	defer beats.end()
	if err := c.fill(partitions); err != nil {
		return f, err
	}
	name := fmt.Sprintf("%d partitions: ", partitions)
	if f.memoryMB, err = c.leader().ResidentMB(); err != nil {
		return f, err
	}
	out.Add(name+"RSS of the active controller", "MB", f.memoryMB)
	beats.silence(3)
	begin := time.Now()
	slowest, err := c.changesDuringFencing(3)
	if err != nil {
		return f, err
	}
	out.Add(name+"fencing a broker", "s", time.Since(begin).Seconds())
	out.Add(name+"slowest small change meanwhile", "ms", 1000*slowest.Seconds())
	seconds, err := c.failover()
	if err != nil {
		return f, err
	}
	out.Add(name+"kill -9 to the next change", "s", seconds)
	if f.loadSeconds, err = c.restart(); err == nil {
		out.Add(name+"start of all three to the next change", "s", f.loadSeconds)
	}
	return f, err
}

// fill creates the partitions, and waits until the controllers have finished their snapshots.
func (c *cluster) fill(partitions int) error {
	if _, err := c.grow(0); err != nil {
		return err
	}
	k, err := beside.Dial(c.leader().Addr)
	if err != nil {
		return err
	}
	defer k.Close()
	for range partitions / scaleTopicPartitions {
		if err := c.create(k, 1, scaleTopicPartitions, time.Minute); err != nil {
			return err
		}
	}
	return beside.AwaitQuiet(c.Controllers)
}

// changesDuringFencing creates small topics while a broker is fenced, and returns the slowest one's time.
func (c *cluster) changesDuringFencing(broker int32) (slowest time.Duration, err error) {
	k, err := beside.Dial(c.leader().Addr)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	fenced := make(chan error, 1)
	go func() { fenced <- c.fence(broker) }()
	for {
		select {
		case err := <-fenced:
			return slowest, err
		case <-time.After(2 * time.Millisecond):
		}
		begin := time.Now()
		if err := c.create(k, 1, 1, time.Minute); err != nil {
			return 0, err
		}
		slowest = max(slowest, time.Since(begin))
	}
}

// fence asks for a broker to be fenced. The response arrives when all partitions have changed.
func (c *cluster) fence(broker int32) error {
	k, err := beside.Dial(c.leader().Addr)
	if err != nil {
		return err
	}
	defer k.Close()
	req := protocol.NewBrokerHeartbeatRequest()
	req.BrokerId, req.BrokerEpoch, req.CurrentMetadataOffset, req.WantFence = broker, c.epochs[broker-1], 1<<40, true
	resp, err := beside.Ask[*protocol.BrokerHeartbeatResponse](k, 1, req, 5*time.Minute)
	if err != nil {
		return err
	}
	if !resp.IsFenced {
		return errors.New("the broker was not fenced")
	}
	return kerr.FromCode(resp.ErrorCode)
}
