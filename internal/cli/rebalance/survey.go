package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

type partition struct {
	Topic string `json:"topic"`
	Index int32  `json:"partition"`
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", printable(p.Topic), p.Index) }

// survey is the cluster as the planner takes it, and what else the command needs to know of it.
type survey struct {
	balance.Cluster
	topicIDs map[string][16]byte
	rights   map[string]int32 // the operations that this user may perform on each topic
	// moving counts the partitions with a reassignment or a move between directories. lagging counts
	// the others that have a replica out of sync on a live broker.
	moving, lagging int
	replicas        map[int32]int // by broker, with those that are being added or removed
	lost            map[int32]int // by live broker: the replicas in its failed directories
	// skipped counts, by broker, the replicas of the partitions that --skip-offline leaves out.
	skipped   map[int32]int
	outOfSync map[int32]int // by live broker, without those that are being added
}

func (s *survey) broker(id int32) *balance.Broker {
	if i, ok := slices.BinarySearchFunc(s.Brokers, id,
		func(b balance.Broker, id int32) int { return cmp.Compare(b.ID, id) }); ok {
		return &s.Brokers[i]
	}
	return nil
}

// storedLog is one log that DescribeLogDirs reports.
type storedLog struct {
	broker int32
	dir    int16
	future bool
	size   int64
}

// disks is what the live brokers say about their directories.
type disks struct {
	dirs map[int32][]balance.Dir // sorted by path
	logs map[partition][]storedLog
}

// log returns the current or the future log of a partition on a broker.
func (d *disks) log(p partition, broker int32, future bool) (storedLog, bool) {
	for _, l := range d.logs[p] {
		if l.broker == broker && l.future == future {
			return l, true
		}
	}
	return storedLog{}, false
}

// describeDisks asks some live brokers about the logs of some partitions, or of all if only is nil.
// With an error it also returns what the other brokers said.
func (c *connection) describeDisks(ctx context.Context, ids []int32, only []partition) (*disks, error) {
	var topics []kmsg.DescribeLogDirsRequestTopic
	if only != nil {
		topics = []kmsg.DescribeLogDirsRequestTopic{}
	}
	for topic, indexes := range byTopic(only) {
		topics = append(topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: indexes})
	}
	described := make([][]kmsg.DescribeLogDirsResponseDir, len(ids))
	err := eachBroker(ids, func(i int, id int32) error {
		response, err := askBroker[*kmsg.DescribeLogDirsResponse](ctx, c, id, &kmsg.DescribeLogDirsRequest{Topics: topics})
		if err != nil {
			return err
		}
		if err := errorOf(response.ErrorCode, nil); err != nil {
			return fmt.Errorf("describe the directories of broker %d: %w", id, err)
		}
		described[i] = response.Dirs
		return nil
	})
	d := &disks{map[int32][]balance.Dir{}, map[partition][]storedLog{}}
	for i, dirs := range described {
		slices.SortFunc(dirs, func(a, b kmsg.DescribeLogDirsResponseDir) int { return strings.Compare(a.Dir, b.Dir) })
		for j, dir := range dirs {
			out := balance.Dir{Path: dir.Dir, Cordoned: dir.IsCordoned, Offline: dir.ErrorCode != 0}
			if dir.TotalBytes > 0 && dir.UsableBytes >= 0 && !out.Offline {
				out.Capacity, out.Used = dir.TotalBytes, max(0, dir.TotalBytes-dir.UsableBytes)
			}
			d.dirs[ids[i]] = append(d.dirs[ids[i]], out)
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					key := partition{t.Topic, p.Partition}
					d.logs[key] = append(d.logs[key], storedLog{ids[i], int16(j), p.IsFuture, p.Size})
				}
			}
		}
	}
	return d, err
}

func byTopic(partitions []partition) map[string][]int32 {
	indexes := map[string][]int32{}
	for _, p := range partitions {
		indexes[p.Topic] = append(indexes[p.Topic], p.Index)
	}
	return indexes
}

// reassignment is a running reassignment.
type reassignment struct{ target, adding, removing []int32 }

func (c *connection) reassignments(ctx context.Context) (map[partition]reassignment, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.TimeoutMillis = controllerTimeoutMillis
	response, err := ask[*kmsg.ListPartitionReassignmentsResponse](ctx, c, req)
	if err != nil {
		return nil, err
	}
	if err := errorOf(response.ErrorCode, response.ErrorMessage); err != nil {
		return nil, fmt.Errorf("list the reassignments: %w", err)
	}
	running := map[partition]reassignment{}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			target := slices.DeleteFunc(p.Replicas, func(id int32) bool { return slices.Contains(p.RemovingReplicas, id) })
			running[partition{t.Topic, p.Partition}] = reassignment{target, p.AddingReplicas, p.RemovingReplicas}
		}
	}
	return running, nil
}

// metadata describes some topics, or all if names is nil. It leaves out those that do not exist.
func (c *connection) metadata(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	if names != nil && len(names) == 0 {
		return nil, nil
	}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := ask[*kmsg.MetadataResponse](ctx, c, req)
	if err != nil {
		return nil, err
	}
	var topics []kmsg.MetadataResponseTopic
	var denied []string
	for _, t := range response.Topics {
		switch {
		case t.Topic == nil, hasCode(t.ErrorCode, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException):
		case hasCode(t.ErrorCode, kerr.TopicAuthorizationFailed):
			denied = append(denied, *t.Topic)
		case t.ErrorCode != 0:
			return nil, fmt.Errorf("describe topic %s: %w", printable(*t.Topic), errorOf(t.ErrorCode, nil))
		default:
			topics = append(topics, t)
		}
	}
	if len(denied) > 0 {
		return nil, topicRightsError("Describe", denied)
	}
	return topics, nil
}

func topicRightsError(missing string, topics []string) error {
	slices.Sort(topics)
	return fmt.Errorf("TOPIC_AUTHORIZATION_FAILED: this user lacks %s on %s (%s); add the ACLs with `ottla acls`",
		missing, plural.Count(len(topics), "topic"), some(topics, printable))
}

func (r *run) survey(ctx context.Context) (s *survey, err error) {
	err = r.retry(ctx, func() error {
		s, err = r.surveyOnce(ctx)
		return err
	})
	return s, err
}

func (r *run) surveyOnce(ctx context.Context) (*survey, error) {
	if err := r.refreshNodes(ctx); err != nil {
		return nil, err
	}
	// A reassignment that starts or ends while the metadata is read is in one of the two lists.
	running, err := r.reassignments(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := r.metadata(ctx, nil)
	if err != nil {
		return nil, err
	}
	d, err := r.describeDisks(ctx, r.liveBrokers(), nil)
	if err != nil {
		return nil, err
	}
	later, err := r.reassignments(ctx)
	if err != nil {
		return nil, err
	}
	maps.Copy(running, later)
	s := &survey{
		topicIDs: map[string][16]byte{}, rights: map[string]int32{}, replicas: map[int32]int{}, outOfSync: map[int32]int{},
		lost: map[int32]int{}, skipped: map[int32]int{},
	}
	for _, t := range topics {
		s.addTopic(t, d, running)
	}
	r.addBrokers(s, d)
	if err := r.checkHiddenTopics(ctx, s, d); err != nil {
		return nil, err
	}
	settings, err := r.topicSettings(ctx, r.Topics, "min.insync.replicas")
	for i := range s.Topics {
		if t := &s.Topics[i]; slices.Contains(r.Topics, t.Name) {
			t.Factor = r.Factor
			t.MinISR, _ = strconv.Atoi(settings[t.Name]["min.insync.replicas"].value) // 0 is unknown
		}
	}
	return s, err
}

func (s *survey) addTopic(t kmsg.MetadataResponseTopic, d *disks, running map[partition]reassignment) {
	s.topicIDs[*t.Topic], s.rights[*t.Topic] = t.TopicID, t.AuthorizedOperations
	topic := balance.Topic{Name: *t.Topic}
	for _, described := range t.Partitions {
		key := partition{topic.Name, described.Partition}
		moving, reassigning := running[key]
		p := balance.Partition{Index: key.Index, Leader: max(described.Leader, balance.NoLeader), Size: balance.UnknownSize}
		p.Pinned = reassigning || slices.ContainsFunc(d.logs[key], func(l storedLog) bool { return l.future })
		lagging := false
		for _, id := range described.Replicas {
			replica := balance.Replica{Broker: id, Dir: balance.UnknownDir, Leaving: slices.Contains(moving.removing, id)}
			offline := slices.Contains(described.OfflineReplicas, id) || d.dirs[id] == nil
			replica.OutOfSync = offline || !slices.Contains(described.ISR, id)
			if l, ok := d.log(key, id, false); ok {
				replica.Dir = l.dir
				if id == p.Leader || p.Leader == balance.NoLeader { // a new replica copies the leader's local log
					p.Size = max(p.Size, l.size)
				}
			} else if offline && slices.ContainsFunc(d.dirs[id], func(dir balance.Dir) bool { return dir.Offline }) {
				replica.Lost = true
				s.lost[id]++
			}
			if replica.OutOfSync && !offline && !slices.Contains(moving.adding, id) {
				s.outOfSync[id]++
				lagging = true
			}
			s.replicas[id]++
			p.Replicas = append(p.Replicas, replica)
		}
		if p.Pinned {
			s.moving++
		} else if lagging {
			s.lagging++
		}
		topic.Partitions = append(topic.Partitions, p)
	}
	s.Topics = append(s.Topics, topic)
}

// addBrokers adds the registered brokers, and those that are gone but still have replicas. Kafka's
// APIs do not say that a broker is sick, so one counts as sick if most of its replicas are out of sync.
func (r *run) addBrokers(s *survey, d *disks) {
	ids := slices.Collect(maps.Keys(s.replicas))
	for _, n := range r.nodes {
		ids = append(ids, n.NodeID)
	}
	slices.Sort(ids)
	hosts := map[int32]string{}
	for _, id := range slices.Compact(ids) {
		b := balance.Broker{ID: id, Drain: slices.Contains(r.Remove, id), Dirs: d.dirs[id]}
		if n := r.node(id); n != nil {
			if hosts[id] = n.Host; n.Rack != nil && !r.ignoreRacks {
				b.Rack = *n.Rack
			}
		}
		if !r.up(id) {
			b.Health = balance.Down
		} else if 2*s.outOfSync[id] > s.replicas[id] {
			b.Health = balance.Sick
		}
		b.Unlistable = r.node(id) == nil || cordoned(&b)
		s.Brokers = append(s.Brokers, b)
	}
	findSharedVolumes(d, hosts)
}

// checkHiddenTopics fails if the directories hold a topic that this user may not describe. A plan
// without it would leave replicas on a broker that it calls empty.
func (r *run) checkHiddenTopics(ctx context.Context, s *survey, d *disks) error {
	unlisted := map[string]bool{}
	for p := range d.logs {
		if _, listed := s.topicIDs[p.Topic]; !listed && p.Topic != "__cluster_metadata" {
			unlisted[p.Topic] = true
		}
	}
	if len(unlisted) == 0 {
		return nil
	}
	_, err := r.metadata(ctx, slices.Collect(maps.Keys(unlisted)))
	return err
}

// checkRequest finds the mistakes that show without a plan.
func (r *run) checkRequest(s *survey) error {
	var ids, withRack, withoutRack []int32
	for _, b := range s.Brokers {
		switch ids = append(ids, b.ID); {
		case b.Drain || b.Health == balance.Down:
		case b.Rack == "":
			withoutRack = append(withoutRack, b.ID)
		default:
			withRack = append(withRack, b.ID)
		}
	}
	for _, id := range r.Remove {
		if s.broker(id) == nil {
			return fmt.Errorf("broker %d is unknown: it is not registered and holds no replica; the cluster has %s", id,
				brokerNames(ids))
		}
	}
	for _, name := range r.Topics {
		if _, ok := s.topicIDs[name]; !ok {
			return fmt.Errorf("the cluster has no topic %s", printable(name))
		}
	}
	switch {
	case len(withRack)+len(withoutRack) == 0:
		return errors.New("too few brokers: no running broker would be left")
	case len(withRack) > 0 && len(withoutRack) > 0:
		return fmt.Errorf("only some brokers have a rack; set broker.rack on %s, or use --disable-rack-aware",
			brokerNames(withoutRack))
	}
	return nil
}

// checkRoom fails if a broker that a plain rebalance should fill stays empty for lack of disk space.
func (r *run) checkRoom(plan *balance.Result) error {
	var empty []int32
	for i, l := range plan.After {
		if plan.Before[i].Bytes+l.Bytes == 0 && slices.Contains(plan.Cramped, l.Broker) {
			empty = append(empty, l.Broker)
		}
	}
	if len(empty) == 0 || !r.onlyEvens() {
		return nil
	}
	return fmt.Errorf("cannot fill %s: too little disk space is left within %.0f%% of each volume; "+
		"free some or raise --max-disk-use, or set %s=* there to even out only the other brokers",
		brokerNames(empty), 100*r.planner.MaxFill, cordonKey)
}

// checkTopicRights fails unless this user may throttle the topics that move.
func (r *run) checkTopicRights(s *survey, moves []balance.Move) error {
	if r.throttle == noThrottle {
		return nil
	}
	var denied []string
	all := int32(1<<31 - 1)
	for _, t := range balance.ThrottlesFor(moves).Topics {
		if missingRights(s.rights[t.Topic], kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs) != "" {
			denied, all = append(denied, t.Topic), all&s.rights[t.Topic]
		}
	}
	if len(denied) == 0 {
		return nil
	}
	return topicRightsError(missingRights(all, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs), denied)
}
