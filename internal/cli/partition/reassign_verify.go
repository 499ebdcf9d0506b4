package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

func verifyReassignment(ctx context.Context, t *reassignment) error {
	p, err := t.readPlan()
	if err != nil {
		return err
	}
	if command.Given(t.cmd, "wait") {
		return t.waitAndVerify(ctx, p)
	}
	return t.verify(ctx, p)
}

// verify prints the state of a plan, and removes the throttles if nothing moves any more.
func (t *reassignment) verify(ctx context.Context, p *plan) error {
	current, err := t.Reassignments(ctx)
	if err != nil {
		return err
	}
	unknown := t.printProgress(ctx, p, current)
	states, err := t.moveStates(ctx, p)
	if err != nil {
		return errors.Join(unknown, err)
	}
	moving := false
	var lines []string
	for _, s := range states {
		moving = moving || s.future != ""
		lines = append(lines, s.String())
		if _, isReassigned := current[s.TopicPartition]; !isReassigned && cmp.Or(s.future, s.current) != s.target {
			t.markOffPlan()
		}
	}
	fmt.Fprintln(t.Out, strings.Join(lines, "\n"))
	if len(current) > 0 || moving || command.Given(t.cmd, "preserve-throttles") {
		return unknown
	}
	return errors.Join(unknown, t.clearThrottles(ctx, p))
}

// markOffPlan notes a replica that is neither at its place in the plan, nor on its way there. This part of --verify only
// reads, so it keeps its exit code under the name of Kafka's script.
func (t *reassignment) markOffPlan() {
	if !t.AsKafka {
		t.MarkIncomplete()
	}
}

// printProgress tells of each partition of the plan whether it has the replicas that it was to get.
func (t *reassignment) printProgress(ctx context.Context, p *plan, current map[storage.TopicPartition]admin.Reassignment) error {
	fmt.Fprintln(t.Out, "Status of partition reassignment:")
	now, missing, err := t.lookUp(ctx, p.topics())
	for _, tp := range admin.SortedPartitions(p.replicas) {
		switch _, ok := current[tp]; {
		case ok:
			fmt.Fprintf(t.Out, "Reassignment of partition %s is still in progress.\n", tp)
		case now[storage.TopicPartition{Topic: tp.Topic}] == nil && !slices.Contains(missing, tp.Topic): // err names it
		case slices.Equal(now[tp], p.replicas[tp]):
			fmt.Fprintf(t.Out, "Reassignment of partition %s is completed.\n", tp)
		default:
			fmt.Fprintf(t.Out, "There is no active reassignment of partition %s, but replica set is %s rather than %s.\n",
				tp, admin.JoinIDs(now[tp]), admin.JoinIDs(p.replicas[tp]))
			t.markOffPlan()
		}
	}
	return err
}

// moveState is where a replica is that was to lie in a certain directory.
type moveState struct {
	replicaOf
	replicaDir
	target string
	found  bool // the broker says where it is
}

// String is a line of --verify.
func (s moveState) String() string {
	switch {
	case !s.found:
		return fmt.Sprintf("Partition %s cannot be found in any live log directory on broker %d.", s.TopicPartition, s.broker)
	case s.current == "":
		return fmt.Sprintf("Partition %s is not found in any live log dir on broker %d. There is likely an offline log directory on the broker.",
			s.TopicPartition, s.broker)
	case s.future == s.target:
		return fmt.Sprintf("Reassignment of replica %s is still in progress.", s.replicaOf)
	case s.future != "":
		return fmt.Sprintf("Partition %s on broker %d is being moved to log dir %s instead of %s.", s.TopicPartition, s.broker, s.future, s.target)
	case s.current == s.target:
		return fmt.Sprintf("Reassignment of replica %s completed successfully.", s.replicaOf)
	}
	return fmt.Sprintf("Partition %s on broker %d is not being moved from log dir %s to %s.", s.TopicPartition, s.broker, s.current, s.target)
}

// moveStates are those of the replicas for which the plan names a directory, by broker.
func (t *reassignment) moveStates(ctx context.Context, p *plan) ([]moveState, error) {
	wanted := assignment{}
	for r := range p.dirs {
		wanted[r.TopicPartition] = append(wanted[r.TopicPartition], r.broker)
	}
	dirs, err := t.replicaDirs(ctx, wanted)
	if err != nil {
		return nil, err
	}
	var states []moveState
	for r, target := range p.dirs {
		at, found := dirs[r]
		states = append(states, moveState{r, at, target, found})
	}
	slices.SortFunc(states, func(a, b moveState) int { return a.replicaOf.compare(b.replicaOf) })
	return states, nil
}

// clearThrottles takes the limits away from all brokers, and from the topics of the plan: which brokers took part is not known any more.
func (t *reassignment) clearThrottles(ctx context.Context, p *plan) error {
	brokers, err := t.BrokerIDs(ctx)
	if err != nil {
		return err
	}
	for _, replicas := range p.replicas {
		brokers = append(brokers, replicas...)
	}
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)
	fmt.Fprintf(t.Out, "Clearing broker-level throttles on broker%s %s\n", plural(len(brokers)), admin.JoinIDs(brokers))
	down, err := t.setWhereUp(ctx, kmsg.ConfigResourceTypeBroker, sameFor(brokers, configValues{leaderRate: nil, followerRate: nil, dirsRate: nil}))
	if len(down) > 0 && t.mayBeThrottled(ctx, p) {
		t.warnOfDown(down)
		t.MarkIncomplete()
	}
	topics := p.topics()
	fmt.Fprintf(t.Out, "Clearing topic-level throttles on topic%s %s\n", plural(len(topics)), strings.Join(topics, ","))
	changes := map[string]configValues{}
	for _, topic := range topics {
		changes[topic] = configValues{leaderReplicas: nil, followerReplicas: nil}
	}
	return errors.Join(err, t.set(ctx, kmsg.ConfigResourceTypeTopic, changes))
}

// mayBeThrottled reports whether a plan may have a throttle. --throttle lists replicas in the topics' settings, but a
// throttle for moves between directories shows only on their broker.
func (t *reassignment) mayBeThrottled(ctx context.Context, p *plan) bool {
	for _, listed := range t.ConfigValues(ctx, kmsg.ConfigResourceTypeTopic, leaderReplicas, p.topics()) {
		if listed.Err != nil || listed.Value != "" {
			return true
		}
	}
	return len(p.dirs) > 0
}

func cancelReassignment(ctx context.Context, t *reassignment) error {
	p, err := t.readPlan()
	if err != nil {
		return err
	}
	current, err := t.Reassignments(ctx)
	if err != nil {
		return err
	}
	active := assignment{}
	for _, tp := range p.partitions {
		if m := current[tp]; len(m.AddingReplicas)+len(m.RemovingReplicas) > 0 {
			active[tp] = nil
		}
	}
	if len(active) == 0 {
		fmt.Fprintln(t.Out, "None of the specified partition reassignments are active.")
	} else {
		cancelled, err := t.alterAssignments(ctx, active, "these reassignments could not be canceled:")
		if len(cancelled) > 0 {
			fmt.Fprintf(t.Out, "Successfully cancelled partition reassignment%s for: %s\n", plural(len(cancelled)), joinedPartitions(cancelled))
		}
		if err != nil {
			return err
		}
	}
	states, err := t.moveStates(ctx, p)
	if err != nil {
		return err
	}
	back := map[replicaOf]string{}
	for _, s := range states {
		if s.future != "" {
			back[s.replicaOf] = s.current
		}
	}
	if len(back) == 0 {
		fmt.Fprint(t.Out, "None of the specified partition moves are active.") // no end of the line there either
	} else if err := t.move(ctx, back); err != nil {
		return err
	}
	if command.Given(t.cmd, "preserve-throttles") {
		return nil
	}
	return t.clearThrottles(ctx, p)
}
