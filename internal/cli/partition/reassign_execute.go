package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/duration"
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
	current, err := t.Reassignments(ctx)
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
	if err := t.checkPlanTiering(ctx, p, before); err != nil {
		return err
	}
	dirs := t.dirsOf(ctx, before)
	fmt.Fprintf(t.Out, "Current partition replica assignment\n\n%s\n\nSave this to use as the --reassignment-json-file option during rollback\n",
		before.json(dirs))
	t.warnBelowMinISR(ctx, p, current, before)
	if err := t.throttle(ctx, p, current, before); err != nil {
		return err
	}
	started, err := t.alterAssignments(ctx, p.replicas, "these partitions could not be reassigned:")
	if len(started) > 0 {
		fmt.Fprintf(t.Out, "Successfully started partition reassignment%s for %s\n", plural(len(started)), joinedPartitions(started))
	}
	if err != nil {
		return err
	}
	if err := t.move(ctx, p.dirs); err != nil || !command.Given(t.cmd, "wait") {
		return err
	}
	return t.waitAndVerify(ctx, p)
}

func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}

func joinedPartitions[V any](of map[storage.TopicPartition]V) string {
	return strings.ReplaceAll(joinPartitions(admin.SortedPartitions(of)), ", ", ",")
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
				return nil, fmt.Errorf("broker %d does not exist or is down", id)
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

// alterAssignments gives partitions other replicas; nil cancels what is under way. It returns the changes that were
// made, and an error with a line for each of the others.
func (t *reassignment) alterAssignments(ctx context.Context, changes assignment, head string) (done assignment, _ error) {
	route := admin.ToAny[storage.TopicPartition](t.Client, admin.PartitionsPerRequest)
	results := admin.Each(ctx, route, admin.SortedPartitions(changes), func(n admin.Node, partitions []storage.TopicPartition, out partitionResults) error {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.TimeoutMillis = duration.Int32Millis(t.Timeout)
		req.AllowReplicationFactorChange = !command.Given(t.cmd, "disallow-replication-factor-change")
		for _, tp := range partitions {
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
				req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: tp.Topic})
			}
			rt := &req.Topics[len(req.Topics)-1]
			rt.Partitions = append(rt.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: tp.Partition, Replicas: changes[tp]})
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		err = admin.AnswerError(resp.ErrorCode, resp.ErrorMessage)
		for _, at := range resp.Topics {
			for _, ap := range at.Partitions {
				out.Set(storage.TopicPartition{Topic: at.Topic, Partition: ap.Partition}, admin.Done{}, cmp.Or(err, admin.AnswerError(ap.ErrorCode, ap.ErrorMessage)))
			}
		}
		return err
	})
	done, lines := maps.Clone(changes), []string{head}
	for _, tp := range admin.SortedPartitions(results) {
		if err := results[tp].Err; err != nil {
			delete(done, tp)
			lines = append(lines, fmt.Sprintf("%s: %v", tp, err))
		}
	}
	if len(done) < len(changes) {
		return done, plainError{strings.Join(lines, "\n")}
	}
	return done, nil
}

// move begins moves between directories. A broker that is to get the replica first takes a while until it can.
func (t *reassignment) move(ctx context.Context, dirs map[replicaOf]string) error {
	timeoutMs, err := command.Int64(t.cmd, "timeout")
	if err != nil {
		return err
	}
	pending := slices.SortedFunc(maps.Keys(dirs), replicaOf.compare)
	route := admin.ToNodes(t.Client, func(r replicaOf) int32 { return r.broker })
	results := admin.Results[replicaOf, admin.Done]{}
	deadline := time.Now().Add(duration.Millis(timeoutMs))
	for tries := 0; ; tries++ {
		maps.Copy(results, admin.Singly(ctx, route, pending, func(n admin.Node, r replicaOf) (admin.Done, error) {
			return admin.Done{}, moveOne(ctx, n, r, dirs[r])
		}))
		for _, r := range pending {
			if results[r].Err == nil {
				fmt.Fprintf(t.Out, "Successfully started moving log directory to %s for replica %s with broker %d \n", dirs[r], r.TopicPartition, r.broker)
			}
		}
		pending = slices.DeleteFunc(pending, func(r replicaOf) bool { return !errors.Is(results[r].Err, errNoReplicaYet) })
		if len(pending) == 0 || time.Now().After(deadline) || !admin.Pause(ctx, tries) {
			return results.Failures("cannot move replica")
		}
	}
}

var errNoReplicaYet = plainError{"the directory move did not start in time; raise --timeout"}

// moveOne asks a broker to move its replica to a directory.
func moveOne(ctx context.Context, n admin.Node, r replicaOf, dir string) error {
	topics := []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: r.Topic, Partitions: []int32{r.Partition}}}
	resp, err := (&kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir, Topics: topics}}}).RequestWith(ctx, n)
	if err != nil {
		return err
	}
	for _, at := range resp.Topics {
		for _, ap := range at.Partitions {
			err = admin.AnswerError(ap.ErrorCode, nil)
		}
	}
	if errors.Is(err, kerr.ReplicaNotAvailable) {
		return errNoReplicaYet
	}
	if err != nil {
		return fmt.Errorf("its broker refuses the directory %q:\n%w", dir, err) // Kafka's tool has the cause on its own line
	}
	return nil
}

// The settings that limit reassignments: of brokers, in bytes a second, and of topics, the replicas that count.
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	dirsRate         = "replica.alter.log.dirs.io.max.bytes.per.second"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// throttle limits what the plan is about to move, if it is asked to.
func (t *reassignment) throttle(ctx context.Context, p *plan, current map[storage.TopicPartition]admin.Reassignment, before assignment) error {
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
func movement(p *plan, current map[storage.TopicPartition]admin.Reassignment, before assignment) (topics map[string]configValues, brokers []int32) {
	from, to := assignment{}, assignment{}
	for tp, m := range current {
		from[tp] = slices.DeleteFunc(slices.Clone(m.Replicas), func(id int32) bool { return slices.Contains(m.AddingReplicas, id) })
		to[tp] = m.AddingReplicas
	}
	for _, tp := range p.partitions {
		if from[tp] == nil {
			from[tp] = before[tp]
		}
		to[tp] = slices.DeleteFunc(slices.Clone(p.replicas[tp]), func(id int32) bool { return slices.Contains(from[tp], id) })
	}
	numbers := admin.ByTopic(admin.SortedPartitions(from))
	replicas := func(of assignment, topic string) *string {
		var list []string
		for _, p := range numbers[topic] {
			for _, id := range of[storage.TopicPartition{Topic: topic, Partition: p}] {
				list = append(list, fmt.Sprintf("%d:%d", p, id))
			}
		}
		slices.Sort(list)
		if text := strings.Join(list, ","); len(text) <= math.MaxInt16 {
			return &text
		}
		return new("*") // no setting can be longer, and a throttle slows only the replicas that are not in sync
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

// set changes the throttles of topics or brokers. It only warns of a broker that is down: that takes no change, and
// moving its replicas away must stay possible.
func (t *reassignment) set(ctx context.Context, kind kmsg.ConfigResourceType, values map[string]configValues) error {
	down, err := t.setWhereUp(ctx, kind, values)
	t.warnOfDown(down)
	return err
}

func (t *reassignment) warnOfDown(brokers []string) {
	for _, id := range brokers {
		fmt.Fprintf(t.Err, "Warning: broker %s is down, so its throttle stays as it is. If it returns, run --verify again.\n", id)
	}
}

// setWhereUp is set without the warning. It returns the brokers that are down.
func (t *reassignment) setWhereUp(ctx context.Context, kind kmsg.ConfigResourceType, values map[string]configValues) (down []string, _ error) {
	changes := map[string][]admin.ConfigChange{}
	for name := range values {
		for _, key := range slices.Sorted(maps.Keys(values[name])) {
			c := admin.ConfigChange{Name: key, Value: values[name][key], Op: kmsg.IncrementalAlterConfigOpSet}
			if c.Value == nil {
				c.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			changes[name] = append(changes[name], c)
		}
	}
	results := t.AlterConfigs(ctx, kind, changes)
	for _, name := range slices.Sorted(maps.Keys(results)) {
		if errors.Is(results[name].Err, admin.ErrNodeDown) {
			down = append(down, name)
			delete(results, name)
		}
	}
	return down, results.Report(t.Client, "Changed the throttle of", strings.ToLower(kind.String()))
}
