package console

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/survey"
)

// verdict is what ottla health says, as the pages show it. Tone is good, warn or bad.
type verdict struct {
	Status         survey.Status
	Tone, Headline string
	Problems       []problem
	Releases       string
	NotChecked     []string
	// Topics and Partitions count those that the viewer may describe. Hidden says so if there are others.
	Topics     int
	Partitions diagnosis.Counts
	Hidden     string `json:",omitempty"`
}

// problem is a finding as the pages show it. Tone is bad, warn or plain.
type problem struct {
	Severity         string
	Kind             diagnosis.Kind
	Node             *int32
	Tone, Title, URL string
	Reason, Remedy   string
	Affected         diagnosis.Affected
	// Preparation applies the first remedy, and Command the last.
	Preparation, Command string `json:",omitempty"`
	// PartitionsURL lists all affected partitions.
	PartitionsURL string `json:",omitempty"`
	// Row is the finding's row in the table of groups, or nil. With IsOnlyARow, the page shows nothing else of it.
	Row        *diagnosis.GroupRow `json:",omitempty"`
	IsOnlyARow bool                `json:",omitempty"`

	isAboutGroup bool
}

// paragraphs selects the problems that a page describes in full.
func paragraphs(all []problem) []problem {
	return slices.DeleteFunc(slices.Clone(all), func(p problem) bool { return p.IsOnlyARow })
}

// serious leaves out what is part of normal operation.
func serious(all []problem) []problem {
	return slices.DeleteFunc(slices.Clone(all), func(p problem) bool { return p.Tone == "plain" })
}

// countSerious is the number of problems for the menu of every page.
func (r *request) countSerious() (count int) {
	for _, f := range r.judge(false /* withHistory */).Findings {
		if toneOf(f) != "plain" {
			count++
		}
	}
	return count
}

// judgement is a request's survey, with the verdict on it.
type judgement struct {
	survey *survey.Survey
	survey.Verdict
}

// judge surveys the cluster once for a request. A user who may not describe the cluster may see only the survey's
// Groups. It reads the metadata log only if it
// is to say since when a broker is down.
func (r *request) judge(withHistory bool) *judgement {
	if r.judgement == nil {
		s := survey.Take(context.WithoutCancel(r.ctx), newWay(r), true /* withApplications */) // other requests reuse the groups
		s.IsHidden = func(topic string) bool { return !r.mayTopic(acl.Describe, topic) }
		if withHistory {
			s.History = r.ledger
		}
		r.judgement = &judgement{s, s.Judge()}
	}
	return r.judgement
}

func (r *request) verdict() verdict {
	j := *r.judge(true /* withHistory */)
	topics, partitions := r.describable()
	if j.Partitions != nil {
		j.Partitions = &partitions
	}
	v := verdict{Status: j.Status, Tone: "warn", Headline: j.Headline(), Releases: j.survey.Releases().String(), NotChecked: j.survey.NotChecked}
	v.Topics = topics
	v.Partitions = partitions
	if topics < r.img.Topics.Len() {
		v.Hidden = "The counts of topics and partitions leave out those that you may not describe. The findings and the charts include them."
	}
	for _, f := range j.Findings {
		v.Problems = append(v.Problems, r.problemOf(f))
	}
	switch {
	case j.Status == survey.Healthy:
		v.Tone = "good"
	case j.Status == survey.Unhealthy && j.Findings[0].Severity == diagnosis.Outage:
		v.Tone = "bad"
	}
	return v
}

// problemsOfBroker selects the findings about one broker.
func (r *request) problemsOfBroker(id int32) (all []problem) {
	for _, f := range r.judge(true /* withHistory */).Findings {
		if f.IsAbout(id) {
			all = append(all, r.problemOf(f))
		}
	}
	return all
}

func (r *request) problemOf(f diagnosis.Finding) problem {
	p := problem{
		Severity: f.Severity.String(), Kind: f.Kind, Node: f.Node, Tone: toneOf(f), Title: f.Title,
		Reason: sentences(f.Evidence), Remedy: sentences(f.Remedies), Affected: f.Affected, Row: f.Row(), IsOnlyARow: f.IsOnlyARow(),
	}
	switch {
	case f.IsAboutQuorum():
		p.URL = "/quorum"
	case f.IsAboutMirrors():
		p.URL = "/mirrors"
	case f.Group != nil:
		p.URL = "/group?id=" + url.QueryEscape(f.Group.ID)
		p.isAboutGroup = true
	case f.Node != nil && r.img.Cluster.Broker(*f.Node) != nil:
		p.URL = fmt.Sprintf("/brokers/%d", *f.Node)
	case f.Node != nil:
		p.URL = "/quorum"
	}
	p.Preparation = r.remedyCommand(f.Preparation)
	p.Command = r.remedyCommand(f.Command)
	if f.Affected.Partitions > 0 {
		p.PartitionsURL = "/problems/partitions?of=" + url.QueryEscape(nameOf(f))
	}
	return p
}

// remedyCommand adds the cluster's address to the arguments of a command. It returns "" for none.
func (r *request) remedyCommand(args []string) string {
	if args == nil {
		return ""
	}
	return diagnosis.CommandLine(slices.Concat(args, r.connectionFlags())...)
}

// nameOf identifies a finding that has partitions, as in "disk_full-3".
func nameOf(f diagnosis.Finding) string {
	if f.Node == nil {
		return string(f.Kind)
	}
	return fmt.Sprintf("%s-%d", f.Kind, *f.Node)
}

func toneOf(f diagnosis.Finding) string {
	switch {
	case f.Severity == diagnosis.Outage:
		return "bad"
	case f.Severity < diagnosis.Risk, f.Severity == diagnosis.Risk && (f.IsCondition() || f.IsInHeadline()):
		return "warn"
	}
	return "plain"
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

type problemsPage struct {
	verdict
	Behind table[behindRow] `json:"-"` // Problems has the same rows
	Advice string           `json:"-"` // for those rows
}

func (r *request) problemsPage() page {
	p := problemsPage{verdict: r.verdict(), Behind: r.groupsBehind()}
	if slices.ContainsFunc(r.judge(true /* withHistory */).Findings, diagnosis.Finding.IsBlocked) {
		p.Advice = diagnosis.BlockedAdvice
	}
	return page{Title: "Problems", template: "problems", data: p, Command: r.command("health")}
}

type affectedPage struct {
	Problem    problem
	Partitions []affectedRow
	// Unlisted counts the partitions whose topic the user may not describe, or that a node has only counted.
	Unlisted int
	Pager    pager
}

type affectedRow struct {
	Topic             string
	Partition, Leader int32
	State             string
	Replicas, ISR     []int32
}

// affectedPartitions lists all partitions of one finding.
func (r *request) affectedPartitions() page {
	j := r.judge(true /* withHistory */)
	p := page{Title: "Partitions", Parents: []link{{"Problems", "/problems"}}, template: "affected", Command: r.command("health")}
	at := slices.IndexFunc(j.Findings, func(f diagnosis.Finding) bool { return f.Affected.Partitions > 0 && nameOf(f) == r.query.Get("of") })
	if at < 0 {
		p.data = (*affectedPage)(nil)
		return p
	}
	f := j.Findings[at]
	all := j.survey.PartitionsOf(f)
	data := &affectedPage{Problem: r.problemOf(f), Unlisted: f.Affected.Partitions - len(all)}
	for _, a := range all {
		state := r.img.Topics.Partition(a.Name.Topic, a.Name.Partition)
		data.Partitions = append(data.Partitions, affectedRow{a.Name.Topic, a.Name.Partition, state.Leader, a.State, state.Replicas, state.ISR})
	}
	shown := affectedList.show(r, data.Partitions)
	data.Partitions, data.Pager = shown.Entries, shown.Pager
	p.data = data
	return p
}
