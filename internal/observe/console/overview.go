package console

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

type overviewPage struct {
	verdict
	// Notes counts the further findings, which only the page of problems shows.
	Notes               int
	Leader, Epoch       int32
	Brokers, Up, Topics int
	Partitions          diagnosis.Counts
	Charts              []chart
	Events              []event
}

// chart is a rate over the time that the console has been watched.
type chart struct {
	Name, Text string
	PerSecond  int64
	Line, Area string `json:"-"` // SVG points in 120 by 40
}

// home sends a user who may not describe the cluster to the topics.
func (r *request) home() page {
	if !r.access.MayCluster(acl.Describe) {
		return page{redirect: "/topics"}
	}
	return r.overview()
}

func (r *request) overview() page {
	s := r.cluster
	all := r.verdict(true /* withHistory */)
	o := overviewPage{
		verdict: all, Leader: s.Leader, Epoch: s.Epoch, Events: r.events(),
		Brokers: len(slices.Collect(r.img.Cluster.Brokers())), Up: len(slices.DeleteFunc(r.unfencedBrokers(), s.silent)),
		Topics: r.img.Topics.Len(), Partitions: r.census().Counts,
		Charts: []chart{
			newChart("Records per second", s.traffic, number, func(t trafficSample) int64 { return t.Records }),
			newChart("Produce", s.traffic, byteRate, func(t trafficSample) int64 { return t.Produce }),
			newChart("Fetch", s.traffic, byteRate, func(t trafficSample) int64 { return t.Fetch }),
			newChart("Replication", s.traffic, byteRate, func(t trafficSample) int64 { return t.Replication }),
		},
	}
	o.Problems = serious(all.Problems)
	o.Notes = len(all.Problems) - len(o.Problems)
	return page{Title: "Overview", template: "overview", data: o, Command: r.command("health")}
}

func newChart(name string, samples []trafficSample, format func(int64) string, value func(trafficSample) int64) chart {
	c, peak := chart{Name: name, PerSecond: -1}, int64(1)
	for _, s := range samples {
		c.PerSecond, peak = value(s), max(peak, value(s))
	}
	if c.Text = format(c.PerSecond); len(samples) < 2 {
		return c
	}
	var line strings.Builder
	for i, s := range samples {
		fmt.Fprintf(&line, "%.1f,%.1f ", 120*float64(i)/float64(len(samples)-1), 39-34*float64(value(s))/float64(peak))
	}
	c.Line, c.Area = line.String(), line.String()+"120,40 0,40"
	return c
}
