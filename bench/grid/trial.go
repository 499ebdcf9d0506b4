package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// setUpWithin bounds each step that is no operation. Five JVMs need minutes to start on a small machine.
const setUpWithin = 5 * time.Minute

// runTrial runs some operations on a new cluster. It fails if it cannot get as far as the first, or
// if one of them fails on an idle cluster.
func (g *grid) runTrial(t trouble, b *build, ops []operation) (cells []cell, err error) {
	g.trials++
	c := newCluster(b, g.programs, fmt.Sprintf("%s-%d-%s", t.name, g.trials, b.name))
	defer c.close()
	started := time.Now()
	attempts, err := c.setUp(t, ops)
	if err != nil {
		return nil, fmt.Errorf("%w (%s)", err, c.State())
	}
	onset := time.Now()
	if err := c.begin(t); err != nil {
		return nil, fmt.Errorf("begin the trouble: %w (%s)", err, c.State())
	}
	began := time.Now()
	cells = []cell{{Name: "onset", Attempts: 1, Mean: began.Sub(onset), Slowest: began.Sub(onset)}}
	time.Sleep(t.settles)
	endTrouble := sync.OnceFunc(func() {
		time.Sleep(t.lasts - time.Since(began))
		c.untilTroubleEnds.end()
	})
	for i, o := range ops {
		if o.phase >= afterwards {
			endTrouble()
		}
		cell := c.measure(o, attempts[i])
		if cell.failed() && t.begin == nil && t.arrange == nil { // a failure on both builds would raise no flag
			return nil, fmt.Errorf("%s fails without any trouble: %s", o.name, cell.Failure)
		}
		cells = append(cells, cell)
	}
	fmt.Fprintf(os.Stderr, "   trial %d on %s: %.0f s to set up, %.0f s to measure\n", g.trials, b.name, began.Sub(started).Seconds(), time.Since(began).Seconds())
	return cells, nil
}

// setUp starts the cluster, prepares the operations, and warms them up.
func (c *cluster) setUp(t trouble, ops []operation) (attempts []attempt, _ error) {
	ctx, cancel := context.WithTimeout(c.untilTrialEnds.ctx, setUpWithin)
	defer cancel()
	if err := c.launch(ctx, t); err != nil {
		return nil, fmt.Errorf("start the cluster: %w", err)
	}
	for _, o := range ops {
		a, err := o.prepare(ctx, c)
		if err != nil {
			return nil, fmt.Errorf("prepare %s: %w", o.name, err)
		}
		attempts = append(attempts, a)
	}
	return attempts, c.warmUp(t, ops, attempts)
}

func (c *cluster) begin(t trouble) error {
	c.logsFrom = c.logSizes()
	if t.begin == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.untilTrialEnds.ctx, setUpWithin)
	defer cancel()
	return t.begin(ctx, c)
}

// warmUp runs each operation once, so that its clients have connected and joined. For Kafka's compiler, it
// then gives each an equal share of -warm-up. An operation that fails without the trouble is an error, because
// a failure on both builds would raise no flag. If the cluster's arrangement is the whole trouble, it fails its cell.
func (c *cluster) warmUp(t trouble, ops []operation, attempts []attempt) error {
	shares := []time.Duration{0}
	if c.build.isKafka() {
		share := *warmUp / time.Duration(2*max(len(ops), 1))
		shares = append(shares, share, share)
	}
	for _, share := range shares {
		if share > 0 {
			fmt.Fprintln(os.Stderr, "   Kafka has run all operations, and goes on to warm up")
		}
		for i, o := range ops {
			for began := time.Now(); o.phase == during; {
				_, err := c.timeAttempt(attempts[i])
				if err != nil && (t.arrange == nil || t.begin != nil) {
					return fmt.Errorf("warm up %s: %s", o.name, brief(err))
				}
				if err != nil {
					attempts[i] = func(context.Context) error { return err }
					break
				}
				if time.Since(began) >= share {
					break
				}
			}
		}
	}
	return nil
}

func brief(err error) string {
	return fmt.Sprintf("%.300s", strings.Join(strings.Fields(err.Error()), " "))
}

// measure fills one cell.
func (c *cluster) measure(o operation, a attempt) cell {
	const enough, windowsForEnough = 3, 4
	c.cell = cell{Name: o.name}
	if *profile {
		var profiling sync.WaitGroup
		profiling.Go(func() { c.saveProfile(o.name) })
		defer profiling.Wait()
	}
	var total time.Duration
	servedBefore := c.served.Load()
	for isDone := false; !isDone; {
		took, err := c.timeAttempt(a)
		if o.phase != remains {
			total += took
			c.cell.Attempts++
			c.cell.Mean = total / time.Duration(c.cell.Attempts)
			c.cell.Slowest = max(c.cell.Slowest, took)
		}
		if err != nil {
			c.cell.Failure = brief(err)
			c.cell.TimedOut = took >= *patience
		}
		hasEnough := total >= *window && (c.cell.Attempts >= enough || total >= windowsForEnough**window)
		isDone = err != nil || hasEnough || o.phase >= afterwards
	}
	c.cell.Served = c.served.Load() - servedBefore
	c.cell.Findings = slices.Compact(slices.Sorted(slices.Values(c.cell.Findings)))
	c.cell.Warnings = slices.Compact(slices.Sorted(slices.Values(c.cell.Warnings)))
	return c.cell
}

func (c *cluster) timeAttempt(a attempt) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(c.untilTrialEnds.ctx, *patience)
	defer cancel()
	began := time.Now()
	err := a(ctx)
	took := time.Since(began)
	if err != nil && took >= *patience {
		err = fmt.Errorf("no result within %s: %w", *patience, err)
	}
	return took, err
}

func (c *cluster) saveProfile(name string) {
	if c.build.isKafka() {
		return
	}
	client := http.Client{Transport: &http.Transport{DialContext: c.dial, DisableKeepAlives: true}}
	resp, err := client.Get(fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", c.addr(leader, httpPort), max(window.Seconds(), 1)))
	if err == nil {
		defer resp.Body.Close()
		data, errRead := io.ReadAll(resp.Body)
		err = errors.Join(errRead, os.WriteFile(filepath.Join(c.logDir, name+".pprof"), data, 0o644))
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "   no profile of %s: %v\n", name, err)
	}
}

// lifetime ends goroutines, and undoes steps in reverse order.
type lifetime struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	undos   []func()
}

func newLifetime() *lifetime {
	ctx, cancel := context.WithCancel(context.Background())
	return &lifetime{ctx: ctx, cancel: cancel}
}

func (l *lifetime) atEnd(undo func()) { l.undos = append(l.undos, undo) }

// repeat calls f in the background, with pauses. Its errors are part of the trouble.
func (l *lifetime) repeat(pause time.Duration, f attempt) {
	l.running.Go(func() {
		for ; l.ctx.Err() == nil; time.Sleep(pause) {
			_ = f(l.ctx)
		}
	})
}

// end may be called again.
func (l *lifetime) end() {
	l.cancel()
	l.running.Wait()
	for _, undo := range slices.Backward(l.undos) {
		undo()
	}
	l.undos = nil
}
