package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

func (s *system) stall(ctx context.Context, c *cluster) error {
	return errors.Join(s.stalledFollower(ctx, c), s.stalledConsumers(ctx, c))
}

// stalledConsumers measures the broker's socket memory for consumers that never read their responses.
func (s *system) stalledConsumers(ctx context.Context, c *cluster) error {
	frame, err := c.largeFetch(ctx)
	if err != nil {
		return err
	}
	conns := make([]net.Conn, 1000)
	var group errgroup.Group
	group.SetLimit(32) // below Kafka's listen backlog
	for i := range conns {
		group.Go(func() (err error) {
			if conns[i], err = c.clientHost().Dial(ctx, "tcp", c.Brokers[0].Addr); err == nil {
				_, err = conns[i].Write(frame)
			}
			return err
		})
	}
	err = group.Wait()
	time.Sleep(s.window)
	bytes, socketsErr := c.leaderHost().SocketBytes()
	if err = errors.Join(err, socketsErr); err == nil {
		s.add(fmt.Sprintf("%d stalled consumers: socket memory", len(conns)), "MB", float64(bytes)/(1<<20))
	}
	for _, conn := range conns {
		if conn != nil {
			_ = conn.Close()
		}
	}
	return err
}

// stalledFollower compares the leader's peak memory under the same acks=1 load, without and with a frozen
// follower.
func (s *system) stalledFollower(ctx context.Context, c *cluster) error {
	active, _, err := beside.QuorumLeader(ctx, c)
	if err != nil {
		return err
	}
	follower := c.Brokers[slices.IndexFunc(c.Brokers, func(n *beside.Node) bool { return n.ID != 1 && n.ID != active })]
	var peaks [2]float64
	for i := range peaks {
		err := c.withScratchTopic(ctx, allBrokers, func(topic string) (err error) {
			if i == 1 {
				if err := follower.Freeze(); err != nil {
					return err
				}
				defer func() { err = errors.Join(err, follower.Signal(syscall.SIGCONT)) }()
			}
			peaks[i], err = c.peakMemory(func() error { return c.fill(ctx, topic, 0, 1, s.megabytes) })
			return err
		})
		if err != nil {
			return err
		}
	}
	s.add("stalled follower: memory of its leader", "MB", peaks[1])
	s.add(stalledMemory, "MB", peaks[1]-peaks[0])
	return nil
}

// peakMemory samples the RSS and the socket memory of broker 1 while f runs, and for a second more.
func (c *cluster) peakMemory(f func() error) (peak float64, err error) {
	result := make(chan error, 1)
	go func() {
		err := f()
		time.Sleep(time.Second)
		result <- err
	}()
	for {
		resident, residentErr := c.Brokers[0].ResidentMB()
		sockets, socketsErr := c.leaderHost().SocketBytes()
		peak, err = max(peak, resident+float64(sockets)/(1<<20)), errors.Join(err, residentErr, socketsErr)
		select {
		case loadErr := <-result:
			return peak, errors.Join(err, loadErr)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
