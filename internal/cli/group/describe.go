package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// groupView is what the tool shows of a group, whichever protocol it speaks. Epochs of groups of the classic protocol are -1.
type groupView struct {
	id, state, assignor string
	coordinator         admin.Node
	epoch, targetEpoch  int32
	members             []memberView
	streams             kmsg.StreamsGroupDescribeResponseGroup
	partitions          []partitionProgress // set by addProgress
	err                 error               // why the group or its offsets are unknown
}

type memberView struct {
	id, instance, host, client string
	epoch                      int32
	upgraded                   int8 // -1: it does not matter
	assigned, target           kadm.TopicsSet
}

// size is the number of partitions that a member has.
func (m memberView) size() int {
	n := 0
	for _, partitions := range m.assigned {
		n += len(partitions)
	}
	return n
}

type groupViews = admin.Results[string, groupView]

// described describes groups of the tool's type, by id.
func (t *groupTool) described(ctx context.Context, ids []string) []groupView {
	results := admin.Each(ctx, t.Coordinators(admin.Groups), ids, func(n admin.Node, ids []string, out groupViews) error {
		return t.describeBatch(ctx, n, ids, out)
	})
	var views []groupView
	for _, id := range slices.Sorted(maps.Keys(results)) {
		v, err := results.Get(id)
		v.id, v.err = id, err
		views = append(views, v)
	}
	return views
}

func (t *groupTool) describeBatch(ctx context.Context, n admin.Node, ids []string, out groupViews) error {
	switch t.kind {
	case shareKind:
		return shareViews(ctx, n, ids, out)
	case streamsKind:
		return t.streamsViews(ctx, n, ids, out)
	}
	return consumerViews(ctx, n, ids, out)
}

// views describes the groups that the flags name. With an error it still returns those that it has found.
func (t *groupTool) views(ctx context.Context) ([]groupView, error) {
	ids, err := t.groups(ctx)
	return t.described(ctx, ids), err
}

// failures names the groups that have an error.
func (t *groupTool) failures(views []groupView) error {
	results := admin.Results[string, admin.Done]{}
	for _, v := range views {
		results.Set(v.id, admin.Done{}, v.err)
	}
	if t.namesOneGroup() {
		return results.Err("group")
	}
	return results.Failures("group")
}

// consumerViews asks for groups of the consumer protocol, and then for the others as classic groups.
func consumerViews(ctx context.Context, n admin.Node, ids []string, out groupViews) error {
	resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: ids}).RequestWith(ctx, n)
	if errors.Is(err, kerr.UnsupportedVersion) {
		return classicViews(ctx, n, ids, out)
	}
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if g.ErrorCode == kerr.GroupIDNotFound.Code || g.ErrorCode == kerr.UnsupportedVersion.Code {
			continue
		}
		v := groupView{state: g.State, assignor: g.AssignorName, coordinator: n, epoch: g.Epoch, targetEpoch: g.AssignmentEpoch}
		for _, m := range g.Members {
			v.members = append(v.members, memberView{m.MemberID, orEmpty(m.InstanceID), m.ClientHost, m.ClientID,
				m.MemberEpoch, m.MemberType, setOf(m.Assignment), setOf(m.TargetAssignment)})
		}
		sortMembers(v.members)
		out.Set(g.Group, v, admin.AnswerError(g.ErrorCode, g.ErrorMessage))
	}
	return classicViews(ctx, n, slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		_, isDescribed := out[id]
		return isDescribed
	}), out)
}

func setOf(a kmsg.Assignment) (set kadm.TopicsSet) {
	for _, topic := range a.TopicPartitions {
		set.Add(topic.Topic, topic.Partitions...)
	}
	return set
}

// sortMembers puts the static members first.
func sortMembers(members []memberView) {
	const last = "\xff"
	slices.SortFunc(members, func(a, b memberView) int {
		return cmp.Or(cmp.Compare(cmp.Or(a.instance, last), cmp.Or(b.instance, last)), cmp.Compare(a.id, b.id))
	})
}

func classicViews(ctx context.Context, n admin.Node, ids []string, out groupViews) error {
	if len(ids) == 0 {
		return nil
	}
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: ids}).RequestWith(ctx, n)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		v := groupView{state: g.State, assignor: g.Protocol, coordinator: n, epoch: -1, targetEpoch: -1}
		for _, m := range g.Members {
			var assigned kadm.TopicsSet
			var a kmsg.ConsumerMemberAssignment
			if g.ProtocolType == "consumer" {
				_ = a.ReadFrom(m.MemberAssignment) // it is empty during a rebalance
			}
			for _, topic := range a.Topics {
				assigned.Add(topic.Topic, topic.Partitions...)
			}
			v.members = append(v.members, memberView{m.MemberID, orEmpty(m.InstanceID), m.ClientHost, m.ClientID, -1, -1, assigned, nil})
		}
		sortMembers(v.members)
		if g.ErrorCode == kerr.GroupIDNotFound.Code {
			g.ErrorMessage = new(fmt.Sprintf("Group %s not found.", g.Group))
		}
		out.Set(g.Group, v, admin.AnswerError(g.ErrorCode, g.ErrorMessage))
	}
	return nil
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

// description is all that --describe shows: the groups, and their partitions unless a flag asks for another view.
func (t *groupTool) description(ctx context.Context) ([]groupView, error) {
	views, err := t.views(ctx)
	if len(command.GivenOf(t.cmd, "state", "members", "topology")) == 0 {
		t.addProgress(ctx, views, t.kind == streamsKind)
	}
	return views, errors.Join(err, t.failures(views))
}

func describeGroups(ctx context.Context, t *groupTool) error {
	views, err := t.description(ctx)
	for _, v := range views {
		switch {
		case v.err != nil:
		case command.Given(t.cmd, "state"):
			if t.announce(v) {
				t.printState(v)
			}
		case command.Given(t.cmd, "members"):
			if t.announce(v); len(v.members) > 0 {
				t.printMembers(v)
			}
		default:
			if t.announce(v) && len(v.partitions) > 0 {
				printColumns(t, t.offsetRows(v))
			}
		}
	}
	t.LeaveOut("the lag is unknown", partitionFailures(views))
	return err
}

// announce says what is odd about the state of a group; false if it does not exist any more.
func (t *groupTool) announce(v groupView) bool {
	switch v.state {
	case "Dead":
		groupError(t.Streams, fmt.Sprintf("Consumer group '%s' does not exist.", v.id))
		return false
	case "Empty":
		fmt.Fprintf(t.Err, "\nConsumer group '%s' has no active members.\n", v.id)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		fmt.Fprintf(t.Err, "\nWarning: Consumer group '%s' is rebalancing.\n", v.id)
	}
	return true
}

// column is one of a table: its least width, and its title.
type column struct {
	width int
	title string
}

// printColumns writes rows, the titles first, each behind a line break; columns without a width are as wide as their text.
func printColumns(t *groupTool, rows [][]string) {
	fmt.Fprintln(t.Out)
	t.printLines(rows)
}

// table pads the cells of rows to their columns. Those whose width is negative grow with what is in them.
func table(columns []column, rows [][]string) [][]string {
	all := make([][]string, 0, len(rows)+1)
	titles := make([]string, len(columns))
	for i, c := range columns {
		titles[i] = c.title
		if c.width < 0 {
			columns[i].width = -c.width
			for _, row := range rows {
				columns[i].width = max(columns[i].width, len(row[i]))
			}
		}
	}
	for _, row := range append([][]string{titles}, rows...) {
		padded := make([]string, len(row))
		for i, cell := range row {
			padded[i] = fmt.Sprintf("%-*s", columns[i].width, cell)
		}
		all = append(all, padded)
	}
	return all
}

// offsetRows are how far a group has read: first what its members have, then what nobody has.
func (t *groupTool) offsetRows(v groupView) [][]string {
	var rows [][]string
	add := func(p partitionProgress, m memberView) {
		lag := "-"
		if p.offset >= 0 && p.end >= 0 {
			lag = strconv.FormatInt(p.lag, 10)
		}
		rows = append(rows, []string{v.id, p.Topic, numberText(p.Partition), numberText(p.leaderEpoch), numberText(p.offset), numberText(p.end), lag,
			orDash(m.id), orDash(m.host), orDash(m.client)})
	}
	byPartition := map[storage.TopicPartition]partitionProgress{}
	for _, p := range v.partitions {
		byPartition[p.TopicPartition] = p
	}
	members := slices.Clone(v.members)
	slices.SortStableFunc(members, func(a, b memberView) int { return b.size() - a.size() })
	for _, m := range members {
		m.assigned.Sorted().Each(func(topic string, p int32) { add(byPartition[storage.TopicPartition{Topic: topic, Partition: p}], m) })
	}
	for _, p := range v.partitions {
		if p.owner == "" {
			add(p, memberView{})
		}
	}
	return t.grid([]column{{-15, "GROUP"}, {-15, "TOPIC"}, {10, "PARTITION"}, {15, "+LEADER-EPOCH"},
		{15, "CURRENT-OFFSET"}, {15, "LOG-END-OFFSET"}, {15, "LAG"}, {-15, "CONSUMER-ID"}, {-15, "HOST"}, {0, "CLIENT-ID"}}, rows)
}

func (t *groupTool) printMembers(v groupView) {
	columns := []column{{-15, "GROUP"}, {-15, "CONSUMER-ID"}, {-17, "GROUP-INSTANCE-ID"}, {-15, "HOST"}, {-15, "CLIENT-ID"}, {15, "#PARTITIONS"},
		{15, "+CURRENT-EPOCH"}, {-20, "+CURRENT-ASSIGNMENT"}, {15, "+TARGET-EPOCH"}, {-20, "+TARGET-ASSIGNMENT"}}
	var rows [][]string
	static, classic, consumer := false, false, false
	for _, m := range v.members {
		static = static || m.instance != ""
		classic, consumer = classic || m.upgraded == 0, consumer || m.upgraded == 1
	}
	mixed := classic && consumer
	if mixed {
		columns = append(columns, column{0, "+UPGRADED"})
	}
	for _, m := range v.members {
		row := []string{v.id, m.id, m.instance, m.host, m.client, strconv.Itoa(m.size()),
			numberText(m.epoch), assignmentText(m.assigned), numberText(v.targetEpoch), assignmentText(m.target)}
		if mixed {
			row = append(row, strconv.FormatBool(m.upgraded == 1))
		}
		rows = append(rows, row)
	}
	if !static {
		columns = slices.Delete(columns, 2, 3)
		for i := range rows {
			rows[i] = slices.Delete(rows[i], 2, 3)
		}
	}
	end := " "
	if command.Given(t.cmd, "verbose") {
		end = ""
	}
	fmt.Fprintln(t.Out)
	for _, row := range t.grid(columns, rows) {
		fmt.Fprintf(t.Out, "%s%s\n", strings.Join(row, " "), end)
	}
}

// assignmentText is what a member has, as orders:0,1;prices:2.
func assignmentText(assigned kadm.TopicsSet) string {
	var topics []string
	for _, topic := range assigned.Sorted() {
		topics = append(topics, topic.Topic+":"+admin.JoinIDs(topic.Partitions))
	}
	return orDash(strings.Join(topics, ";"))
}

func (t *groupTool) printState(v groupView) {
	coordinator := fmt.Sprintf("%s  (%d)", v.coordinator.Address, v.coordinator.ID)
	columns := []column{{-15, "GROUP"}, {-25, "COORDINATOR (ID)"}, {20, "ASSIGNMENT-STRATEGY"}, {20, "STATE"},
		{15, "+GROUP-EPOCH"}, {25, "+TARGET-ASSIGNMENT-EPOCH"}, {0, "#MEMBERS"}}
	row := []string{v.id, coordinator, orDash(v.assignor), v.state, numberText(v.epoch), numberText(v.targetEpoch), strconv.Itoa(len(v.members))}
	printColumns(t, t.grid(columns, [][]string{row}))
}
