package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// MaxEvidence is how many conditions, topics or clients a finding names before it only counts the others.
const MaxEvidence = 3

func severityOf(d condition.Description) Severity {
	switch d.Kind {
	case condition.AwaitingReplicas, condition.DiskFull, condition.DiskStalled, condition.TopicCreationFailing, condition.ConnectionLimit,
		condition.RemoteMetadataUnusable:
		return Outage
	case condition.UnsafeSetting, condition.DoubtedLogStart, condition.SegmentsSetAside, condition.BalancerPaused, condition.BalancerBlocked:
		return Risk
	default:
		if d.Routine {
			return Note
		}
		return Degraded
	}
}

// raised is the conditions of one kind that become one finding.
type raised struct {
	conditions []condition.Condition
	omitted    int
	nodes      []int32
}

func (r *raised) add(node int32, conditions []condition.Condition, omitted int) {
	r.nodes = append(r.nodes, node)
	r.omitted += omitted
	for _, c := range conditions {
		isRepeated := func(known condition.Condition) bool { return known.Subject == c.Subject && known.Detail == c.Detail }
		if !slices.ContainsFunc(r.conditions, isRepeated) {
			r.conditions = append(r.conditions, c)
		}
	}
}

// isShared reports whether all brokers raise a kind for one cause, which is in none of them.
func isShared(kind condition.Kind) bool {
	return kind.IsOfMirror() || kind == condition.RemoteMetadataUnusable
}

// conditionFindings returns one finding for each node and kind of condition, one for each shared kind, and those about disk space.
func (o *Observation) conditionFindings() (all []Finding) {
	reports, shared := o.Reports(), map[condition.Kind]*raised{}
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		byKind := map[condition.Kind][]condition.Condition{}
		for _, c := range reports[id].Conditions {
			byKind[c.Kind] = append(byKind[c.Kind], c)
		}
		for _, kind := range slices.Sorted(maps.Keys(byKind)) {
			if isShared(kind) {
				entry(shared, kind).add(id, byKind[kind], reports[id].Omitted[kind])
			} else {
				all = append(all, o.nodeFinding(id, reports[id], byKind[kind]))
			}
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(shared)) {
		f := o.conditionFinding(shared[kind].conditions, shared[kind].omitted)
		f.brokers = shared[kind].nodes
		all = append(all, f)
	}
	return append(all, o.diskFindings()...)
}

// nodeFinding covers the conditions of one kind on one node.
func (o *Observation) nodeFinding(node int32, report *condition.Report, conditions []condition.Condition) Finding {
	first := conditions[0]
	f := o.conditionFinding(conditions, report.Omitted[first.Kind])
	f.Node, f.Title = &node, fmt.Sprintf("Node %d: %s", node, f.Title)
	if first.Topic == "" && first.Directory != "" {
		f.Next = describeLogDirs(node)
	}
	if kept := o.keptEvidence(report, first.Kind); len(kept) > 0 {
		f.Evidence = append(f.Evidence, kept...)
		if first.Topic == "" {
			f.Next = o.explainProblems()
		}
	}
	isDisk := first.Kind == condition.DiskFull || first.Kind == condition.DiskStalled
	hasPartitions := slices.ContainsFunc(conditions, func(c condition.Condition) bool { return !report.IsMetadataOnly(c.Directory) })
	switch {
	case isDisk && hasPartitions:
		f.affects(o.unwritableOn(node))
	case isDisk:
		describeMetadataDisk(&f, first.Kind)
	case first.Kind == condition.ConnectionLimit:
		f.Evidence = append(f.Evidence, o.holders(node)...)
	}
	return f
}

func (o *Observation) conditionFinding(conditions []condition.Condition, omitted int) Finding {
	d := condition.Describe(conditions[0].Kind)
	f := Finding{Severity: severityOf(d), Kind: Kind(d.Kind), Title: d.Summary}
	for _, c := range conditions {
		if o.IsVerbose || len(f.Evidence) < MaxEvidence {
			f.Evidence = append(f.Evidence, fmt.Sprintf("since %s: %s", c.Since.UTC().Format(time.RFC3339), c.Evidence()))
		}
		if broker, err := strconv.ParseInt(c.Node, 10, 32); err == nil {
			f.brokers = append(f.brokers, int32(broker))
		}
	}
	if more := len(conditions) + omitted - len(f.Evidence); more > 0 {
		f.Evidence = append(f.Evidence, fmt.Sprintf("%d not shown", more))
	}
	if d.Remedy != "" {
		f.Remedies = []string{d.Remedy}
	}
	if d.Kind == condition.DamagedReplica && slices.ContainsFunc(conditions, o.isOnlyCopy) {
		f.Remedies = append(f.Remedies, onlyCopyIsDamaged)
	}
	switch c := conditions[0]; {
	case c.Group != "":
		f.Next = explainGroup(c.Group)
	case c.Topic != "":
		f.Next = explainPartition(Partition{Topic: c.Topic, Partition: c.Partition})
		f.affects(namedIn(conditions))
		f.unnamed = omitted
	default:
		f.Next = o.explainProblems()
	}
	return f
}

// explainProblems returns the command that shows all evidence, or nil if this is that command.
func (o *Observation) explainProblems() []string {
	if o.IsVerbose {
		return nil
	}
	return []string{"explain", "problems"}
}

const onlyCopyIsDamaged = "a partition without another replica cannot be repaired, and a move cannot copy past the damage. " +
	"Restore its topic from a backup, or give the damaged records up with ottla.log.repair.discard.segments; only then add replicas"

// isOnlyCopy reports whether a condition is about a partition that has one replica, apart from those that are being added.
func (o *Observation) isOnlyCopy(c condition.Condition) bool {
	if o.Image == nil {
		return false
	}
	p := o.Image.Topics.Partition(c.Topic, c.Partition)
	return p != nil && len(p.Replicas)-len(p.AddingReplicas) == 1
}

// damagedOnlyCopies returns the partitions whose only replica is damaged.
func (o *Observation) damagedOnlyCopies() (all []Partition) {
	for _, report := range o.Reports() {
		for _, c := range report.Conditions {
			if c.Kind == condition.DamagedReplica && o.isOnlyCopy(c) {
				all = append(all, Partition{Topic: c.Topic, Partition: c.Partition})
			}
		}
	}
	return all
}

func describeLogDirs(broker int32) []string {
	return []string{"log-dirs", "--describe", "--broker-list", fmt.Sprint(broker)}
}

// setbackFindings covers the nodes that refuse each other. A denial of ClusterAction can also be a client's mistake, so it
// counts only as a risk. It gets a higher severity when groupSymptoms finds a symptom of it, such as a replica that is behind.
func (o *Observation) setbackFindings() (all []Finding) {
	denials := slices.Concat(
		o.setbacks(NoNode, condition.DeniedClusterAction, "node %d denies ClusterAction to %s, for %s"),
		o.setbacks(NoNode, condition.DeniedBeforeACLs, "node %d has no ACLs yet, and disconnects %s at %s, because super.users lacks it"))
	if len(denials) > 0 {
		all = append(all, Finding{
			Severity: Risk, Kind: nodesDenied, Title: "The authorizer keeps denying requests that nodes send to each other", Evidence: denials,
			Remedies: []string{"if the nodes log in as that principal, add it to super.users on every node, and restart them one at a time. " +
				"While the quorum has a leader, an ACL that allows it ClusterAction on the cluster helps at once"},
		})
	}
	if slices.ContainsFunc(denials, func(line string) bool { return strings.Contains(line, " User:ANONYMOUS") }) {
		all[0].Remedies = append(all[0].Remedies, "every client without a login is User:ANONYMOUS too, and would get those rights: "+
			"give the nodes a login instead, or limit the ACL to their hosts")
	}
	if logins := o.setbacks(NoNode, condition.LoginFailed, "node %d cannot authenticate with %s: %s"); len(logins) > 0 {
		all = append(all, Finding{
			Severity: Degraded, Kind: nodeLoginFails, Title: "TLS or SASL fails between nodes", Evidence: logins,
			Remedies: []string{"check the certificates, truststores and credentials of that listener on both nodes"},
		})
	}
	return all
}

func (o *Observation) failedConnections(node int32) []string {
	return o.setbacks(node, condition.ConnectFailed, "node %d cannot connect to %s: %s")
}

// setbacks returns a line for each subject of one kind of setback, from one node's report, or with NoNode from all reports.
// The format takes the id of the reporting node, the subject and the detail.
func (o *Observation) setbacks(node int32, kind condition.Reason, format string) (lines []string) {
	reports := o.Reports()
	seen := map[string]bool{}
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		for _, s := range reports[id].Setbacks {
			if s.Kind == kind && (node == NoNode || node == id) && !seen[s.Subject] {
				seen[s.Subject] = true
				lines = append(lines, fmt.Sprintf(format, id, s.Subject, s.Detail))
			}
		}
	}
	return lines
}
