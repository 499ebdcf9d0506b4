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

	cluster *cluster // started on first use
}

// step is one kind of measurement.
type step struct {
	name string
	run  func(*system, context.Context, *cluster) error
}

// job is one run of a step.
type job struct {
	step
	roundTrip time.Duration
}

// jobs lists the selected measurements.
func (o *options) jobs() (list []job) {
	add := func(roundTrips []time.Duration, steps ...step) {
		steps = slices.DeleteFunc(steps, func(s step) bool { return !slices.Contains(o.steps, s.name) })
		for _, roundTrip := range roundTrips {
			for _, s := range slices.Repeat(steps, o.rounds) {
				list = append(list, job{s, roundTrip})
			}
		}
	}
	add(o.roundTrips,
		step{"latency", (*system).latency}, step{"throughput", (*system).throughput},
		step{"catch-up", (*system).catchUp}, step{"clients", (*system).remoteClients})
	add([]time.Duration{smallRoundTrip}, step{"small", (*system).smallWrites})
	return list
}

func (s *system) isKafka() bool { return s.kind.Name == "Kafka" || s.kind.Name == tuned }

// measure runs the jobs, in turns with the other systems. A step that fails does not end the run.
func (s *system) measure(ctx context.Context) (failures error) {
	for _, j := range s.jobs() {
		s.out.Turn()
		if ctx.Err() != nil {
			return errors.Join(failures, ctx.Err())
		}
		if s.kind.Name == pinned && j.name != "clients" {
			continue
		}
		c, err := s.started(ctx)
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

func (s *system) started(ctx context.Context) (*cluster, error) {
	if s.cluster != nil {
		return s.cluster, nil
	}
	s.cluster = &cluster{}
	if err := s.cluster.start(ctx, s); err != nil {
		return nil, fmt.Errorf("start the cluster: %w", err)
	}
	return s.cluster, s.warm(ctx, s.cluster)
}

func (s *system) stop() {
	if s.cluster != nil {
		s.cluster.stop()
	}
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
