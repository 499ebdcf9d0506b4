package health

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/uuid"
)

// This file makes a metadata image from what a broker tells any client. The rules for the metadata log
// then also work with Kafka, with few rights, and without an active controller.

const (
	minISRSetting = "min.insync.replicas"
	secondLook    = time.Second
)

// listing is a broker's view of the partitions.
type listing struct {
	*kmsg.MetadataResponse
	moves     map[diagnosis.Partition]admin.Reassignment
	described map[diagnosis.Partition]kmsg.DescribeTopicPartitionsResponseTopicPartition
}

func (s *way) readPartitions(ctx context.Context, source *visit, hasController bool) (err error) {
	client := s.client.Via(source.Address)
	var l listing
	if l.MetadataResponse, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, client); err != nil {
		return err
	}
	if len(l.topicsWith(isShort)) > 0 {
		s.HasUnknownMoves = !hasController || l.addMoves(ctx, client) != nil
	}
	if source.showsSettings && source.Report != nil {
		s.readProtection(ctx, client)
	}
	s.hasELR = l.addELR(ctx, client) == nil
	d := image.NewDelta(image.Empty)
	for _, r := range slices.Concat(l.brokerRecords(source.brokers), l.partitionRecords(), s.settingRecords(ctx, client, l.topicsWith(isShort))) {
		if err := d.Replay(r); err != nil {
			return err
		}
	}
	s.Image = d.Apply(image.Provenance{})
	s.minISR.Of = func(topic string) int {
		n, _ := strconv.Atoi(s.Image.Configs.Get(image.ResourceTopic, topic)[minISRSetting]) // 0 if it is unknown
		return n
	}
	return nil
}

func (s *way) readProtection(ctx context.Context, client *admin.Client) {
	var err error
	s.Protected, err = client.ConfigValues(ctx, kmsg.ConfigResourceTypeBroker, config.ProtectedTopicsKey, []string{""}).Get("")
	if err != nil {
		s.skip("the protected topics: %v", err)
	}
}

func isShort(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) }

func (l *listing) topicsWith(selected func(kmsg.MetadataResponseTopicPartition) bool) (names []string) {
	for _, t := range l.Topics {
		if slices.ContainsFunc(t.Partitions, selected) {
			names = append(names, *t.Topic)
		}
	}
	return names
}

// addMoves lists the reassignments, so that a replica that is being added is not reported as one that has fallen behind.
// That list comes from the controller, and the broker's metadata may be older. So if a replica seems to be behind,
// addMoves reads the metadata again a second later.
func (l *listing) addMoves(ctx context.Context, client *admin.Client) (err error) {
	if l.moves, err = client.Reassignments(ctx); err != nil {
		return err
	}
	if len(l.behind()) == 0 {
		return nil
	}
	if err := admin.Sleep(ctx, secondLook); err != nil {
		return err
	}
	fresh, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return err
	}
	earlier := l.MetadataResponse
	l.MetadataResponse = fresh
	l.addNewReplicas(earlier)
	return nil
}

// behind returns the replicas of unfenced brokers that are outside the ISR of a partition with a leader, and in no known move.
func (l *listing) behind() map[diagnosis.Partition][]int32 {
	all := map[diagnosis.Partition][]int32{}
	for _, t := range l.Topics {
		for _, p := range t.Partitions {
			name := diagnosis.Partition{Topic: *t.Topic, Partition: p.Partition}
			explained := slices.Concat(p.ISR, p.OfflineReplicas, l.moves[name].AddingReplicas)
			for _, id := range p.Replicas {
				if p.Leader >= 0 && !slices.Contains(explained, id) {
					all[name] = append(all[name], id)
				}
			}
		}
	}
	return all
}

// addNewReplicas counts a replica as being added if its partition did not have it in earlier metadata.
func (l *listing) addNewReplicas(earlier *kmsg.MetadataResponse) {
	behind := l.behind()
	for _, t := range earlier.Topics {
		for _, p := range t.Partitions {
			name := diagnosis.Partition{Topic: *t.Topic, Partition: p.Partition}
			if added := slices.DeleteFunc(behind[name], func(id int32) bool { return slices.Contains(p.Replicas, id) }); len(added) > 0 {
				l.moves[name] = admin.Reassignment{AddingReplicas: append(added, l.moves[name].AddingReplicas...)}
			}
		}
	}
}

func (l *listing) addELR(ctx context.Context, client *admin.Client) error {
	l.described = map[diagnosis.Partition]kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	// The ELR also decides whether the replicas that a move adds count toward the minimum.
	for _, name := range l.topicsWith(func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader < 0 || (len(l.moves) > 0 && isShort(p))
	}) {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
	}
	for len(req.Topics) > 0 {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				l.described[diagnosis.Partition{Topic: *t.Topic, Partition: p.Partition}] = p
			}
		}
		if resp.NextCursor == nil {
			break
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic, Partition: resp.NextCursor.Partition}
	}
	return nil
}

// brokerRecords returns a registration for each known broker, which is fenced if Metadata does not list the broker.
// Before Kafka 4.0, a fenced broker appears only in the partitions' lists of replicas.
func (l *listing) brokerRecords(registered []kmsg.DescribeClusterResponseBroker) (records []metadata.Record) {
	isFenced := map[int32]bool{}
	for _, b := range registered {
		isFenced[b.NodeID] = true
	}
	for _, t := range l.Topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				isFenced[id] = true
			}
		}
	}
	areAllFenced := admin.ListsFencedBrokers(l.MetadataResponse)
	for _, b := range l.Brokers {
		isFenced[b.NodeID] = areAllFenced
	}
	for id, fenced := range isFenced {
		records = append(records, &metadata.RegisterBrokerRecord{BrokerId: id, Fenced: fenced})
	}
	return records
}

func (l *listing) partitionRecords() (records []metadata.Record) {
	for i, t := range l.Topics {
		var id uuid.UUID // an old Kafka has none
		binary.BigEndian.PutUint64(id[:], uint64(i)+1)
		records = append(records, &metadata.TopicRecord{Name: *t.Topic, TopicId: id})
		for _, p := range t.Partitions {
			name := diagnosis.Partition{Topic: *t.Topic, Partition: p.Partition}
			records = append(records, &metadata.PartitionRecord{
				TopicId: id, PartitionId: p.Partition, Replicas: p.Replicas, Isr: p.ISR, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
				AddingReplicas: l.moves[name].AddingReplicas, RemovingReplicas: l.moves[name].RemovingReplicas,
				EligibleLeaderReplicas: l.described[name].EligibleLeaderReplicas, LastKnownElr: l.described[name].LastKnownELR,
				Directories: l.directories(p),
			})
		}
	}
	return records
}

// directories returns a directory id for each replica of a partition. It is DirLost if the replica is offline although
// its broker is not fenced, which means that its disk has failed.
func (l *listing) directories(p kmsg.MetadataResponseTopicPartition) []uuid.UUID {
	all := make([]uuid.UUID, len(p.Replicas))
	for i, id := range p.Replicas {
		if l.ControllerID >= 0 && slices.Contains(p.OfflineReplicas, id) && slices.ContainsFunc(l.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id }) {
			all[i] = uuid.DirLost
		}
	}
	return all
}

func (s *way) settingRecords(ctx context.Context, client *admin.Client, topics []string) (records []metadata.Record) {
	keys := []string{minISRSetting, explain.LeaderThrottle, explain.FollowerThrottle}
	var err error
	for topic, result := range client.DescribeConfigs(ctx, admin.ConfigQuery{Type: kmsg.ConfigResourceTypeTopic, Keys: keys}, topics) {
		err = cmp.Or(err, result.Err)
		for _, c := range result.Value {
			records = append(records, &metadata.ConfigRecord{ResourceType: int8(kmsg.ConfigResourceTypeTopic), ResourceName: topic, Name: c.Name, Value: c.Value})
		}
	}
	if err != nil {
		s.skip("%s of some topics: %v", minISRSetting, err)
	}
	return records
}
