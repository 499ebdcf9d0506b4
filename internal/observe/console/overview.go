package console

import (
	"slices"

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
	LastHour            *lastHour
	Events              []event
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
		LastHour: r.clusterHour(),
	}
	o.Problems = serious(all.Problems)
	o.Notes = len(all.Problems) - len(o.Problems)
	return page{Title: "Overview", template: "overview", data: o, Command: r.command("health")}
}
