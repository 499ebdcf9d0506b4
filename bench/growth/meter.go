package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// costOf returns what the nodes and the tools take for some work, and for what follows from it. The work may start a node,
// but must not stop one.
func (r *run) costOf(work func()) cost {
	// Asking a node for its allocations takes some, so that is done outside of the other readings.
	allocated := r.allocated()
	before := r.used()
	work()
	r.awaitQuiet()
	spent := r.used().plus(-1, before)
	return spent.plus(1, r.allocated()).plus(-1, allocated)
}

func (r *run) running() []*beside.Node {
	return slices.DeleteFunc(slices.Clone(r.cluster.Nodes()), func(n *beside.Node) bool { return !n.Running() })
}

// used returns the CPU time and the writes of the running nodes and of all tools so far.
func (r *run) used() cost {
	sum := r.tools
	sum[cpuSeconds] += r.nodesCPU().Seconds()
	for _, n := range r.running() {
		sum[writtenBytes] += numberAfter("wchar:", get(os.ReadFile(fmt.Sprintf("/proc/%d/io", n.Pid()))))
	}
	return sum
}

func (r *run) nodesCPU() (sum time.Duration) {
	for _, n := range r.running() {
		sum += get(n.PreciseCPU())
	}
	return sum
}

func (r *run) allocated() (sum cost) {
	for _, n := range r.running() {
		stats := get(beside.Get(n.HTTP, "/debug/pprof/heap?debug=1"))
		sum[allocations] += numberAfter("# Mallocs =", stats)
		sum[allocatedBytes] += numberAfter("# TotalAlloc =", stats)
	}
	return sum
}

func numberAfter(label string, text []byte) float64 {
	_, rest, _ := strings.Cut(string(text), label)
	return get(strconv.ParseFloat(strings.Fields(rest + " ?")[0], 64))
}

// load returns the cores that the nodes use during an interval.
func (r *run) load(interval time.Duration) float64 {
	before := r.nodesCPU()
	time.Sleep(interval)
	return float64(r.nodesCPU()-before) / float64(interval)
}

// awaitQuiet waits until the nodes use less than a fifth of a core.
func (r *run) awaitQuiet() {
	for r.load(25*time.Millisecond) > 0.2 {
		must(r.ctx.Err())
	}
}

// idle is the work of a row that shows what the nodes do by themselves.
func idle() { time.Sleep(time.Second) }

// tool runs one of Ottla's tools against the cluster, and returns its output.
func (r *run) tool(args ...string) string {
	return r.offlineTool(slices.Concat(args, []string{"--bootstrap-server", r.cluster.Brokers[0].Addr}, r.toolFlags)...)
}

// offlineTool runs a command of Ottla's binary. It runs below a shell, whose counters include the command's once that has
// exited.
func (r *run) offlineTool(args ...string) string {
	counters := filepath.Join(r.dir, "tool.io")
	line := append([]string{"-c", `"$@" && cat /proc/$$/io >"$0"`, counters}, r.ottla.Tool(args...).Args...)
	cmd := exec.CommandContext(r.ctx, "sh", line...)
	cmd.WaitDelay = time.Second
	output, err := cmd.CombinedOutput()
	if err != nil {
		must(fmt.Errorf("ottla %s: %w\n%s", strings.Join(args, " "), err, output[max(len(output)-1000, 0):]))
	}
	r.tools[cpuSeconds] += (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	r.tools[writtenBytes] += numberAfter("wchar:", get(os.ReadFile(counters)))
	return string(output)
}

// toolRow is a query by a tool, named after its command line.
func (r *run) toolRow(line string) { r.query(line, func() { r.tool(strings.Fields(line)...) }) }

// pageRows are queries for pages of the console. A node keeps some results for a moment, so only the first request counts.
func (r *run) pageRows(paths ...string) {
	for _, path := range paths {
		r.operation("the console's "+path, func() { get(beside.Get(r.cluster.Brokers[0].Console, path)) })
	}
}

// monitoringRows are what watches a cluster, and what it does by itself.
func (r *run) monitoringRows() {
	r.toolRow("health")
	r.query("a scrape", func() { get(beside.Get(r.cluster.Brokers[0].HTTP, "/metrics")) })
	r.operation("an idle second", idle)
}
