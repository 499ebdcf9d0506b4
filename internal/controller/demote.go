package controller

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/demotion"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/protocol"
)

// judgeInterval is how often the controller judges the brokers' health, while any of them reports a
// fault or is under a verdict.
const judgeInterval = 500 * time.Millisecond

// brokerHealth connects the brokers' health reports, the judge (package demotion) and the partition
// changes (replication/demote.go).
type brokerHealth struct {
	judge *demotion.Judge
	// isWatching is set while a suspicion, a verdict, a probation or a hand-over is in force.
	isWatching bool
	looksSick  map[int32]bool // the suspect and the demoted brokers
	// wanted holds the leaderships that each broker should release. It is replaced, never modified.
	// keptSince is since when a broker has had leaderships that should move.
	wanted    atomic.Pointer[map[int32]protocol.Handovers]
	keptSince map[int32]time.Duration
	// demoted holds the verdicts in force, for the responses to reports. It is replaced, never modified.
	demoted atomic.Pointer[map[int32]demotion.Verdict]
}

func (h *brokerHealth) verdicts() map[int32]demotion.Verdict {
	if demoted := h.demoted.Load(); demoted != nil {
		return *demoted
	}
	return nil
}

// addHealthReport stores a report, which counts from its arrival and not from when the queue gets to it.
func (c *Controller) addHealthReport(broker cluster.Incarnation, health protocol.BrokerHealth) {
	arrival := c.env.Monotonic()
	if !c.cfg.Demotion {
		health = protocol.BrokerHealth{HandOvers: health.HandOvers, Released: health.Released}
	}
	c.post("addHealthReport", func() {
		if c.activeEpoch >= 0 && c.state.cluster.CheckBrokerEpoch(broker.ID, broker.Epoch) == nil {
			c.health.judge.Report(broker.ID, broker.Epoch, health, arrival)
		}
	})
}

func (c *Controller) newJudgeTask() *onDemandTask {
	return &onDemandTask{
		name: "judgeBrokerHealth", interval: judgeInterval, plan: c.judgeBrokers,
		isNeeded: func() bool { return c.health.isWatching || c.health.judge.HasReports() },
	}
}

// judgeBrokers updates the verdicts, and returns the steps that carry them out. It runs again and
// again while a verdict lasts, so it also moves the partitions that were created or have got another
// healthy replica in the meantime.
func (c *Controller) judgeBrokers() operation.Steps {
	judge, now := c.health.judge, c.env.Monotonic()
	judge.Expire(now)
	c.resignIfCutOff(now)

	var brokers []demotion.Broker
	handOvers, responsive := map[protocol.PartitionID][]int32{}, map[int32]bool{}
	released := map[protocol.Leadership]int32{}
	for _, session := range c.state.cluster.Sessions() {
		id := session.Broker
		if !c.state.cluster.IsActive(id) {
			continue
		}
		b := demotion.Broker{ID: id, Epoch: c.state.cluster.Broker(id).Epoch}
		b.Health, b.ReportedAt = judge.Health(id, b.Epoch)
		if session.SinceHeartbeat >= 0 {
			b.LastHeartbeat, responsive[id] = now-session.SinceHeartbeat, session.SinceHeartbeat < session.Timeout/2
		}
		for _, partition := range b.Health.HandOvers {
			handOvers[partition] = append(handOvers[partition], id)
		}
		if b.Health.Released.ControllerEpoch == c.activeEpoch { // the broker withdraws the releases to an earlier one
			for _, leadership := range b.Health.Released.Leaderships {
				released[leadership] = id
			}
		}
		brokers = append(brokers, b)
	}
	verdicts := judge.Update(brokers, c.state.replication.CountFollowers, now)
	c.showVerdicts(verdicts.Demoted)
	c.state.replication.SetHealth(replication.Health{
		Verdicts: verdicts, HandOvers: handOvers, Released: released, IsResponsive: func(id int32) bool { return responsive[id] },
	})
	c.health.looksSick = maps.Clone(verdicts.Suspect)
	for id := range verdicts.Demoted {
		c.health.looksSick[id] = true
	}
	c.health.isWatching = len(c.health.looksSick)+len(verdicts.OnProbation)+len(handOvers) > 0
	if len(verdicts.Demoted)+len(handOvers)+len(released) == 0 {
		c.showKept(nil)
		return nil
	}

	var changes replication.Summary
	kept := replication.KeptLeaderships{}
	return operation.Steps{
		c.state.replication.MoveWorkFromSick(&changes, kept),
		operation.Do(func() {
			c.showKept(kept)
			if len(changes.Partitions) > 0 {
				c.logger.Info("Moved partitions to healthy replicas",
					changes.Attrs("demoted", slices.Sorted(maps.Keys(verdicts.Demoted)), "handOvers", len(handOvers))...)
			}
		}),
	}
}

// showVerdicts publishes the verdicts, and logs the ones that have begun or ended.
func (c *Controller) showVerdicts(demoted map[int32]demotion.Verdict) {
	subject := func(id int32) condition.Subject { return condition.Subject{Node: strconv.Itoa(int(id))} }
	before := c.health.verdicts()
	c.health.demoted.Store(&demoted)
	for _, id := range slices.Sorted(maps.Keys(demoted)) {
		c.cfg.Conditions.Raise(condition.BrokerDemoted, subject(id), demoted[id].Reason)
		if _, wasDemoted := before[id]; !wasDemoted {
			c.logger.Warn("Demoted a sick broker; check its disks and its network", "broker", id, "reason", demoted[id].Reason)
			c.cfg.Conditions.Refuse(condition.Refusal{Case: condition.Case{Reason: condition.Demotion, Address: subject(id).Node}, Detail: demoted[id].Reason})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(before)) {
		if _, isDemoted := demoted[id]; !isDemoted {
			c.cfg.Conditions.Clear(condition.BrokerDemoted, subject(id))
			c.logger.Info("Ended the demotion of a broker", "broker", id)
		}
	}
}

// resignIfCutOff resigns if most brokers say that this controller does not respond to them. Their
// reports have come through a standby, which they can reach.
func (c *Controller) resignIfCutOff(now time.Duration) {
	var cutOff []int32
	brokers := 0
	for id, b := range c.state.cluster.Brokers() {
		health, _ := c.health.judge.Health(id, b.Epoch)
		if slices.Contains(health.SilentControllers, c.cfg.NodeID) {
			cutOff = append(cutOff, id)
		} else if b.Fenced {
			continue
		}
		brokers++
	}
	if c.quorum.Voters().Len() < 2 || !c.health.judge.ShouldResign(len(cutOff), brokers, now) {
		return
	}
	c.logger.Warn("Resigning because most brokers cannot reach this controller; check its network", "brokers", cutOff)
	activation := c.activations
	c.post("resignWhenCutOff", func() { // in an event of its own, because this one is a write
		if c.activeEpoch >= 0 && c.activations == activation {
			c.resign(fmt.Sprintf("brokers %v cannot reach this controller", cutOff))
		}
	})
}
