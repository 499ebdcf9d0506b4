package group

import (
	"context"
	"errors"
	"fmt"
	"net"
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
	coordinator         kadm.BrokerDetail
	epoch, targetEpoch  int32
	members             []memberView
	streams             kmsg.StreamsGroupDescribeResponseGroup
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

// described asks for groups, by id. Those of the new protocol are asked for first, as they are no others in the end.
func (t *groupTool) described(ctx context.Context, ids []string) ([]groupView, error) {
	var views []groupView
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	for _, id := range ids {
		var view groupView
		err := admin.Patiently(ctx, func() (err error) { // the first question about groups makes their topic
			view, err = t.view(ctx, id)
			return err
		})
		if err != nil {
			return nil, err
		}
		views = append(views, view)
	}
	return views, nil
}

func (t *groupTool) view(ctx context.Context, id string) (groupView, error) {
	switch t.kind {
	case shareKind:
		return t.shareView(ctx, id)
	case streamsKind:
		return t.streamsView(ctx, id)
	}
	v := groupView{id: id, epoch: -1, targetEpoch: -1}
	found, err := t.adm.DescribeConsumerGroups(ctx, id)
	if g := found[id]; err == nil && g.Err == nil && g.Group != "" {
		v.state, v.assignor, v.coordinator, v.epoch, v.targetEpoch = g.State, g.AssignorName, g.Coordinator, g.Epoch, g.AssignmentEpoch
		for _, m := range g.Members {
			v.members = append(v.members, memberView{m.MemberID, orEmpty(m.InstanceID), m.ClientHost, m.ClientID,
				m.MemberEpoch, m.MemberType, m.Assignment, m.TargetAssignment})
		}
		return v, nil
	}
	classic, err := t.adm.DescribeGroups(ctx, id)
	if err != nil {
		return v, err
	}
	g := classic[id]
	if g.Err != nil {
		if errors.Is(g.Err, kerr.GroupIDNotFound) {
			return v, admin.Error{Code: kerr.GroupIDNotFound.Code, Text: fmt.Sprintf("Group %s not found.", id)}
		}
		return v, g.Err
	}
	v.state, v.assignor, v.coordinator = g.State, g.Protocol, g.Coordinator
	for _, m := range g.Members {
		assigned := kadm.TopicsSet{}
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, topic := range a.Topics {
				assigned.Add(topic.Topic, topic.Partitions...)
			}
		}
		v.members = append(v.members, memberView{m.MemberID, orEmpty(m.InstanceID), m.ClientHost, m.ClientID, -1, -1, assigned, nil})
	}
	return v, nil
}

func orEmpty(text *string) string {
	if text == nil {
		return ""
	}
	return *text
}

func describeGroups(ctx context.Context, t *groupTool) error {
	ids, err := t.groups(ctx)
	if err != nil {
		return err
	}
	views, err := t.described(ctx, ids)
	if err != nil {
		return err
	}
	for _, v := range views {
		switch {
		case command.Given(t.cmd, "state"):
			if t.announce(v) {
				t.printState(v)
			}
		case command.Given(t.cmd, "members"):
			if t.announce(v); len(v.members) > 0 {
				t.printMembers(v)
			}
		default:
			rows, err := t.offsetRows(ctx, v)
			if err != nil {
				return err
			}
			if t.announce(v) && len(rows) > 1 {
				printColumns(t, rows)
			}
		}
	}
	return nil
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
	for _, row := range rows {
		fmt.Fprintf(t.Out, "\n%s", strings.Join(row, " "))
	}
	fmt.Fprintln(t.Out)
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
func (t *groupTool) offsetRows(ctx context.Context, v groupView) ([][]string, error) {
	committed, err := t.committed(ctx, v.id)
	if err != nil {
		return nil, err
	}
	type line struct {
		tp     storage.TopicPartition
		member memberView
	}
	var lines []line
	free := map[storage.TopicPartition]bool{}
	for tp := range committed {
		free[tp] = true
	}
	members := slices.Clone(v.members)
	slices.SortStableFunc(members, func(a, b memberView) int { return b.size() - a.size() })
	for _, m := range members {
		assigned := map[storage.TopicPartition]bool{}
		m.assigned.Each(func(topic string, partition int32) {
			assigned[storage.TopicPartition{Topic: topic, Partition: partition}] = true
		})
		for _, tp := range admin.SortedPartitions(assigned) {
			lines = append(lines, line{tp, m})
			delete(free, tp)
		}
	}
	for _, tp := range admin.SortedPartitions(free) {
		lines = append(lines, line{tp, memberView{}})
	}
	partitions := make([]storage.TopicPartition, len(lines))
	for i, l := range lines {
		partitions[i] = l.tp
	}
	ends, err := t.offsetsOf(ctx, partitions, admin.OffsetTimes["latest"])
	if err != nil {
		return nil, err
	}
	verbose := command.Given(t.cmd, "verbose")
	columns := []column{{-15, "GROUP"}, {-15, "TOPIC"}, {10, "PARTITION"}, {15, "LEADER-EPOCH"},
		{15, "CURRENT-OFFSET"}, {15, "LOG-END-OFFSET"}, {15, "LAG"}, {-15, "CONSUMER-ID"}, {-15, "HOST"}, {0, "CLIENT-ID"}}
	var rows [][]string
	for _, l := range lines {
		epoch, offset, lag := "-", "-", "-"
		if c, ok := committed[l.tp]; ok {
			epoch, offset, lag = epochText(c.LeaderEpoch), strconv.FormatInt(c.At, 10), strconv.FormatInt(ends[l.tp]-c.At, 10)
		}
		rows = append(rows, []string{v.id, l.tp.Topic, strconv.Itoa(int(l.tp.Partition)), epoch, offset, strconv.FormatInt(ends[l.tp], 10), lag,
			orDash(l.member.id), orDash(l.member.host), orDash(l.member.client)})
	}
	if !verbose { // without LEADER-EPOCH
		columns = slices.Delete(columns, 3, 4)
		for i := range rows {
			rows[i] = slices.Delete(rows[i], 3, 4)
		}
	}
	return table(columns, rows), nil
}

// committed are the offsets of a group.
func (t *groupTool) committed(ctx context.Context, id string) (map[storage.TopicPartition]kadm.Offset, error) {
	if t.kind == shareKind {
		return t.shareStarts(ctx, id)
	}
	var fetched kadm.OffsetResponses
	err := admin.Patiently(ctx, func() (err error) {
		fetched, err = t.adm.FetchOffsets(ctx, id)
		return err
	})
	if err != nil {
		return nil, err
	}
	offsets := map[storage.TopicPartition]kadm.Offset{}
	for topic, partitions := range fetched {
		for partition, o := range partitions {
			if o.Err != nil {
				return nil, o.Err
			}
			if o.At >= 0 {
				offsets[storage.TopicPartition{Topic: topic, Partition: partition}] = o.Offset
			}
		}
	}
	return offsets, nil
}

func (t *groupTool) printMembers(v groupView) {
	columns := []column{{-15, "GROUP"}, {-15, "CONSUMER-ID"}, {-17, "GROUP-INSTANCE-ID"}, {-15, "HOST"}, {-15, "CLIENT-ID"}, {15, "#PARTITIONS"}}
	var rows [][]string
	static, classic, consumer := false, false, false
	for _, m := range v.members {
		static = static || m.instance != ""
		classic, consumer = classic || m.upgraded == 0, consumer || m.upgraded == 1
	}
	verbose, mixed := command.Given(t.cmd, "verbose"), classic && consumer
	if verbose {
		columns = append(columns, column{15, "CURRENT-EPOCH"}, column{-20, "CURRENT-ASSIGNMENT"},
			column{15, "TARGET-EPOCH"}, column{-20, "TARGET-ASSIGNMENT"})
	}
	if verbose && mixed {
		columns = append(columns, column{0, "UPGRADED"})
	}
	for _, m := range v.members {
		row := []string{v.id, m.id, m.instance, m.host, m.client, strconv.Itoa(m.size())}
		if verbose {
			row = append(row, epochText(m.epoch), assignmentText(m.assigned), epochText(v.targetEpoch), assignmentText(m.target))
		}
		if verbose && mixed {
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
	if verbose {
		end = ""
	}
	fmt.Fprintln(t.Out)
	for _, row := range table(columns, rows) {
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
	c := v.coordinator
	coordinator := fmt.Sprintf("%s  (%d)", net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))), c.NodeID)
	columns := []column{{-15, "GROUP"}, {-25, "COORDINATOR (ID)"}, {20, "ASSIGNMENT-STRATEGY"}, {20, "STATE"},
		{15, "GROUP-EPOCH"}, {25, "TARGET-ASSIGNMENT-EPOCH"}, {0, "#MEMBERS"}}
	row := []string{v.id, coordinator, orDash(v.assignor), v.state, epochText(v.epoch), epochText(v.targetEpoch), strconv.Itoa(len(v.members))}
	if !command.Given(t.cmd, "verbose") {
		columns, row = slices.Delete(columns, 4, 6), slices.Delete(row, 4, 6)
	}
	printColumns(t, table(columns, [][]string{row}))
}
