package diagnosis

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
)

// Severity orders findings, worst first.
type Severity int

// The first two severities make a cluster unhealthy.
const (
	Outage   Severity = iota // some clients cannot read or write, or the metadata cannot change
	Degraded                 // something has failed, and the cluster still serves
	Unknown                  // the observer cannot see the cluster
	Risk                     // nothing has failed yet
	Note                     // part of normal operation
)

func (s Severity) String() string {
	return [...]string{"outage", "degraded", "unknown", "risk", "note"}[s]
}

// Kind names a cause. Programs read it, so it never changes. A node's condition keeps its own kind.
type Kind string

const (
	unreachable        Kind = "unreachable"
	wrongNode          Kind = "wrong_node"
	separateClusters   Kind = "separate_clusters"
	separateQuorums    Kind = "separate_quorums"
	noVoters           Kind = "no_voters"
	fewerVoters        Kind = "fewer_voters"
	noController       Kind = "no_active_controller"
	voterBehind        Kind = "voter_behind"
	nodesDenied        Kind = "nodes_denied"
	nodeLoginFails     Kind = "node_login_fails"
	brokerDown         Kind = "broker_down"
	directoryOffline   Kind = "directory_offline"
	noLeader           Kind = "no_leader"
	replicaBehind      Kind = "replica_behind"
	uncleanElection    Kind = "unclean_election"
	reassignmentStuck  Kind = "reassignment_stuck"
	reassignmentRuns   Kind = "reassignment_runs"
	leaderNotPreferred Kind = "leader_not_preferred"
	singleReplica      Kind = "single_replica"
	singleCoordinator  Kind = "internal_single_replica"
	cutOffBroker            = Kind(condition.ControllerUnreachable)
)

// Finding is one cause with all that it affects. Its texts have no final period.
type Finding struct {
	Severity Severity
	Kind     Kind
	Node     *int32 // nil unless it is about one node
	Title    string
	Evidence []string
	Affected Affected
	Remedies []string
	// Next is the arguments of an ottla command that only reads and tells more, or nil.
	Next []string
}

// IsAboutQuorum reports whether a finding bears on the controllers.
func (f Finding) IsAboutQuorum() bool {
	return slices.Contains([]Kind{separateClusters, separateQuorums, noVoters, fewerVoters, noController, voterBehind, nodesDenied, nodeLoginFails}, f.Kind)
}

// IsBeyondMetadata reports whether a finding is a failure that bears on some brokers, and that the metadata does not show.
func (f Finding) IsBeyondMetadata(brokers []int32) bool {
	if f.Kind == unreachable || f.Kind == wrongNode {
		return f.Node != nil && slices.Contains(brokers, *f.Node)
	}
	return f.IsAboutQuorum() && f.Kind != voterBehind && f.Severity <= Degraded
}

// IsCondition reports whether a node has raised the finding itself.
func (f Finding) IsCondition() bool {
	return slices.ContainsFunc(condition.Kinds, func(d condition.Description) bool { return Kind(d.Kind) == f.Kind })
}

// explanations lists which causes explain which symptoms, the deepest cause first.
var explanations = []struct {
	cause      Kind
	symptoms   []Kind
	isSameNode bool
}{
	{cause: separateClusters, symptoms: []Kind{separateQuorums, fewerVoters, noController, voterBehind}},
	{cause: separateClusters, symptoms: []Kind{brokerDown}, isSameNode: true},
	{cause: separateQuorums, symptoms: []Kind{fewerVoters}},
	{cause: noVoters, symptoms: []Kind{noController}},
	{cause: brokerDown, symptoms: []Kind{voterBehind, cutOffBroker}, isSameNode: true},
	{cause: unreachable, symptoms: []Kind{voterBehind, replicaBehind}, isSameNode: true},
	{cause: noController, symptoms: []Kind{cutOffBroker}},
	{cause: nodesDenied, symptoms: []Kind{noController, voterBehind, cutOffBroker, replicaBehind}},
	{cause: nodeLoginFails, symptoms: []Kind{noController, voterBehind, cutOffBroker, replicaBehind}},
	{cause: wrongNode, symptoms: []Kind{Kind(condition.SharedAddress)}},
	{cause: Kind(condition.SharedAddress), symptoms: []Kind{replicaBehind}},
	{cause: Kind(condition.DiskFull), symptoms: []Kind{voterBehind, replicaBehind}, isSameNode: true},
	{cause: Kind(condition.DiskStalled), symptoms: []Kind{voterBehind, replicaBehind, Kind(condition.BrokerDemoted)}, isSameNode: true},
}

// Findings applies all rules.
func (o *Observation) Findings() []Finding {
	all := slices.Concat(o.formatFindings(), o.setbackFindings(), o.quorumFindings(), o.reachFindings(),
		o.partitionFindings(), o.conditionFindings(), o.clientFindings())
	all = groupSymptoms(all)
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(a.Severity, b.Severity) })
	return all
}

// groupSymptoms moves each finding that another one explains into that one.
func groupSymptoms(all []Finding) []Finding {
	for _, rule := range explanations {
		for i := 0; i < len(all); i++ {
			symptom := all[i]
			cause := slices.IndexFunc(all, func(f Finding) bool { return f.Kind == rule.cause && (!rule.isSameNode || isSameNode(f, symptom)) })
			if cause >= 0 && slices.Contains(rule.symptoms, symptom.Kind) {
				all[cause].absorb(symptom)
				all = slices.Delete(all, i, i+1)
				i--
			}
		}
	}
	return all
}

func isSameNode(a, b Finding) bool { return a.Node != nil && b.Node != nil && *a.Node == *b.Node }

func (f *Finding) absorb(symptom Finding) {
	f.Severity = min(f.Severity, symptom.Severity)
	line := strings.ToLower(symptom.Title[:1]) + symptom.Title[1:]
	if symptom.Affected.Partitions > 0 {
		line += ": " + symptom.Affected.Summary()
	}
	f.Evidence = append(f.Evidence, line)
	if symptom.Kind == brokerDown {
		f.Affected = symptom.Affected
		f.Next = symptom.Next
	}
	if symptom.Kind == brokerDown && symptom.Affected.Offline > 0 {
		f.Evidence = append(f.Evidence, "this broker's own volume may have the only copy of the offline partitions")
	}
	if symptom.Kind == noController || symptom.Kind == voterBehind {
		f.Evidence = append(f.Evidence, symptom.Evidence...)
	}
}
