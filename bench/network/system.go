package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// system is one column of the output.
type system struct {
	*options
	kind *beside.Kind
	dir  string
	out  *beside.Figures

	clusters map[layout]*cluster // started on first use
}

// step is one kind of measurement.
type step struct {
	name   string
	layout layout
	run    func(*system, context.Context, *cluster) error
}

// job is one run of a step.
type job struct {
	step
	roundTrip time.Duration
}

// The least numbers of rounds on loopback, where the differences are close to the noise.
const loopbackRounds, loopbackBulkRounds = 15, 5

// jobs lists the selected measurements. The steps that leave many partitions or a sick node behind
// come last.
func (o *options) jobs() (list []job) {
	add := func(roundTrips []time.Duration, rounds int, steps ...step) {
		steps = slices.DeleteFunc(steps, func(s step) bool { return !slices.Contains(o.steps, s.name) })
		for _, roundTrip := range roundTrips {
			for _, s := range slices.Repeat(steps, rounds) {
				list = append(list, job{s, roundTrip})
			}
		}
	}
	add(o.roundTrips, o.rounds,
		step{"tcp", inZones, (*system).plainTCP}, step{"latency", inZones, (*system).latency},
		step{"throughput", inZones, (*system).throughput}, step{"catch-up", inZones, (*system).catchUp},
		step{"clients", inZones, (*system).remoteClients})
	add([]time.Duration{0}, max(o.rounds, loopbackRounds), step{"loopback", onLoopback, (*system).loopback})
	add([]time.Duration{0}, max(o.rounds, loopbackBulkRounds), step{"loopback", onLoopback, (*system).loopbackBulk})
	add([]time.Duration{smallRoundTrip}, o.rounds, step{"small", inZones, (*system).smallWrites})
	add([]time.Duration{stallRoundTrip}, o.rounds, step{"stall", inZones, (*system).stall})
	add(o.roundTrips, o.rounds, step{"journal", withJournal, (*system).journal})
	add([]time.Duration{soakRoundTrip}, 1, step{"soak", inZones, (*system).runSoak})
	return list
}

func (s *system) isKafka() bool { return s.kind.Name == "Kafka" || s.kind.Name == tuned }

// runs reports whether a step applies to this system.
func (s *system) runs(step string) bool {
	switch step {
	case "clients":
		return true
	case "tcp", "soak":
		return s.kind.Name == "Ottla"
	case "loopback":
		return s.kind.Name != pinned && !s.isKafka()
	}
	return s.kind.Name != pinned
}

// measure runs the jobs, in turns with the other systems. A step that fails does not end the run.
func (s *system) measure(ctx context.Context) (failures error) {
	s.clusters = map[layout]*cluster{}
	jobs := s.jobs()
	for i, j := range jobs {
		s.stopUnused(jobs[i:])
		// Kafka needs much CPU time for idle partitions, so each system runs all of journal in one turn.
		if i == 0 || j.name != "journal" || jobs[i-1].name != j.name {
			s.out.Turn()
		}
		if ctx.Err() != nil {
			return errors.Join(failures, ctx.Err())
		}
		if !s.runs(j.name) {
			continue
		}
		c, err := s.cluster(ctx, s.layoutOf(j))
		if err != nil {
			return errors.Join(failures, err)
		}
		if err = c.setRoundTrip(ctx, j.roundTrip); err == nil {
			err = j.run(s, ctx, c)
		}
		if err != nil {
			err = fmt.Errorf("%s at %v: %w", j.name, j.roundTrip, err)
			fmt.Fprintf(os.Stderr, "  %-8s %v\n", s.kind.Name, err)
			failures = errors.Join(failures, err)
		}
	}
	return failures
}

func (s *system) layoutOf(j job) layout {
	if j.layout == withJournal && s.isKafka() {
		return inZones // Kafka has no journal
	}
	return j.layout
}

// stopUnused stops the clusters that none of the remaining jobs needs.
func (s *system) stopUnused(remaining []job) {
	for l, c := range s.clusters {
		if !slices.ContainsFunc(remaining, func(j job) bool { return s.runs(j.name) && s.layoutOf(j) == l }) {
			c.stop()
			delete(s.clusters, l)
		}
	}
}

func (s *system) cluster(ctx context.Context, l layout) (*cluster, error) {
	if c := s.clusters[l]; c != nil {
		return c, nil
	}
	c := &cluster{}
	s.clusters[l] = c
	if err := c.start(ctx, s, l); err != nil {
		return nil, fmt.Errorf("start the cluster: %w", err)
	}
	return c, s.warm(ctx, c)
}

// warm runs each kind of load, for as long as a JVM needs to compile its code.
func (s *system) warm(ctx context.Context, c *cluster) error {
	if !s.isKafka() {
		return nil
	}
	for end := time.Now().Add(s.warmUp); time.Now().Before(end); {
		_, replicatedErr := c.paced(ctx, c.leaderHost(), replicated, 2000, s.warmUp/8)
		_, singleErr := c.paced(ctx, c.clientHost(), unreplicated, 2000, s.warmUp/24)
		_, bulkErr := c.produceBulk(ctx, c.leaderHost(), allBrokers, s.producers, limit{time.Second, 100})
		_, consumeErr := c.consumeBulk(ctx, limit{time.Second, 200})
		if err := errors.Join(replicatedErr, singleErr, bulkErr, consumeErr); err != nil {
			return fmt.Errorf("warm up: %w", err)
		}
	}
	return nil
}

func (s *system) limit() limit { return limit{s.window, s.megabytes} }

// add reports a figure.
func (s *system) add(name, unit string, value float64) {
	s.out.Add(name, unit, value)
}

// at is the name of a figure at a round trip.
func at(roundTrip time.Duration, name string) string {
	return fmt.Sprintf("%g ms: %s", milliseconds(roundTrip), name)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// startDuring starts the command of -during, and returns a function that waits for it.
func (c *cluster) startDuring() (wait func()) {
	cmd := exec.Command("sh", "-c", c.during)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if c.during == "" || c.leaderHost().Do(cmd.Start) != nil {
		return func() {}
	}
	return func() { _ = cmd.Wait() } // it prints its own errors
}
