package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// targets are where the offsets of one group are to go.
type targets = map[storage.TopicPartition]int64

// resetOffsets plans for all groups, and only then changes any. It sends absolute offsets, so that a retry
// does not shift twice. The table has exactly the partitions that were changed.
func resetOffsets(ctx context.Context, t *groupTool) error {
	out := t.Out
	if command.Given(t.cmd, "export") { // a remark among the rows would make them unreadable
		t.Out = t.Err
		defer func() { t.Out = out }()
	}
	views, unlisted := t.views(ctx)
	t.refuseStreamsGroups(ctx, views)
	views = t.resettable(views)
	if command.Given(t.cmd, "force") && command.Given(t.cmd, "execute") {
		t.settleAll(ctx, views)
	}
	if len(healthyIDs(views)) == 0 && (unlisted != nil || len(views) > 0) {
		return errors.Join(unlisted, t.failures(views))
	}
	plan, err := t.planReset(ctx, views)
	if err == nil {
		err = t.fitToLogs(ctx, views, plan)
	}
	if err != nil {
		return err
	}
	if command.Given(t.cmd, "execute") {
		err = t.executeReset(ctx, views, plan)
	}
	var rows [][]string
	for _, v := range views {
		for _, tp := range admin.SortedPartitions(plan[v.id]) {
			rows = append(rows, []string{v.id, tp.Topic, strconv.Itoa(int(tp.Partition)), strconv.FormatInt(plan[v.id][tp], 10)})
		}
	}
	err = errors.Join(unlisted, t.failures(views), err)
	switch {
	case err != nil && len(rows) == 0:
	case command.Given(t.cmd, "export"):
		writePlan(out, rows, t.namesOneGroup())
		t.LeaveOut("the export is incomplete", err)
		if t.kind == "" && ctx.Err() == nil { // that tool would print the error among the rows
			return nil
		}
	case t.kind == streamsKind:
		printColumns(t, table([]column{{30, "GROUP"}, {30, "TOPIC"}, {10, "PARTITION"}, {15, "NEW-OFFSET"}}, rows))
	default:
		printColumns(t, table([]column{{-15, "GROUP"}, {-15, "TOPIC"}, {10, "PARTITION"}, {0, "NEW-OFFSET"}}, rows))
	}
	return err
}

// resettable names the groups that have members, unless --force is given, and returns the others.
func (t *groupTool) resettable(views []groupView) (rest []groupView) {
	for _, v := range views {
		if isNotFound(v.err) && t.kind != streamsKind { // only its members can create a streams group
			v.err = nil
		} else if v.isRunning() && !command.Given(t.cmd, "force") {
			groupError(t.Streams, fmt.Sprintf("Assignments can only be reset if the group '%s' is inactive, but the current state is %s.", v.id, v.state))
			if t.kind != shareKind {
				t.Tell("Stop the group's members, or add --force, which makes them rejoin and go on from the new offsets.")
			}
			continue
		}
		rest = append(rest, v)
	}
	return rest
}

// planReset returns the chosen partitions of each group, with the offset that the flags and the group give, or -1.
func (t *groupTool) planReset(ctx context.Context, views []groupView) (plan map[string]targets, err error) {
	if command.Given(t.cmd, "from-file") {
		plan, err = t.readPlan()
		if err != nil {
			return nil, err
		}
		return plan, t.checkPlanScope(ctx, views, plan)
	}
	var number int64
	for _, flag := range command.GivenOf(t.cmd, "to-offset", "shift-by") {
		number, err = command.Int64(t.cmd, flag)
	}
	if refusal := checkOffset(number); refusal != nil && command.Given(t.cmd, "to-offset") {
		return nil, command.Usagef("--to-offset: %v", refusal)
	}
	var partitions []storage.TopicPartition
	_, allTopics := topicFlags(t.kind)
	if err == nil && !command.Given(t.cmd, allTopics) {
		partitions, err = t.topicPartitions(ctx)
	}
	if err != nil {
		return nil, err
	}
	t.addOffsets(ctx, views)
	plan = map[string]targets{}
	for i, v := range views {
		if command.Given(t.cmd, allTopics) {
			partitions, err = t.resetScope(ctx, v)
			if err != nil {
				return nil, err
			}
		}
		if v.err == nil {
			plan[v.id], views[i].err = t.planGroup(v, partitions, number)
		}
		if command.IsUsage(views[i].err) {
			return nil, views[i].err
		}
	}
	return plan, nil
}

func (t *groupTool) planGroup(v groupView, partitions []storage.TopicPartition, number int64) (targets, error) {
	to := targets{}
	for _, tp := range partitions {
		current := partitionProgress{offset: -1}
		i, hasOffset := slices.BinarySearchFunc(v.partitions, tp, partitionProgress.Compare)
		if hasOffset {
			current = v.partitions[i]
		}
		switch {
		case current.err != nil:
			return nil, fmt.Errorf("partition %s: %w", tp, current.err)
		case !hasOffset && t.kind == streamsKind && !v.reads(tp.Topic):
			fmt.Fprintf(t.Out, "\nError: One or more topics are not part of the group '%s'.", v.id)
			t.MarkIncomplete()
			return nil, nil
		case command.Given(t.cmd, "to-offset"):
			to[tp] = number
		case command.Given(t.cmd, "shift-by") && current.offset < 0:
			return nil, command.Usagef("partition %s has no committed offset for --shift-by in group %s, so no group was reset; "+
				"reset it with --to-offset instead", tp, v.id)
		default:
			to[tp] = current.offset + number
		}
	}
	return to, nil
}

// fitToLogs completes a plan with the offsets of the logs. A group with a partition whose offsets are unknown
// fails as a whole, so that its reset can be repeated.
func (t *groupTool) fitToLogs(ctx context.Context, views []groupView, plan map[string]targets) error {
	times := []int64{earliest, latest}
	if len(command.GivenOf(t.cmd, "to-datetime", "by-duration")) > 0 {
		when, err := t.resetTime()
		if err != nil {
			return err
		}
		times = append(times, max(when.UnixMilli(), 0))
	}
	all := targets{}
	for _, id := range healthyIDs(views) {
		maps.Copy(all, plan[id])
	}
	logs := t.offsetsAt(ctx, admin.SortedPartitions(all), times...)
	t.checkInternalTopics(views)
	for i, v := range views {
		results, to := partitionResults{}, plan[v.id]
		for _, tp := range admin.SortedPartitions(to) {
			start, end := logs[earliest][tp], logs[latest][tp]
			atTime := logs[times[len(times)-1]][tp]
			results.Set(tp, admin.Done{}, cmp.Or(start.Err, end.Err, atTime.Err))
			switch {
			case results[tp].Err != nil, command.Given(t.cmd, "to-current") && to[tp] >= 0:
			case command.Given(t.cmd, "to-earliest"):
				to[tp] = start.Value
			case command.Given(t.cmd, "to-latest"), command.Given(t.cmd, "to-current"):
				to[tp] = end.Value
			case len(times) == 2:
				to[tp] = t.intoLog(v.id, tp, to[tp], start.Value, end.Value)
			case atTime.Value < 0:
				fmt.Fprintf(t.Out, "\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", tp.Partition, tp.Topic)
				to[tp] = end.Value
			default:
				to[tp] = atTime.Value
			}
		}
		views[i].err = cmp.Or(v.err, results.Failures("partition"))
		if views[i].err != nil {
			delete(plan, v.id)
		}
	}
	return nil
}

// intoLog returns the nearest offset that a log has. If the user has written another one, standard error says so.
func (t *groupTool) intoLog(id string, tp storage.TopicPartition, offset, start, end int64) int64 {
	nearest := max(start, min(offset, end))
	if nearest != offset && !command.Given(t.cmd, "shift-by") {
		fmt.Fprintf(t.Err, "Warning: partition %s has the offsets %d to %d, so group %s gets %d instead of %d.\n", tp, start, end, id, nearest, offset)
	}
	return nearest
}

// executeReset stores the new offsets, and leaves in the plan those that are confirmed. It then deletes the
// internal topics that the flags name.
func (t *groupTool) executeReset(ctx context.Context, views []groupView, plan map[string]targets) error {
	store := admin.CommitOffsets
	if t.kind == shareKind {
		store = alterShareOffsets
	}
	stored := map[string]partitionResults{}
	for _, id := range healthyIDs(views) {
		if plan[id] != nil {
			stored[id] = partitionResults{}
		}
	}
	isOpen := func(id string, tp storage.TopicPartition) bool {
		result, isKnown := stored[id][tp]
		return !isKnown || result.Err != nil
	}
	results := admin.Singly(ctx, t.Coordinators(admin.Groups), slices.Sorted(maps.Keys(stored)), func(n admin.Node, id string) (admin.Done, error) {
		commit := func() error {
			if hasMembers(stored[id].Failures("partition")) { // they may have committed over the offsets that were stored
				clear(stored[id])
			}
			open := slices.DeleteFunc(admin.SortedPartitions(plan[id]), func(tp storage.TopicPartition) bool { return !isOpen(id, tp) })
			for batch := range slices.Chunk(open, offsetsPerRequest(id)) {
				if err := store(ctx, n, id, batch, plan[id], stored[id]); err != nil {
					return err
				}
			}
			return stored[id].Failures("partition")
		}
		if command.Given(t.cmd, "force") {
			return admin.Done{}, t.commitByForce(ctx, n, forcedReset{id, plan[id], stored[id], commit})
		}
		return admin.Done{}, commit()
	})
	var tried []groupView
	for i, v := range views {
		if stored[v.id] != nil {
			views[i].err = results[v.id].Err
			tried = append(tried, views[i])
			maps.DeleteFunc(plan[v.id], func(tp storage.TopicPartition, _ int64) bool { return isOpen(v.id, tp) })
		}
	}
	return t.deleteInternalTopics(ctx, tried)
}

// offsetsPerRequest is lower for a long group id, since a broker counts each offset once more for each 256 bytes of it.
func offsetsPerRequest(id string) int { return max(1, admin.PartitionsPerRequest/(1+len(id)/256)) }
