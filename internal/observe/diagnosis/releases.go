package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/observe/explain"
)

const differentReleases Kind = "different_releases"

// Release is what is known about the program that a node runs.
type Release struct {
	// Name is the release that the node reports, such as "v0.14.0". It is "" if that is unknown.
	Name string
	// HasResponded is set if the node would have reported its release, had it been able to.
	HasResponded bool
}

func (r Release) String() string {
	switch {
	case r.Name != "":
		return r.Name
	case r.HasResponded:
		return "unknown (Apache Kafka, or an Ottla that does not report it)"
	}
	return "unknown (no report)"
}

// Releases has the release of each node, by node id.
type Releases map[int32]Release

// Releases lists the brokers, the voters, and the other nodes that have sent a report.
func (o *Observation) Releases() Releases {
	all := Releases{}
	if o.Quorum != nil {
		for _, v := range o.Quorum.Voters {
			all[v.ID] = Release{}
		}
	}
	for _, n := range o.Nodes {
		all[n.ID] = Release{HasResponded: n.IsForeign() || all[n.ID].HasResponded}
	}
	for id, report := range o.Reports() {
		release := Release{HasResponded: true}
		if report.Identity != nil {
			release.Name = report.Identity.Release
		}
		all[id] = release
	}
	delete(all, NoNode)
	return all
}

// Phrases returns a phrase such as "v0.14.0 on nodes 1,2" for each release, in the order of the node ids.
func (all Releases) Phrases() (phrases []string) {
	var order []Release
	nodes := map[Release][]int32{}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if nodes[all[id]] == nil {
			order = append(order, all[id])
		}
		nodes[all[id]] = append(nodes[all[id]], id)
	}
	for _, release := range order {
		noun := "nodes"
		if len(nodes[release]) == 1 {
			noun = "node"
		}
		phrases = append(phrases, fmt.Sprintf("%s on %s %s", release, noun, explain.IDs(nodes[release])))
	}
	return phrases
}

func (all Releases) String() string { return strings.Join(all.Phrases(), "; ") }

// releaseFindings compares the nodes that have responded. One that reports no release cannot run the same as one that does.
func (o *Observation) releaseFindings() []Finding {
	all := o.Releases()
	maps.DeleteFunc(all, func(_ int32, r Release) bool { return !r.HasResponded })
	phrases := all.Phrases()
	if len(phrases) < 2 {
		return nil
	}
	return []Finding{{
		Severity: Note, Kind: differentReleases, Title: "The nodes run different releases", Evidence: phrases,
		Remedies: []string{"finish the upgrade or the rollback, one node at a time; until then, use no feature that only the newer release has"},
	}}
}
