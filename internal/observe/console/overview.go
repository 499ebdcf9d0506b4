package console

import "github.com/ottla-io/ottla/internal/metadata/acl"

type overviewPage struct {
	verdict
	// Notes counts the further findings, which only the page of problems shows.
	Notes         int
	Leader, Epoch int32
	Brokers, Up   int
	LastHour      *lastHour
	Events        []event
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
	all := r.verdict()
	o := overviewPage{
		verdict: all, Leader: s.Leader, Epoch: s.Epoch, Events: r.events(),
		LastHour: r.clusterHour(),
	}
	if counts := r.judge(true /* withHistory */).Brokers; counts != nil {
		o.Brokers = counts.Total
		o.Up = counts.Serving
	}
	o.Problems = serious(all.Problems)
	o.Notes = len(all.Problems) - len(o.Problems)
	return page{Title: "Overview", template: "overview", data: o, Command: r.command("health")}
}
