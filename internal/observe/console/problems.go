package console

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// problem is a finding as the pages show it. Tone is bad, warn or plain.
type problem struct {
	Tone, Title, URL string
	Reason, Remedy   string
	Affected         diagnosis.Affected
	// Row is the finding's row in the table of groups, or nil. With IsOnlyARow, the page shows nothing else of it.
	Row        *diagnosis.GroupRow `json:",omitempty"`
	IsOnlyARow bool                `json:",omitempty"`
}

// paragraphs selects the problems that a page describes in full.
func paragraphs(all []problem) []problem {
	return slices.DeleteFunc(slices.Clone(all), func(p problem) bool { return p.IsOnlyARow })
}

// groupRows selects the problems that have a row in the table of groups.
func groupRows(all []problem) []problem {
	return slices.DeleteFunc(slices.Clone(all), func(p problem) bool { return p.Row == nil })
}

// serious leaves out what is part of normal operation.
func serious(all []problem) []problem {
	return slices.DeleteFunc(all, func(p problem) bool { return p.Tone == "plain" })
}

// problems reads the metadata log only if it is to say since when a broker is down.
func (r *request) problems(withHistory bool) (all []problem, _ diagnosis.Summary) {
	o := r.observation()
	if withHistory {
		o.History = r.ledger
	}
	findings, summary := o.Diagnose()
	for _, f := range findings {
		p := problem{Tone: toneOf(f), Title: f.Title, Reason: sentences(f.Evidence), Remedy: sentences(f.Remedies), Affected: f.Affected}
		p.Row, p.IsOnlyARow = f.Row(), f.IsOnlyARow()
		if f.IsAboutQuorum() {
			p.URL = "/quorum"
		} else if f.Group != nil {
			p.URL = "/group?id=" + url.QueryEscape(f.Group.ID)
		} else if f.Node != nil && r.img.Cluster.Broker(*f.Node) != nil {
			p.URL = fmt.Sprintf("/brokers/%d", *f.Node)
		}
		all = append(all, p)
	}
	return all, summary
}

func toneOf(f diagnosis.Finding) string {
	switch {
	case f.Severity == diagnosis.Outage:
		return "bad"
	case f.Severity == diagnosis.Degraded, f.Severity == diagnosis.Failing, f.Severity == diagnosis.Risk && f.IsCondition():
		return "warn"
	}
	return "plain"
}

func (r *request) observation() *diagnosis.Observation {
	s, applications := r.cluster, r.applications()
	o := &diagnosis.Observation{
		Groups: applications.groups, Listeners: diagnosis.ByListener(r.node.Node().Layout().Endpoints),
		Image: r.img, Census: r.census(), Quorum: &diagnosis.Quorum{Leader: s.Leader, Epoch: s.Epoch},
		IsHidden: func(topic string) bool { return !r.mayTopic(acl.Describe, topic) },
	}
	for _, id := range s.Voters {
		v := diagnosis.Voter{ID: id, IsSilent: s.silent(id)}
		if v.IsSilent {
			v.State = fmt.Sprintf("Voter %d: %s", id, s.trouble(id))
		}
		o.Quorum.Voters = append(o.Quorum.Voters, v)
	}
	for _, id := range slices.Sorted(maps.Keys(s.nodes)) {
		n := diagnosis.Node{ID: id, IsController: r.img.Cluster.Broker(id) == nil}
		if status := s.status(id); status != nil {
			n.Report = new(status.Conditions)
			n.Report.Clients = applications.clients[id]
		} else if s.silent(id) {
			n.Failure = &diagnosis.Failure{Step: diagnosis.Response, Detail: s.trouble(id)}
		}
		o.Nodes = append(o.Nodes, n)
		if !n.IsController && o.Census.Brokers[id] == nil && o.Census.Partitions > 0 {
			o.Emptied = append(o.Emptied, id)
		}
	}
	return o
}

// sentences keeps the case of a phrase that starts with a name, such as that of a setting or a partition.
func sentences(phrases []string) string {
	all := make([]string, len(phrases))
	for i, phrase := range phrases {
		all[i] = sentence(phrase)
		if first, _, _ := strings.Cut(phrase, " "); strings.ContainsAny(first, ".-:_") {
			all[i] = phrase + "."
		}
	}
	return strings.Join(all, " ")
}

func sentence(s string) string {
	if s == "" || strings.HasPrefix(s, "ottla ") {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:] + "."
}

func (r *request) problemsPage() page {
	problems, _ := r.problems(true /* withHistory */)
	gaps := r.applications().gaps
	if !r.access.MayCluster(acl.Alter) {
		gaps = append(slices.Clone(gaps), "Not checked: "+diagnosis.PartialRefusals+".")
	}
	return page{Title: "Problems", template: "problems", data: problems, Gaps: gaps, Command: r.command("health")}
}
