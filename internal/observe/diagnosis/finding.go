package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
)

// Severity orders findings, worst first.
type Severity int

// The severities. Only Outage and Degraded make a cluster unhealthy.
const (
	Outage   Severity = iota // some clients cannot read or write, or the metadata cannot change
	Degraded                 // something has failed, and the cluster still serves
	Unknown                  // the observer cannot see the cluster
	Failing                  // the cluster works, and a client keeps getting an error that ends its work
	Risk                     // nothing has failed yet
	Note                     // a fact that may be part of normal operation
)

func (s Severity) String() string {
	return [...]string{"outage", "degraded", "unknown", "failing", "risk", "note"}[s]
}

// Kind names a cause. Programs read kinds in the JSON of `ottla health`, so their values never change. A finding that
// comes from a node's condition has the kind of that condition.
type Kind string

const (
	unreachable         Kind = "unreachable"
	wrongNode           Kind = "wrong_node"
	separateClusters    Kind = "separate_clusters"
	separateQuorums     Kind = "separate_quorums"
	noVoters            Kind = "no_voters"
	fewerVoters         Kind = "fewer_voters"
	sharedVoterAddress  Kind = "shared_voter_address"
	noController        Kind = "no_active_controller"
	voterBehind         Kind = "voter_behind"
	nodesDenied         Kind = "nodes_denied"
	nodeLoginFails      Kind = "node_login_fails"
	brokerDown          Kind = "broker_down"
	directoryOffline    Kind = "directory_offline"
	noLeader            Kind = "no_leader"
	replicaBehind       Kind = "replica_behind"
	reassignmentStuck   Kind = "reassignment_stuck"
	reassignmentRuns    Kind = "reassignment_runs"
	leaderNotPreferred  Kind = "leader_not_preferred"
	singleReplica       Kind = "single_replica"
	singleCoordinator   Kind = "internal_single_replica"
	uncleanRestarts     Kind = "unclean_restarts"
	recentDemotions     Kind = "recent_demotions"
	nodeRefused         Kind = "node_refused"
	listenerUnreachable Kind = "listener_unreachable"
	groupBehind         Kind = "group_behind"
	otherListener       Kind = "other_listener"
	groupStuck          Kind = "group_stuck"
	groupWaiting        Kind = "group_waiting"
	groupBlocked        Kind = "group_blocked"
	groupRebalancing    Kind = "group_rebalancing"
	transactionHanging  Kind = "transaction_hanging"
	queueStopped        Kind = "queue_stopped"
	jobHeld             Kind = "job_held"
	jobsExpired         Kind = "jobs_expired"
	moreFindings        Kind = "more_findings"
	cutOffBroker             = Kind(condition.ControllerUnreachable)
)

// Finding is one cause with all that it affects. Its texts have no final period.
type Finding struct {
	Severity Severity
	Kind     Kind
	Node     *int32 // nil unless the finding is about one node
	Title    string
	Evidence []string
	Affected Affected
	Remedies []string
	// Command has the arguments of the ottla command that applies the last remedy, or is nil. It changes the cluster, so
	// whoever shows it must add that cluster's address.
	Command []string
	// Preparation has the arguments of the command that applies the first remedy, or is nil. It needs the address too.
	Preparation []string
	// Next has the arguments of an ottla command that tells more and changes nothing. It is nil if there is no such command.
	Next []string

	// Refusals has some of the nodes' rows behind a finding about a client. Group is set in a finding about a group.
	Refusals []Refusal
	Group    *condition.GroupProgress

	// selectors choose the partitions. isUncounted is set until Affected has them all, and unnamed counts further ones.
	selectors   []selector
	isUncounted bool
	unnamed     int
	brokers     []int32 // further ones that it is about, beside Node

	isPast bool   // the client's failures have ended
	gist   string // what the first line of a report adds for this finding; clients and groups are counted instead
}

// Summary is what the first line of a report says beside the health of the cluster.
type Summary struct {
	// RefusedClients counts the clients with a refusal that goes on, and FailingApplications those whose work it ends.
	RefusedClients, FailingApplications, GroupsBehind int
	// Troubles is a phrase such as "2 clients are being refused, and 2 groups are stuck", or "".
	Troubles string
}

func summarize(all []Finding) (s Summary) {
	var phrases []string
	var rebalancing int
	var stuck, waiting []string
	refused, failing := map[condition.Case]bool{}, map[condition.Case]bool{}
	how := "being refused"
	for _, f := range all {
		if f.gist != "" && !slices.Contains(phrases, f.gist) {
			phrases = append(phrases, f.gist)
		}
		if f.Refusals != nil && !f.isPast && f.Kind != nodeRefused {
			refused[clientOf(f.Refusals[0])] = true
			if f.Severity == Failing {
				failing[clientOf(f.Refusals[0])] = true
			}
			if f.Refusals[0].Reason == condition.Throttled {
				how = "being refused or throttled"
			}
		}
		if f.Kind == groupRebalancing {
			rebalancing++
		}
		if f.Kind == groupWaiting {
			waiting = append(waiting, f.Group.ID)
		}
		if f.Kind == groupStuck {
			stuck = append(stuck, f.Group.ID)
		}
		if f.Group != nil && len(f.Group.Backlogs) > 0 {
			s.GroupsBehind++
		}
	}
	s.RefusedClients, s.FailingApplications = len(refused), len(failing)
	counts := slices.Concat(counted(len(refused), "client", how), countedGroups(stuck, "stuck"), countedGroups(waiting, "held up"),
		counted(rebalancing, "group", "rebalancing again and again"))
	s.Troubles = strings.Join(append(counts, phrases...), ", and ")
	return s
}

// clientOf keeps the names of a row that say who was refused. A transaction that has timed out has only its id.
func clientOf(r Refusal) condition.Case {
	return condition.Case{Client: r.Client, User: r.User, Claimed: r.Claimed, Address: cmp.Or(r.Address, r.TransactionalID)}
}

// counted returns a phrase such as "2 groups are behind", or none for 0.
func counted(n int, noun, state string) []string {
	switch n {
	case 0:
		return nil
	case 1:
		return []string{"1 " + noun + " is " + state}
	}
	return []string{fmt.Sprintf("%d %ss are %s", n, noun, state)}
}

// countedGroups is counted, but names a single group.
func countedGroups(ids []string, state string) []string {
	if len(ids) == 1 {
		return []string{fmt.Sprintf("group %q is %s", ids[0], state)}
	}
	return counted(len(ids), "group", state)
}

// IsAboutQuorum reports whether a finding bears on the controllers.
func (f Finding) IsAboutQuorum() bool {
	return slices.Contains([]Kind{separateClusters, separateQuorums, noVoters, fewerVoters, sharedVoterAddress, noController, voterBehind, nodesDenied, nodeLoginFails}, f.Kind)
}

// IsAboutMirrors reports whether a finding comes from the condition of a mirror.
func (f Finding) IsAboutMirrors() bool { return condition.Kind(f.Kind).IsOfMirror() }

// IsAbout reports whether a finding is about a node, whichever node has raised it.
func (f Finding) IsAbout(node int32) bool {
	return (f.Node != nil && *f.Node == node) || slices.Contains(f.brokers, node)
}

// IsInHeadline reports whether the first line of a report mentions the finding.
func (f Finding) IsInHeadline() bool { return f.gist != "" }

// IsBeyondMetadata reports whether a finding is a failure that the metadata does not show, and that affects one of the given
// brokers. An unreachable address is an example, and so is a quorum without a leader.
func (f Finding) IsBeyondMetadata(brokers []int32) bool {
	if f.Kind == unreachable || f.Kind == wrongNode {
		return f.Node != nil && slices.Contains(brokers, *f.Node)
	}
	return f.IsAboutQuorum() && f.Kind != voterBehind && f.Severity <= Degraded
}

// IsCondition reports whether the finding comes from a condition that a node has raised, and not from the observer's rules.
func (f Finding) IsCondition() bool {
	return slices.ContainsFunc(condition.Kinds, func(d condition.Description) bool { return Kind(d.Kind) == f.Kind })
}

// explanations lists which kinds of findings are symptoms of which others. The rules apply in this order, so a deeper cause
// comes first. With isSameNode, the cause explains only the symptoms of its own node.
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
	{cause: Kind(condition.ConnectionLimit), symptoms: []Kind{unreachable, replicaBehind}, isSameNode: true},
	{cause: unreachable, symptoms: []Kind{voterBehind, replicaBehind}, isSameNode: true},
	{cause: noController, symptoms: []Kind{cutOffBroker}},
	{cause: nodesDenied, symptoms: []Kind{noController, voterBehind, cutOffBroker, replicaBehind}},
	{cause: nodeLoginFails, symptoms: []Kind{noController, voterBehind, cutOffBroker, replicaBehind}},
	{cause: recentDemotions, symptoms: []Kind{leaderNotPreferred}},
	{cause: wrongNode, symptoms: []Kind{Kind(condition.SharedAddress)}},
	{cause: Kind(condition.SharedAddress), symptoms: []Kind{replicaBehind}},
	{cause: Kind(condition.DiskFull), symptoms: []Kind{voterBehind, replicaBehind}, isSameNode: true},
	{cause: Kind(condition.DiskStalled), symptoms: []Kind{voterBehind, replicaBehind, Kind(condition.BrokerDemoted), Kind(condition.BrokerReplaced)}, isSameNode: true},
}

// Diagnose applies all rules to the observation, and returns the findings, the worst first. The summary also counts those
// that the list leaves out.
func (o *Observation) Diagnose() ([]Finding, Summary) {
	all := slices.Concat(o.formatFindings(), o.setbackFindings(), o.quorumFindings(), o.reachFindings(), o.partitionFindings(),
		o.conditionFindings(), o.episodeFindings(), o.listenerFindings(), o.certificateFindings(), o.releaseFindings(), o.protectionFindings())
	all = append(all, o.settingFindings()...)
	all = groupSymptoms(all)
	o.countAffected(all)
	all = slices.Concat(all, o.hangingFindings(), o.applicationFindings())
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(a.Severity, b.Severity) })
	summary := summarize(all)
	if !o.IsVerbose {
		all = shorten(all)
	}
	return all, summary
}

// groupSymptoms removes each finding that is a symptom of another finding, and adds it to the evidence of its cause.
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
	f.affects(symptom.selectors...)
	if symptom.Node != nil {
		f.brokers = append(f.brokers, *symptom.Node)
	}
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
