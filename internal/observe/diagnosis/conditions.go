package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// MaxEvidence is how many conditions, topics or clients a finding names before it only counts the others.
const MaxEvidence = 3

func severityOf(d condition.Description) Severity {
	switch d.Kind {
	case condition.AwaitingReplicas, condition.DiskFull, condition.DiskStalled, condition.TopicCreationFailing, condition.ConnectionLimit:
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

// conditionFindings returns one finding for each node and kind of condition, and those about disk space.
func (o *Observation) conditionFindings() (all []Finding) {
	reports := o.Reports()
	for _, id := range slices.Sorted(maps.Keys(reports)) {
		byKind := map[condition.Kind][]condition.Condition{}
		for _, c := range reports[id].Conditions {
			byKind[c.Kind] = append(byKind[c.Kind], c)
		}
		for _, kind := range slices.Sorted(maps.Keys(byKind)) {
			all = append(all, o.conditionFinding(id, byKind[kind], reports[id].Omitted[kind]))
		}
	}
	return append(all, o.diskFindings()...)
}

func (o *Observation) conditionFinding(node int32, conditions []condition.Condition, omitted int) Finding {
	d := condition.Describe(conditions[0].Kind)
	f := Finding{Severity: severityOf(d), Kind: Kind(d.Kind), Node: &node, Title: fmt.Sprintf("Node %d: %s", node, d.Summary)}
	for _, c := range conditions {
		if (o.IsVerbose || len(f.Evidence) < MaxEvidence) && (c.Topic == "" || !o.hides(c.Topic)) {
			f.Evidence = append(f.Evidence, fmt.Sprintf("since %s: %s", c.Since.UTC().Format(time.RFC3339), c.Evidence()))
		}
	}
	if more := len(conditions) + omitted - len(f.Evidence); more > 0 {
		f.Evidence = append(f.Evidence, fmt.Sprintf("%d not shown", more))
	}
	if d.Remedy != "" {
		f.Remedies = []string{d.Remedy}
	}
	if d.Kind == condition.ConnectionLimit {
		f.Evidence = append(f.Evidence, o.holders(node)...)
	}
	if d.Kind == condition.DamagedReplica && slices.ContainsFunc(conditions, o.isOnlyCopy) {
		f.Remedies = append(f.Remedies, onlyCopyIsDamaged)
	}
	switch c := conditions[0]; {
	case c.Topic != "" && !o.hides(c.Topic):
		f.Next = explainPartition(Partition{Topic: c.Topic, Partition: c.Partition})
	case c.Directory != "":
		f.Next = describeLogDirs(node)
	case !o.IsVerbose:
		f.Next = []string{"explain", "problems"}
	}
	return f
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
