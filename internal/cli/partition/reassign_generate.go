package partition

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/controller/placement"
	"github.com/ottla-io/ottla/internal/storage"
)

// assignment is which brokers have the replicas of partitions.
type assignment map[storage.TopicPartition][]int32

func generateReassignment(ctx context.Context, t *reassignment) error {
	brokers, topics, err := t.generateArguments()
	if err != nil {
		return err
	}
	current, unknown := t.assignmentOf(ctx, topics)
	if unknown != nil && len(current) == 0 {
		return unknown
	}
	dirs := t.dirsOf(ctx, current)
	racks, err := t.racksOf(ctx, brokers)
	if err != nil {
		return err
	}
	if unused := slices.DeleteFunc(brokers, func(id int32) bool { _, isLive := racks[id]; return isLive }); len(unused) > 0 {
		fmt.Fprintf(t.Err, "Warning: broker %s of --broker-list does not exist or is down, and gets no replica.\n", admin.JoinIDs(unused))
	}
	settled, err := t.settledAssignment(ctx, current)
	if err != nil {
		return err
	}
	proposed, err := propose(settled, racks)
	if err != nil {
		return err
	}
	fmt.Fprintf(t.Out, "Current partition replica assignment\n%s\n\n", current.json(dirs))
	fmt.Fprintf(t.Out, "Proposed partition reassignment configuration\n%s\n", proposed.json(nil))
	return unknown
}

// settledAssignment returns the replicas that some partitions will have once no reassignment runs. One ends as soon as
// its new replicas are in sync. So the tool needs the list of reassignments, and the right to that list, only if a
// partition has a replica outside the ISR.
func (t *reassignment) settledAssignment(ctx context.Context, partitions assignment) (assignment, error) {
	topics := slices.Collect(maps.Keys(admin.ByTopic(admin.SortedPartitions(partitions))))
	current, behind, err := t.replicasAndLag(ctx, topics)
	if err != nil || len(behind) == 0 {
		return current, err
	}
	running, err := t.Reassignments(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot tell how many replicas partition %s has, because one is not in sync and may belong to a reassignment; "+
			"wait until it is in sync, or list the reassignments, which needs Describe on the cluster: %w", slices.MinFunc(behind, storage.TopicPartition.Compare), err)
	}
	current, _, err = t.replicasAndLag(ctx, topics) // a reassignment may have ended before the listing
	for tp := range current {
		if m, isMoving := running[tp]; isMoving {
			current[tp] = m.Replicas
		}
	}
	return afterMoves(current, running), err
}

// replicasAndLag returns the replicas of topics, and the partitions with a replica outside the ISR.
func (t *reassignment) replicasAndLag(ctx context.Context, topics []string) (current assignment, behind []storage.TopicPartition, _ error) {
	current, described := assignment{}, t.DescribeTopics(ctx, topics)
	for name, topic := range described {
		for _, p := range topic.Value.Partitions {
			tp := storage.TopicPartition{Topic: name, Partition: p.Partition}
			current[tp] = p.Replicas
			if len(p.ISR) < len(p.Replicas) && len(p.Replicas) > 1 {
				behind = append(behind, tp)
			}
		}
	}
	return current, behind, described.Failures("topic")
}

// afterMoves leaves out the replicas that a running reassignment removes, which would count beside their successors.
func afterMoves(current assignment, running map[storage.TopicPartition]admin.Reassignment) assignment {
	settled := assignment{}
	for tp, replicas := range current {
		settled[tp] = slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return slices.Contains(running[tp].RemovingReplicas, id) })
	}
	return settled
}

// propose places each topic anew. Each partition keeps its number of replicas.
func propose(current assignment, racks map[int32]*string) (assignment, error) {
	proposed := assignment{}
	for topic, numbers := range admin.ByTopic(admin.SortedPartitions(current)) {
		most := 0
		for _, n := range numbers {
			most = max(most, len(current[storage.TopicPartition{Topic: topic, Partition: n}]))
		}
		placed, err := placement.Assign(racks, len(numbers), most, rand.IntN)
		if err != nil {
			return nil, err
		}
		for i, n := range numbers {
			tp := storage.TopicPartition{Topic: topic, Partition: n}
			proposed[tp] = placed[i][:len(current[tp])] // the placer takes the racks in turn, so a prefix is spread too
		}
	}
	return proposed, nil
}

// generateArguments reads the brokers to use and the topics to move.
func (t *reassignment) generateArguments() (brokers []int32, topics []string, err error) {
	file, err := readJSON(command.Text(t.cmd, "topics-to-move-json-file"))
	if err != nil {
		return nil, nil, err
	}
	for _, text := range strings.Split(command.Text(t.cmd, "broker-list"), ",") {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return nil, nil, plainError{fmt.Sprintf("--broker-list: %q is not a broker id", text)}
		}
		if slices.Contains(brokers, int32(id)) {
			return nil, nil, fmt.Errorf("--broker-list has broker %d twice", id)
		}
		brokers = append(brokers, int32(id))
	}
	if err := file.version(); err != nil {
		return brokers, nil, err
	}
	items, err := file.objects("topics")
	if err != nil {
		return nil, nil, err
	}
	for _, item := range items {
		topic, err := required(item, "topic", parseName)
		if err != nil {
			return nil, nil, err
		}
		if slices.Contains(topics, topic) {
			return nil, nil, fmt.Errorf("the file lists topic %s twice", topic)
		}
		topics = append(topics, topic)
	}
	return brokers, topics, nil
}

// assignmentOf is where the partitions of topics are. With an error it still returns those of the other topics.
func (t *reassignment) assignmentOf(ctx context.Context, topics []string) (assignment, error) {
	found, missing, err := t.lookUp(ctx, topics)
	if len(missing) > 0 {
		err = errors.Join(fmt.Errorf("topic %s does not exist", strings.Join(missing, ", ")), err)
	}
	return found, err
}

// lookUp is assignmentOf that tells the topics which do not exist from those that it cannot describe.
func (t *reassignment) lookUp(ctx context.Context, topics []string) (found assignment, missing []string, _ error) {
	found, described := assignment{}, t.DescribeTopics(ctx, topics)
	for _, name := range topics {
		topic, err := described.Get(name)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			missing = append(missing, name)
			delete(described, name)
		}
		for _, p := range topic.Partitions {
			found[storage.TopicPartition{Topic: name, Partition: p.Partition}] = p.Replicas
		}
	}
	return found, missing, described.Failures("topic")
}

// dirsOf are the directories in which replicas lie; those that move between directories lie in the old one.
func (t *reassignment) dirsOf(ctx context.Context, partitions assignment) map[replicaOf]string {
	states, err := t.replicaDirs(ctx, partitions)
	t.Warn(`unknown log directories are shown as "any"`, err)
	dirs := map[replicaOf]string{}
	for r, s := range states {
		if s.current != "" {
			dirs[r] = s.current
		}
	}
	return dirs
}

// replicaDir is where a replica lies, and where it moves to; empty is nowhere.
type replicaDir struct{ current, future string }

// replicaDirs asks the brokers of replicas for their directories. Brokers that are gone are left out.
func (t *reassignment) replicaDirs(ctx context.Context, partitions assignment) (map[replicaOf]replicaDir, error) {
	wanted := map[int32]bool{}
	for _, replicas := range partitions {
		for _, id := range replicas {
			wanted[id] = true
		}
	}
	found := map[replicaOf]replicaDir{}
	described := t.LogDirs(ctx, slices.Sorted(maps.Keys(wanted)))
	for id, dirs := range described {
		if errors.Is(dirs.Err, admin.ErrNodeDown) {
			delete(described, id)
		}
		for _, d := range dirs.Value {
			for _, dt := range d.Topics {
				for _, dp := range dt.Partitions {
					r := replicaOf{storage.TopicPartition{Topic: dt.Topic, Partition: dp.Partition}, id}
					at := found[r]
					if dp.IsFuture {
						at.future = d.Dir
					} else {
						at.current = d.Dir
					}
					found[r] = at
				}
			}
		}
	}
	return found, described.Failures("broker")
}

// racksOf are the racks of the brokers that are live. All have one, or none.
func (t *reassignment) racksOf(ctx context.Context, brokers []int32) (map[int32]*string, error) {
	cluster, err := t.DescribeCluster(ctx, admin.WithoutFenced)
	if err != nil {
		return nil, err
	}
	aware := !command.Given(t.cmd, "disable-rack-aware")
	racks := map[int32]*string{}
	without := 0
	for _, n := range cluster.Brokers {
		if !slices.Contains(brokers, n.NodeID) {
			continue
		}
		racks[n.NodeID] = nil
		if aware && n.Rack != nil {
			racks[n.NodeID] = n.Rack
		} else {
			without++
		}
	}
	if aware && without != 0 && without != len(racks) {
		return nil, errors.New("only some brokers have a rack; set broker.rack on all of them, or use --disable-rack-aware")
	}
	return racks, nil
}

// json is the assignment as a file of partitions, with the directories that are known.
func (a assignment) json(dirs map[replicaOf]string) string {
	type partition struct {
		Topic     string   `json:"topic"`
		Partition int32    `json:"partition"`
		Replicas  []int32  `json:"replicas"`
		LogDirs   []string `json:"log_dirs"`
	}
	file := struct {
		Version    int         `json:"version"`
		Partitions []partition `json:"partitions"`
	}{1, []partition{}}
	for _, tp := range admin.SortedPartitions(a) {
		p := partition{tp.Topic, tp.Partition, a[tp], []string{}}
		for _, id := range a[tp] {
			p.LogDirs = append(p.LogDirs, cmp.Or(dirs[replicaOf{tp, id}], anyDir))
		}
		file.Partitions = append(file.Partitions, p)
	}
	text, _ := json.Marshal(file) // strings and numbers
	return string(text)
}
