//go:build interop

package tools

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// withMembers is asked while a transaction is open and each group has a member.
const withMembers = `
% groups --list
groups --list --share
groups --list --streams
groups --list --consumer
groups --list --group-type consumer --protocol consumer
consumer-groups --describe --group c --members --verbose
consumer-groups --describe --group c --state --verbose
consumer-groups --describe --group c
consumer-groups --list --type --state
share-groups --list
share-groups --list --state
share-groups --describe --group s --members --verbose
share-groups --describe --group s --members
share-groups --describe --group s --state
share-groups --describe --group s --state --verbose
share-groups --describe --group s
streams-groups --list
streams-groups --list --state
streams-groups --describe --group app --state
streams-groups --describe --group app --state --verbose
streams-groups --describe --group app --members
streams-groups --describe --group app --members --verbose
streams-groups --describe --group app
streams-groups --describe --group app --topology
transactions list
# transactions describe --transactional-id x
# transactions describe-producers --topic t --partition 0
transactions find-hanging --topic t
transactions forceTerminateTransaction --transactionalId x
~ transactions list
`

// withoutMembers follows when the members have left. It lacks what streams-groups of Kafka 4.4.0 cannot do: describe
// a stopped application's offsets, and reset a partition without a commit. test/applications has those.
const withoutMembers = `
consumer-groups --reset-offsets --group c --topic t --by-duration PT1H --execute
consumer-groups --reset-offsets --group c --from-file FILES/plan.csv --execute
consumer-groups --describe --group c --verbose
consumer-groups --delete --group c
share-groups --reset-offsets --group s --topic t --to-earliest --execute
share-groups --reset-offsets --group s --all-topics --to-latest --dry-run
share-groups --describe --group s --verbose
share-groups --describe --group s --state
share-groups --delete-offsets --group s --topic t
share-groups --describe --group s
share-groups --delete --group s
streams-groups --reset-offsets --group app --input-topic t --to-offset 1 --execute
streams-groups --reset-offsets --group app --all-input-topics --shift-by 1 --dry-run
streams-groups --delete-offsets --group app --input-topic t
streams-groups --delete --group app
groups --list
`

// heartbeats sends a heartbeat with the given epoch to a consumer, a share and a streams group. It
// fails unless all were accepted and, if they join, got an assignment.
func heartbeats(ctx context.Context, to *kgo.Client, epoch int32) error {
	topics, none := []string{"t"}, []kmsg.TaskIDs{}
	c, errC := (&kmsg.ConsumerGroupHeartbeatRequest{
		Group: "c", MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}).RequestWith(ctx, to)
	s, errS := (&kmsg.ShareGroupHeartbeatRequest{GroupID: "s", MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: topics}).RequestWith(ctx, to)
	req := &kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: "m", MemberEpoch: epoch, ProcessID: kmsg.StringPtr("p"), ActiveTasks: none, StandbyTasks: none, WarmupTasks: none}
	if epoch == 0 {
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: topics}}}
	}
	app, err := req.RequestWith(ctx, to.SeedBrokers()[0]) // franz-go does not route this API
	if err := errors.Join(errC, errS, err); err != nil {
		return err
	}
	if c.ErrorCode|s.ErrorCode|app.ErrorCode == 0 &&
		(epoch < 0 || s.Assignment != nil && len(s.Assignment.TopicPartitions) > 0 && len(app.ActiveTasks) > 0) {
		return nil
	}
	return fmt.Errorf("unexpected responses: %+v, %+v, %+v", c, s, app)
}

// busySide is one node with an open transaction. beat sends heartbeats until they succeed.
func busySide(t *testing.T, jvm *servertest.JVM) (s *side, beat func(epoch int32)) {
	settings := []string{"group.streams.initial.rebalance.delay.ms=0", "group.share.assignment.interval.ms=0"}
	for _, kind := range []string{"consumer", "share", "streams"} {
		settings = append(settings, "group."+kind+".session.timeout.ms=900000", "group."+kind+".max.session.timeout.ms=900000")
	}
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		settings = append(settings, topic+".num.partitions=1", topic+".replication.factor=1")
	}
	node := servertest.New(t, settings...)
	node.Format(t)
	node.Start(t)
	s = &side{name: "Ottla", jvm: jvm, files: t.TempDir(), nodes: []*servertest.Cluster{node, node}, names: strings.NewReplacer(node.Bootstrap, "NODE")}
	s.file(t, "plan.csv", "t,0,1\n")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Bootstrap), kgo.DefaultProduceTopic("t"),
		kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	_, err = kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "t")
	if err := errors.Join(err, client.BeginTransaction(), client.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr()); err != nil {
		t.Fatal(err)
	}
	if err := kadm.NewClient(client).CommitAllOffsets(ctx, "app", kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}); err != nil {
		t.Fatal(err)
	}
	return s, func(epoch int32) {
		for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
			if err := heartbeats(ctx, client, epoch); err == nil {
				return
			} else if time.Since(began) > 30*time.Second {
				t.Fatal(err)
			}
		}
	}
}

func TestGroupTypesAndTransactions(t *testing.T) {
	jvm := servertest.StartJVM(t)
	ours, beatOurs := busySide(t, jvm)
	own, beatOwn := busySide(t, jvm)
	own.own(t)
	tool := regexp.MustCompile(`(groups|transactions) `)
	for i, story := range []string{withMembers, withoutMembers} {
		beatOurs(int32(-i))
		beatOwn(int32(-i))
		tell(t, nil, ours, own, tool.ReplaceAllString(story, "$1 --bootstrap-server $$B "))
	}
}
