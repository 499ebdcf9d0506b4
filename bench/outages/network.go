package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/chaos/lab"
)

const (
	warmUp       = 3 * time.Second
	faultTime    = 40 * time.Second
	recoveryTime = 10 * time.Second
)

// inject runs a fault for faultTime, with a load before and after it.
func inject(f lab.Fault) error {
	time.Sleep(warmUp)
	err := f.Begin()
	if err == nil {
		time.Sleep(faultTime)
	}
	err = errors.Join(err, f.End())
	time.Sleep(recoveryTime)
	return err
}

// underLoad injects a fault while a producer writes to a partition with the given leader.
func (c *cluster) underLoad(leader *node, f lab.Fault, options ...kgo.Opt) error {
	if err := c.createTopic(topic, []int32{leader.ID}); err != nil {
		return err
	}
	l := startLoad(producing(c.newClient(options...)))
	err := inject(f)
	c.finish(l)
	return err
}

func (c *cluster) finish(l *load) {
	l.stop()
	c.report("without writes", "s", l.longestGap.Seconds())
	c.report("records lost", "", float64(c.countWrong(topic, l.acked, nil)))
}

func leaderCutFromFollowers(c *cluster) error {
	leader := c.brokers[0]
	return c.underLoad(leader, lab.CutOff(leader.Host, hostsOf(c.brokers, leader)...))
}

func leaderCutFromFollowersWithAcksOne(c *cluster) error {
	leader := c.brokers[0]
	return c.underLoad(leader, lab.CutOff(leader.Host, hostsOf(c.brokers, leader)...), acksOne...)
}

// leaderCutFromController writes with acks=1.
func leaderCutFromController(c *cluster) error {
	leader := c.brokers[0]
	return c.underLoad(leader, lab.Isolate(leader.Host, hostsOf(c.controllers, nil)...), acksOne...)
}

func leaderCutFromClients(c *cluster) error {
	return c.underLoad(c.brokers[0], lab.CutOff(c.brokers[0].Host, lab.Here))
}

// controllerCutFromBrokers measures changes of a topic's setting, not records.
func controllerCutFromBrokers(c *cluster) error {
	active, err := c.activeController()
	if err == nil {
		err = c.createTopic(topic, []int32{1})
	}
	if err != nil {
		return err
	}
	retention := 1_000_000_000
	l := startLoad(func(ctx context.Context, _ string) error {
		retention++
		change := []kadm.AlterConfig{{Name: "retention.ms", Value: new(strconv.Itoa(retention))}}
		results, err := c.admin.AlterTopicConfigs(ctx, change, topic)
		if err != nil {
			return err
		}
		return results[0].Err
	})
	err = inject(lab.Isolate(active.Host, hostsOf(c.brokers, nil)...))
	l.stop()
	c.report("without admin requests", "s", l.longestGap.Seconds())
	return err
}
