package console

import (
	"slices"

	"github.com/ottla-io/ottla/internal/metadata/acl"
)

type overviewPage struct {
	verdict
	// Groups are the first of the findings that are not serious, but describe a group in full.
	Groups []problem `json:"-"`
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
	o.Groups = troubledGroups(all.Problems)
	o.Notes = len(all.Problems) - len(o.Problems) - len(o.Groups)
	return page{Title: "Overview", template: "overview", data: o, Command: r.command("health")}
}

// troubledGroups selects a few of the groups that the headline counts, so that the overview names them.
func troubledGroups(all []problem) []problem {
	const maxNamed = 3
	groups := slices.DeleteFunc(paragraphs(all), func(p problem) bool { return !p.isAboutGroup || p.Tone != "plain" })
	return groups[:min(len(groups), maxNamed)]
}
