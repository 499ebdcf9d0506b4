package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/replica"
)

// problem is one cause with all that it affects. Tone is bad, warn or plain.
type problem struct {
	Tone, Title, URL string
	Reason, Remedy   string
	Affected         affected
	down             *int32 // the broker whose reason is in the metadata log
}

// serious leaves out what is part of normal operation.
func serious(all []problem) []problem {
	return slices.DeleteFunc(all, func(p problem) bool { return p.Tone == "plain" })
}

func (r *request) problems() []problem {
	all, causes := append(r.quorumProblems(), r.conditionProblems()...), maps.Clone(r.census().causes)
	for b := range r.img.Cluster.Brokers() {
		if b.Fenced {
			entry(causes, cause{brokerDown, b.ID})
		} else if r.cluster.silent(b.ID) {
			all = append(all, problem{
				Tone: "warn", Title: fmt.Sprintf("Broker %d: %s", b.ID, r.cluster.trouble(b.ID)), URL: "/brokers",
				Reason: "The active controller fences a broker when its session expires.",
			})
		}
	}
	for _, why := range slices.SortedFunc(maps.Keys(causes), func(a, b cause) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.broker, b.broker)) }) {
		p := why.problem()
		if p.Affected = *causes[why]; p.Affected.Offline+p.Affected.UnderMinISR > 0 {
			p.Tone = "bad"
		}
		p.Affected.Examples = slices.DeleteFunc(slices.Clone(p.Affected.Examples), func(e replica.TopicPartition) bool { return !r.mayTopic(acl.Describe, e.Topic) })
		all = append(all, p)
	}
	return all
}

const quorumRemedy = "Check this node's network, and start the voters that are down. " +
	"If their disks are lost, ottla metadata-quorum recover rebuilds the quorum from a survivor."

func (r *request) quorumProblems() (all []problem) {
	const effect = "Leaders keep serving, but no leader, ISR or topic can change."
	switch s := r.cluster; {
	case s.majorityLost():
		all = append(all, problem{Tone: "bad", Title: "The quorum is lost", URL: "/quorum", Reason: effect, Remedy: quorumRemedy})
	case s.Leader == raft.NoNode:
		all = append(all, problem{Tone: "bad", Title: "The quorum has no leader", URL: "/quorum", Reason: effect})
	}
	for _, id := range r.cluster.Voters {
		if r.cluster.silent(id) {
			all = append(all, problem{
				Tone: "warn", Title: fmt.Sprintf("Voter %d: %s", id, r.cluster.trouble(id)), URL: "/quorum",
				Reason: fmt.Sprintf("The quorum needs %d of its %d voters.", len(r.cluster.Voters)/2+1, len(r.cluster.Voters)),
			})
		}
	}
	return all
}

func (c cause) problem() problem {
	ofBroker := func(title, remedy string) problem {
		return problem{Tone: "warn", Title: fmt.Sprintf(title, c.broker), URL: fmt.Sprintf("/brokers/%d", c.broker), Remedy: remedy}
	}
	switch c.kind {
	case brokerDown:
		p := ofBroker("Broker %d", "")
		p.down = &c.broker
		return p
	case directoryOffline:
		return ofBroker("Broker %d has an offline log directory", "Repair or replace the disk and restart the broker, or reassign the partitions.")
	case replicaBehind:
		return ofBroker("Broker %d runs, but is out of sync", "Wait. If its lag does not fall, check its disks, its network and its log.")
	case reassignmentStuck:
		return ofBroker("Reassignments wait for broker %d, which is down", "Start the broker, or cancel the reassignments.")
	case noLeader:
		return problem{Tone: "bad", Title: "No replica is known to have all committed records", Remedy: "Open a partition to see which election can bring it back."}
	case uncleanElection:
		return problem{Tone: "warn", Title: "Leaders recover from an unclean election", Reason: "They may lack committed records."}
	case reassignmentRuns:
		return problem{Tone: "plain", Title: "Reassignments are in progress"}
	default:
		return problem{
			Tone: "plain", Title: "The preferred replica does not lead",
			Remedy: "Wait for leader.imbalance.check.interval.seconds, or run ottla leader-election --election-type preferred.",
		}
	}
}

// explained adds what `ottla explain broker` says about the brokers that are down.
func (r *request) explained(all []problem) []problem {
	for i := range all {
		if p := &all[i]; p.down != nil {
			state, reason, remedy := r.ledger().Condition(*p.down)
			p.Title, p.Reason, p.Remedy = p.Title+" "+state, sentence(reason), sentence(remedy)
		}
	}
	return all
}

func sentence(s string) string {
	if s == "" || strings.HasPrefix(s, "ottla ") {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:] + "."
}

func (r *request) problemsPage() page {
	return page{Title: "Problems", template: "problems", data: r.explained(r.problems()), Command: r.command("topics", "--describe", "--under-replicated-partitions")}
}

type overviewPage struct {
	Summary             string
	Problems            []problem
	Leader, Epoch       int32
	Brokers, Up, Topics int
	Partitions          health
	Charts              []chart
	Events              []event
}

// chart is a rate over the time that the console has been watched.
type chart struct {
	Name, Text string
	PerSecond  int64
	Line, Area string `json:"-"` // SVG points in 120 by 40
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
	o := overviewPage{
		Problems: r.explained(serious(r.problems())), Leader: s.Leader, Epoch: s.Epoch, Events: r.events(),
		Brokers: len(slices.Collect(r.img.Cluster.Brokers())), Up: len(slices.DeleteFunc(r.unfencedBrokers(), s.silent)),
		Topics: r.img.Topics.Len(), Partitions: r.census().health,
		Charts: []chart{
			newChart("Records per second", s.traffic, number, func(t trafficSample) int64 { return t.Records }),
			newChart("Produce", s.traffic, byteRate, func(t trafficSample) int64 { return t.Produce }),
			newChart("Fetch", s.traffic, byteRate, func(t trafficSample) int64 { return t.Fetch }),
			newChart("Replication", s.traffic, byteRate, func(t trafficSample) int64 { return t.Replication }),
		},
	}
	if len(o.Problems) == 0 {
		o.Summary = fmt.Sprintf("Healthy: %d of %s, %d of %s, every partition in sync.", s.votersUp(), plural(len(s.Voters), "voter"), o.Up, plural(o.Brokers, "broker"))
	}
	return page{Title: "Overview", template: "overview", data: o, Command: r.command("metadata-quorum", "describe", "--status")}
}

func newChart(name string, samples []trafficSample, format func(int64) string, value func(trafficSample) int64) chart {
	c, peak := chart{Name: name, PerSecond: -1}, int64(1)
	for _, s := range samples {
		c.PerSecond, peak = value(s), max(peak, value(s))
	}
	if c.Text = format(c.PerSecond); len(samples) < 2 {
		return c
	}
	var line strings.Builder
	for i, s := range samples {
		fmt.Fprintf(&line, "%.1f,%.1f ", 120*float64(i)/float64(len(samples)-1), 39-34*float64(value(s))/float64(peak))
	}
	c.Line, c.Area = line.String(), line.String()+"120,40 0,40"
	return c
}
