package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

// run is one dimension at one size. Its methods end the run at the first error, so that a dimension reads as a script.
type run struct {
	*bench
	ctx       context.Context
	dimension dimension
	n         int // the size
	dir       string
	cluster   *beside.Cluster
	client    *kgo.Client
	admin     *kadm.Client
	toolFlags []string // that every tool of the cluster needs

	tools    cost // of the tools that have run
	results  []result
	current  string // the row, for errors
	cleanups []func()
}

// result is a row at one size.
type result struct {
	rule
	cost cost
}

// abort is the panic that ends a run.
type abort struct{ error }

func must(err error) {
	if err != nil {
		panic(abort{err})
	}
}

func get[T any](value T, err error) T {
	must(err)
	return value
}

// runAt runs a dimension on a new cluster. With an error, it returns the rows that came before.
func (b *bench) runAt(kind *beside.Kind, d dimension, size int) (results []result, err error) {
	ctx, cancel := context.WithTimeout(b.interrupted, *patience)
	defer cancel()
	r := &run{bench: b, ctx: ctx, dimension: d, n: size, dir: filepath.Join(b.dir, "run"), current: "setup"}
	r.cluster = r.newCluster(kind)
	defer func() {
		problem := recover()
		results = r.results
		if a, isAbort := problem.(abort); isAbort {
			err = fmt.Errorf("%s, at size %d: %w; %s\n%s", r.current, size, a.error, r.cluster.State(), r.lastWarnings())
		}
		for _, cleanup := range r.cleanups {
			cleanup()
		}
		err = errors.Join(err, os.RemoveAll(r.dir))
		if problem != nil && err == nil {
			panic(problem)
		}
	}()
	must(os.MkdirAll(r.dir, 0o755))
	d.rows(r)
	return nil, nil
}

// lastWarnings returns the end of what the first node has logged above INFO.
func (r *run) lastWarnings() string {
	text, _ := os.ReadFile(r.logOf(1))
	var lines []string
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, "INFO") && !strings.Contains(line, "DEBUG") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines[max(len(lines)-5, 0):], "")
}

// build is an operation whose result later rows need, so it runs even if -run leaves it out.
func (r *run) build(name string, work func()) {
	if r.rows.MatchString(name) {
		r.operation(name, work)
		return
	}
	r.current = name
	work()
}

// operation is a row that concerns the whole state.
func (r *run) operation(name string, work func()) {
	r.record(rule{name: name, limit: operationLimit, count: 1}, 1, work)
}

// query is an operation that changes nothing, so the cheapest of three counts.
func (r *run) query(name string, work func()) {
	r.record(rule{name: name, limit: operationLimit, count: 1}, 3, work)
}

const rounds, changesPerRound = 5, 40

// change is a row for one small change. Each call of work gets the next number.
func (r *run) change(name string, work func(i int)) {
	r.repeat(rule{name: name, limit: changeLimit, count: changesPerRound}, work)
}

// exception is a small change whose cost must grow with the state, because of Kafka's formats.
// A round has count of them.
func (r *run) exception(name, why string, count int, work func(i int)) {
	r.repeat(rule{name: name, limit: operationLimit, count: count, kind: exception, why: why}, work)
}

// pastOpenFiles is an operation that is known to cost more than its share where a node has more files than it keeps open.
func (r *run) pastOpenFiles(kind, name, why string, work func()) {
	r.record(rule{name: name, limit: openFilesLimit, count: 1, kind: kind, why: why}, 1, work)
}

func (r *run) repeat(rule rule, work func(i int)) {
	next := 0
	r.record(rule, rounds, func() {
		for range rule.count {
			work(next)
			next++
		}
	})
}

// record measures work some times, and keeps the lowest cost.
func (r *run) record(rule rule, times int, work func()) {
	if !r.rows.MatchString(rule.name) {
		return
	}
	r.current = rule.name
	r.awaitQuiet()
	defer r.profile()()
	least := r.costOf(work)
	for range times - 1 {
		least = lowest(least, r.costOf(work))
	}
	r.results = append(r.results, result{rule, least})
}

// profile starts a CPU profile if -profile asks for one, and returns the function that waits for it.
func (r *run) profile() (await func()) {
	node := r.cluster.Brokers[0]
	if *profileDir == "" || r.n == r.dimension.size || !node.Running() {
		return func() {}
	}
	done := make(chan error, 1)
	path := filepath.Join(*profileDir, r.dimension.name+"-"+strings.NewReplacer(" ", "-", "/", "").Replace(r.current)+".pprof")
	go func() {
		profile, err := beside.Get(node.HTTP, "/debug/pprof/profile?seconds=3")
		done <- errors.Join(err, os.WriteFile(path, profile, 0o644))
	}()
	return func() { must(<-done) }
}

// await polls for a condition. The polls should cost the nodes little, since a larger size takes more of them.
func (r *run) await(what string, holds func() bool) {
	must(beside.Until(r.ctx, what, 20*time.Millisecond, holds))
}

// retry repeats what fails while a leader or a coordinator is not ready yet.
func (r *run) retry(try func() error) { must(beside.Retry(r.ctx, 20*time.Millisecond, try)) }
