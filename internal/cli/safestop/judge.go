package safestop

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/storage"
)

// maxNamed is how many partitions a line names.
const maxNamed = 10

// observation is what one check has learned about the cluster.
type observation struct {
	voters         []voter
	voterAddresses map[int32]string
	partitions     []partition
	// silent says why a broker that is not fenced has not listed its logs.
	silent      map[int32]error
	fullDirs    map[int32][]string     // by broker
	clientState map[int32]budget.Usage // by broker
}

type voter struct {
	id int32
	// problem is empty if the voter has fetched during the check and has every record that was
	// committed when the check began.
	problem string
}

type partition struct {
	storage.TopicPartition
	hasLeader bool
	leader    int32
	// hasBacklog is set if the node leads, and its followers have not fetched all its records during the check.
	hasBacklog bool
	endUnknown bool // the node leads, and has returned an error in place of its log end offset
	replicas   []int32
	// inSync are the members of the ISR whose brokers have listed the log during the check, in a
	// directory with free space. A broker that has just died stays in the ISR until its session expires,
	// and one with a full disk until the next write.
	inSync           []int32
	adding, removing []int32
	minISR           int // known only for the partitions of the node
}

// verdict holds one sentence for each finding.
type verdict struct{ blockers, notes []string }

func (v verdict) isSafe() bool { return len(v.blockers) == 0 }

// judge decides whether a node can stop. It leaves out the topics that ignores accepts.
func judge(o *observation, node int32, ignores func(topic string) bool) (v verdict) {
	if problem := quorumProblem(o.voters, node); problem != "" {
		v.blockers = append(v.blockers, problem)
	}
	for _, shared := range condition.SharedVoterAddresses(o.voterAddresses) {
		v.blockers = append(v.blockers, fmt.Sprintf("The %s, so a restarted node may not rejoin; %s.", shared, condition.VoterAddressCure))
	}
	blocked := map[string][]string{} // partitions by problem
	var ignored, offline []string
	for i := range o.partitions {
		p := &o.partitions[i]
		if !slices.Contains(p.replicas, node) {
			if !p.hasLeader {
				offline = append(offline, p.String())
			}
			continue
		}
		problem := p.problemWithout(node)
		if problem == "" && p.hasBacklog {
			problem = "the followers have not fetched the leader's latest records, so a stop can lose those written with acks=1"
		}
		if problem == "" && p.endUnknown {
			problem = "the leader did not return its log end offset, so the followers may lack its latest records"
		}
		switch {
		case problem == "":
		case ignores(p.Topic):
			ignored = append(ignored, p.String())
		default:
			blocked[problem] = append(blocked[problem], p.String())
		}
	}
	for _, problem := range slices.Sorted(maps.Keys(blocked)) {
		v.blockers = append(v.blockers, fmt.Sprintf("%s: %s.", plural.List(blocked[problem], maxNamed), problem))
	}
	v.blockers = append(v.blockers, stateProblems(o, node, ignores)...)
	for _, id := range slices.Sorted(maps.Keys(o.silent)) {
		if id == node {
			v.blockers = append(v.blockers, fmt.Sprintf("Broker %d is not fenced, but does not list its logs (%v).", id, o.silent[id]))
		} else {
			v.notes = append(v.notes, fmt.Sprintf("broker %d does not list its logs (%v), so its replicas do not count.", id, o.silent[id]))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(o.fullDirs)) {
		if id != node {
			v.notes = append(v.notes, fmt.Sprintf("the disk of broker %d is full, so its replicas in %s do not count.",
				id, plural.List(o.fullDirs[id], maxNamed)))
		}
	}
	if len(ignored) > 0 {
		v.notes = append(v.notes, fmt.Sprintf("these ignored partitions need the node: %s.", plural.List(ignored, maxNamed)))
	}
	if len(offline) > 0 {
		v.notes = append(v.notes, fmt.Sprintf("these partitions of other brokers have no leader: %s.", plural.List(offline, maxNamed)))
	}
	return v
}

// quorumProblem says why the quorum could not commit without a node, or returns "".
func quorumProblem(voters []voter, node int32) string {
	var others, caughtUp int
	var problems []string
	for _, v := range voters {
		if v.id == node {
			continue
		}
		others++
		if v.problem == "" {
			caughtUp++
		} else {
			problems = append(problems, fmt.Sprintf("voter %d %s", v.id, v.problem))
		}
	}
	majority := len(voters)/2 + 1
	if caughtUp >= majority {
		return ""
	}
	if others < majority {
		problems = append(problems, "only a quorum of three or more voters survives the loss of one")
	}
	return fmt.Sprintf("The quorum needs %d of its %d voters, and would have %d: %s.",
		majority, len(voters), caughtUp, strings.Join(problems, "; "))
}

// problemWithout says why the partition would refuse acks=all writes without a node, or returns "".
func (p *partition) problemWithout(node int32) string {
	// A leader caps min.insync.replicas at the number of replicas.
	needed := max(min(p.minISR, len(p.replicas)), 1)
	remaining := without(p.inSync, node)
	switch {
	case len(p.replicas) == 1:
		return fmt.Sprintf("broker %d has the only replica; raise the replication factor, or use --ignore-topic", node)
	case len(p.replicas) <= needed:
		return fmt.Sprintf("min.insync.replicas=%d needs all %d replicas; lower it, or raise the replication factor",
			p.minISR, len(p.replicas))
	case !p.hasLeader:
		return "there is no leader"
	case len(remaining) < needed:
		return fmt.Sprintf("min.insync.replicas is %d, and %d would be in sync; waiting for broker %s",
			p.minISR, len(remaining), admin.JoinIDs(slices.Sorted(slices.Values(without(without(p.replicas, node), remaining...)))))
	}
	// A reassignment can complete while the node is down, and then drops replicas from the ISR. It
	// cannot complete while the node is a new replica.
	if len(p.removing) == 0 || slices.Contains(p.adding, node) {
		return ""
	}
	after := without(without(slices.Concat(without(remaining, p.adding...), p.adding), p.removing...), node)
	if len(after) < min(needed, len(p.replicas)-len(p.removing)) {
		return fmt.Sprintf("min.insync.replicas is %d, and %d would be in sync once the running reassignment completes",
			p.minISR, len(after))
	}
	return ""
}

func without(ids []int32, drop ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(drop, id) })
}
