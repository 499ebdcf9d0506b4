package console

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// maxEvidence bounds the conditions that one problem spells out.
const maxEvidence = 3

// conditionProblems returns one problem for each node and kind of condition.
func (r *request) conditionProblems() (all []problem) {
	for _, id := range slices.Sorted(maps.Keys(r.cluster.nodes)) {
		status := r.cluster.status(id)
		if status == nil {
			continue
		}
		byKind := map[condition.Kind][]condition.Condition{}
		for _, c := range status.Conditions.Conditions {
			byKind[c.Kind] = append(byKind[c.Kind], c)
		}
		for _, kind := range slices.Sorted(maps.Keys(byKind)) {
			all = append(all, r.conditionProblem(id, kind, byKind[kind], status.Conditions.Omitted[kind]))
		}
	}
	return all
}

func (r *request) conditionProblem(node int32, kind condition.Kind, conditions []condition.Condition, omitted int) problem {
	var evidence []string
	for _, c := range conditions {
		if len(evidence) < maxEvidence && (c.Topic == "" || r.mayTopic(acl.Describe, c.Topic)) {
			evidence = append(evidence, c.Evidence())
		}
	}
	if more := len(conditions) + omitted - len(evidence); more > 0 {
		evidence = append(evidence, fmt.Sprintf("%d not shown", more))
	}
	d := condition.Describe(kind)
	p := problem{
		Tone: "warn", Title: fmt.Sprintf("Node %d: %s", node, d.Summary),
		Reason: strings.Join(evidence, "; ") + ".", Remedy: sentence(d.Remedy),
	}
	if d.Routine {
		p.Tone = "plain"
	}
	if r.img.Cluster.Broker(node) != nil {
		p.URL = fmt.Sprintf("/brokers/%d", node)
	}
	return p
}
