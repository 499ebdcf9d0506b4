package partition

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

func executeReassignment(ctx context.Context, t *reassignment) error {
	p, err := t.readPlan()
	if err != nil {
		return err
	}
	if err := p.check(); err != nil {
		return err
	}
	current, err := t.current(ctx)
	if err != nil {
		return err
	}
	if len(current) > 0 && !command.Given(t.cmd, "additional") {
		return plainError{"another reassignment is running; " +
			"wait for it, or use --additional to start this one too or to change the throttle"}
	}
	before, err := t.existing(ctx, p)
	if err != nil {
		return err
	}
	dirs, err := t.dirsOf(ctx, before)
	if err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option during rollback\n",
		before.json(dirs))
	t.warnBelowMinISR(ctx, p, current, before)
	if err := t.throttle(ctx, p, current, before); err != nil {
		return err
	}
	changes := assignment{}
	for _, tp := range p.partitions {
		changes[tp] = p.replicas[tp]
	}
	if problems, err := t.alterAssignments(ctx, changes); err != nil || len(problems) > 0 {
		return errors.Join(err, problemsOf("these partitions could not be reassigned:", problems))
	}
	fmt.Fprintf(t.Out, "Successfully started partition reassignment%s for %s\n", plural(len(changes)), joinedPartitions(changes))
	if err := t.move(ctx, p.dirs); err != nil || !command.Given(t.cmd, "wait") {
		return err
	}
	return t.waitAndVerify(ctx, p)
}

// problemsOf are errors of partitions, one a line.
func problemsOf(head string, problems map[storage.TopicPartition]error) error {
	if len(problems) == 0 {
		return nil
	}
	for _, tp := range admin.SortedPartitions(problems) {
		head += fmt.Sprintf("\n%s: %v", tp, problems[tp])
	}
	return plainError{head}
}

func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}

func joinedPartitions[V any](of map[storage.TopicPartition]V) string {
	return strings.ReplaceAll(joinPartitions("", admin.SortedPartitions(of), ""), ", ", ",")
}

// existing is where the partitions of a plan are now. All must exist, as must the brokers that are to have them.
func (t *reassignment) existing(ctx context.Context, p *plan) (assignment, error) {
	live, err := t.BrokerIDs(ctx)
	if err != nil {
		return nil, err
	}
	for _, tp := range p.partitions {
		for _, id := range p.replicas[tp] {
			if !slices.Contains(live, id) {
				return nil, fmt.Errorf("broker %d does not exist", id)
			}
		}
	}
	all, err := t.assignmentOf(ctx, p.topics())
	if err != nil {
		return nil, err
	}
	found := assignment{}
	for _, tp := range p.partitions {
		if all[tp] == nil {
			return nil, fmt.Errorf("partition %s does not exist", tp)
		}
		found[tp] = all[tp]
	}
	return found, nil
}

// alterAssignments gives partitions other replicas; nil cancels what is under way.
func (t *reassignment) alterAssignments(ctx context.Context, changes assignment) (map[storage.TopicPartition]error, error) {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = int32(t.Timeout.Milliseconds())
	req.AllowReplicationFactorChange = !command.Given(t.cmd, "disallow-replication-factor-change")
	for _, tp := range admin.SortedPartitions(changes) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			rt := kmsg.NewAlterPartitionAssignmentsRequestTopic()
			rt.Topic = tp.Topic
			req.Topics = append(req.Topics, rt)
		}
		rp := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		rp.Partition, rp.Replicas = tp.Partition, changes[tp]
		rt := &req.Topics[len(req.Topics)-1]
		rt.Partitions = append(rt.Partitions, rp)
	}
	answer, err := t.Ask(ctx, "alterPartitionReassignments", req)
	if err != nil {
		return nil, err
	}
	altered := answer.(*kmsg.AlterPartitionAssignmentsResponse)
	problems := map[storage.TopicPartition]error{}
	for _, at := range altered.Topics {
		for _, ap := range at.Partitions {
			if err := admin.AnswerError(ap.ErrorCode, ap.ErrorMessage); err != nil {
				problems[storage.TopicPartition{Topic: at.Topic, Partition: ap.Partition}] = err
			}
		}
	}
	return problems, admin.AnswerError(altered.ErrorCode, altered.ErrorMessage)
}

// move begins moves between directories. A broker that is to get the replica first takes a while until it can.
func (t *reassignment) move(ctx context.Context, dirs map[replicaOf]string) error {
	timeoutMs, err := command.Int64(t.cmd, "timeout")
	if err != nil {
		return err
	}
	pending := make([]replicaOf, 0, len(dirs))
	for r := range dirs {
		pending = append(pending, r)
	}
	slices.SortFunc(pending, replicaOf.compare)
	for began := time.Now(); ; {
		var left []replicaOf
		for _, r := range pending {
			begun, err := t.moveOne(ctx, r, dirs[r])
			if err != nil {
				return err
			}
			if !begun {
				left = append(left, r)
				continue
			}
			fmt.Fprintf(t.Out, "Successfully started moving log directory to %s for replica %s with broker %d \n", dirs[r], r.TopicPartition, r.broker)
		}
		if pending = left; len(pending) == 0 {
			return nil
		}
		if time.Since(began) >= time.Duration(timeoutMs)*time.Millisecond {
			names := make([]string, len(pending))
			for i, r := range pending {
				names[i] = r.String()
			}
			return plainError{"the directory move of " + strings.Join(names, ",") + " did not start in time; raise --timeout"}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// moveOne asks a broker to move its replica to a directory; begun is false if that has none yet.
func (t *reassignment) moveOne(ctx context.Context, r replicaOf, dir string) (begun bool, err error) {
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	rd := kmsg.NewAlterReplicaLogDirsRequestDir()
	rd.Dir = dir
	rt := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
	rt.Topic, rt.Partitions = r.Topic, []int32{r.Partition}
	rd.Topics = append(rd.Topics, rt)
	req.Dirs = append(req.Dirs, rd)
	answer, err := t.AskNode(ctx, r.broker, "alterReplicaLogDirs", req)
	if err != nil {
		return false, err
	}
	for _, at := range answer.(*kmsg.AlterReplicaLogDirsResponse).Topics {
		for _, ap := range at.Partitions {
			if ap.ErrorCode == replicaNotAvailable {
				return false, nil
			}
			if err := admin.AnswerError(ap.ErrorCode, nil); err != nil {
				return false, fmt.Errorf("cannot move replica %s to another directory:\n%w", r, err)
			}
		}
	}
	return true, nil
}

// replicaNotAvailable is the code of REPLICA_NOT_AVAILABLE.
const replicaNotAvailable = 9

// The settings that limit reassignments: of brokers, in bytes a second, and of topics, the replicas that count.
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	dirsRate         = "replica.alter.log.dirs.io.max.bytes.per.second"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// throttle limits what the plan is about to move, if it is asked to.
func (t *reassignment) throttle(ctx context.Context, p *plan, current map[storage.TopicPartition]moving, before assignment) error {
	between, err := command.Int64(t.cmd, "throttle")
	if err != nil {
		return err
	}
	within, err := command.Int64(t.cmd, "replica-alter-log-dirs-throttle")
	if err != nil {
		return err
	}
	if between < 0 && within < 0 {
		return nil
	}
	fmt.Fprintln(t.Out, "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.")
	if between >= 0 {
		topics, brokers := movement(p, current, before)
		if err := t.set(ctx, kmsg.ConfigResourceTypeTopic, topics); err != nil {
			return err
		}
		rate := kmsg.StringPtr(strconv.FormatInt(between, 10))
		if err := t.set(ctx, kmsg.ConfigResourceTypeBroker, sameFor(brokers, configValues{leaderRate: rate, followerRate: rate})); err != nil {
			return err
		}
		fmt.Fprintf(t.Out, "The inter-broker throttle limit was set to %d B/s\n", between)
	}
	if within >= 0 {
		var brokers []int32
		for r := range p.dirs {
			brokers = append(brokers, r.broker)
		}
		rate := kmsg.StringPtr(strconv.FormatInt(within, 10))
		if err := t.set(ctx, kmsg.ConfigResourceTypeBroker, sameFor(brokers, configValues{dirsRate: rate})); err != nil {
			return err
		}
		fmt.Fprintf(t.Out, "The replica-alter-dir throttle limit was set to %d B/s\n", within)
	}
	return nil
}

// movement says between which replicas data will flow, as settings of the topics, and which brokers take part. What moves already counts, too.
func movement(p *plan, current map[storage.TopicPartition]moving, before assignment) (topics map[string]configValues, brokers []int32) {
	from, to := assignment{}, assignment{}
	for tp, m := range current {
		from[tp] = slices.DeleteFunc(slices.Clone(m.replicas), func(id int32) bool { return slices.Contains(m.adding, id) })
		to[tp] = m.adding
	}
	for _, tp := range p.partitions {
		if from[tp] == nil {
			from[tp] = before[tp]
		}
		to[tp] = slices.DeleteFunc(slices.Clone(p.replicas[tp]), func(id int32) bool { return slices.Contains(from[tp], id) })
	}
	replicas := func(of assignment, topic string) *string {
		var list []string
		for tp, ids := range of {
			for _, id := range ids {
				if tp.Topic == topic {
					list = append(list, fmt.Sprintf("%d:%d", tp.Partition, id))
				}
			}
		}
		slices.Sort(list)
		return kmsg.StringPtr(strings.Join(list, ","))
	}
	topics = map[string]configValues{}
	for tp := range from {
		if topics[tp.Topic] == nil {
			topics[tp.Topic] = configValues{leaderReplicas: replicas(from, tp.Topic), followerReplicas: replicas(to, tp.Topic)}
		}
		brokers = append(append(brokers, from[tp]...), to[tp]...)
	}
	return topics, brokers
}

// configValues are settings by key; nil takes one away.
type configValues map[string]*string

// sameFor gives some brokers the same settings.
func sameFor(brokers []int32, values configValues) map[string]configValues {
	all := map[string]configValues{}
	for _, id := range brokers {
		all[strconv.Itoa(int(id))] = values
	}
	return all
}

// set changes settings of several resources of a type.
func (t *reassignment) set(ctx context.Context, kind kmsg.ConfigResourceType, changes map[string]configValues) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		r := kmsg.NewIncrementalAlterConfigsRequestResource()
		r.ResourceType, r.ResourceName = kind, name
		for _, key := range slices.Sorted(maps.Keys(changes[name])) {
			c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			c.Name, c.Value, c.Op = key, changes[name][key], kmsg.IncrementalAlterConfigOpSet
			if c.Value == nil {
				c.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			r.Configs = append(r.Configs, c)
		}
		req.Resources = append(req.Resources, r)
	}
	return t.AlterConfigs(ctx, req)
}
