package console

import (
	"cmp"
	"slices"
	"strings"
	"unicode"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

var (
	groupList      = list[inspect.ListedGroup]{columns: inspect.GroupColumns, by: "id"}
	topicGroupList = list[inspect.ListedGroup]{name: "groups", columns: inspect.GroupColumns, by: "-lag"}
	offsetList     = list[inspect.GroupOffset]{columns: inspect.OffsetColumns, by: inspect.WorstFirst}
	memberList     = list[inspect.Member]{name: "members", columns: inspect.MemberColumns, by: "client"}
)

type groupListing = listing[inspect.ListedGroup]

func (r *request) groups() page {
	l := r.listGroups(groupList, inspect.Filter{Search: r.query.Get("q")})
	return page{Title: "Groups", template: "groups", data: l, Command: r.command("groups", "--list")}
}

func (r *request) listGroups(l list[inspect.ListedGroup], f inspect.Filter) groupListing {
	f.Troubles = map[string]string{}
	for _, g := range r.judge(false /* withHistory */).survey.Groups {
		if f.Of.Topic != "" {
			g = withinTopic(g, f.Of.Topic)
		}
		f.Troubles[g.ID] = brief(troubleOf(g))
	}
	return l.gather(r, inspect.Groups, f, r.unfencedBrokers(), group.OffsetsTopic)
}

// withinTopic leaves out what a group has in other topics. It changes nothing that g shares with others.
func withinTopic(g condition.GroupProgress, topic string) condition.GroupProgress {
	g.Backlogs = slices.DeleteFunc(slices.Clone(g.Backlogs), func(b condition.Backlog) bool { return b.Topic != topic })
	if g.Queue != nil {
		queue := *g.Queue
		queue.Holds = slices.DeleteFunc(slices.Clone(queue.Holds), func(h condition.Hold) bool { return h.Topic != topic })
		g.Queue = &queue
	}
	return g
}

// troubleOf returns a group's state in the words of the page of problems, or "" if that page has no reason to list it.
func troubleOf(g condition.GroupProgress) string {
	if row := (diagnosis.Finding{Group: &g}).Row(); row != nil {
		return cmp.Or(row.State, "behind")
	}
	if g.Queue != nil {
		return diagnosis.QueueState(g)
	}
	if g.Dropouts != nil {
		return "keeps rebalancing"
	}
	return diagnosis.WaitState(g)
}

// brief leaves out the member or the transaction that a group waits for, which the banner of the group's page names.
func brief(trouble string) string {
	state, _, _ := strings.Cut(trouble, " for ")
	return state
}

type groupPage struct {
	Coordinator int32
	Group       *inspect.GroupDetail
	// Trouble is the group's state on the page of problems, and Evidence has the facts behind it.
	Trouble, Evidence  string `json:",omitempty"`
	Pager, MemberPager pager
	Gaps               []string
}

// group takes the id from the query, because a path cannot hold every id.
func (r *request) group() page {
	id := r.query.Get("id")
	if p, denied := r.denied(acl.Describe, acl.ResourceGroup, id); denied {
		return p
	}
	offsets := r.img.Topics.ByName(group.OffsetsTopic)
	if offsets == nil || len(offsets.Partitions) == 0 {
		return notFound("There is no such group.")
	}
	p := groupPage{Coordinator: offsets.Partition(group.PartitionFor(id, int32(len(offsets.Partitions)))).Leader}
	out := page{Title: inspect.Clip(id), Parents: []link{{"Groups", "/groups"}}, template: "group", data: &p}
	if p.Coordinator < 0 {
		p.Gaps = []string{"The group's partition of " + group.OffsetsTopic + " has no leader."}
		return out
	}
	of := inspect.GroupPage{Viewer: r.viewer, ID: id, Members: memberList.page(r), Offsets: offsetList.page(r)}
	switch g, err := inspect.Group.Ask(r.ctx, r.node, p.Coordinator, of); {
	case err != nil:
		p.Gaps = []string{gap(p.Coordinator, err)}
	case g == nil:
		return notFound("There is no such group.")
	default:
		p.setGroup(r, g)
		out.Command = r.command(strings.Replace(g.Type, "classic", "consumer", 1)+"-groups", "--describe", "--group", shellWord(id))
	}
	return out
}

func (p *groupPage) setGroup(r *request, g *inspect.GroupDetail) {
	p.Group = g
	p.Pager, p.MemberPager = offsetList.pager(r, g.OffsetCount), memberList.pager(r, g.MemberCount)
	if g.MembersHidden {
		p.MemberPager.Total = p.MemberPager.Total.PartialIf(true)
		p.Gaps = append(p.Gaps, "The members are hidden: "+r.viewer.Principal+" needs Describe on all topics of the group.")
	}
	var offline []string
	for _, o := range g.Offsets {
		if state := r.img.Topics.Partition(o.Topic, o.Partition); state != nil && !state.HasLeader() {
			offline = append(offline, o.TopicPartition.String())
		}
	}
	if offline != nil {
		p.Gaps = append(p.Gaps, "The group cannot read "+strings.Join(offline, ", ")+", and its lag there is unknown, because there is no leader.")
	}
	if g.Progress == nil {
		p.Gaps = append(p.Gaps, "Not checked: whether the group is stuck.")
		return
	}
	p.Trouble = troubleOf(*g.Progress)
	if p.Trouble != "" {
		worst := *g.Progress
		worst.Lag = g.Lag.Value() // the same figure as beside the banner
		worst.IsLagPartial = !g.Lag.IsExact()
		worst.Backlogs = worst.Backlogs[:min(len(worst.Backlogs), 1)] // the table has the others
		if worst.Queue != nil {
			queue := *worst.Queue
			queue.Holds = queue.Holds[:min(len(queue.Holds), 1)]
			worst.Queue = &queue
		}
		lines := diagnosis.GroupHistory(worst)
		if r.access.MayCluster(acl.Describe) {
			lines = append(r.judge(false /* withHistory */).survey.RefusalHistory(worst), lines...)
		}
		p.Evidence = sentences(lines)
	}
}

// shellWord makes a name that a client chose safe to paste into a shell.
func shellWord(s string) string {
	if len(s) > 255 || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == '\'' || r == '\\' }) {
		return "GROUP"
	}
	return "'" + s + "'"
}
