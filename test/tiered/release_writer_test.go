package tiered

import (
	"archive/zip"
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

var release = flag.String("release", "", "an ottla binary with which TestWriteRelease writes testdata/release")

// The committed archives come from a binary built at commit fb4227a. Do not renew them with a later one.
func TestWriteRelease(t *testing.T) {
	if *release == "" {
		t.Skip("needs -release")
	}
	for layout := range layouts {
		n := newReleasedNode(t, layout)
		servertest.Run(t, "", *release, "storage", "format", "-t", servertest.ClusterID, "-c", n.Properties, "--standalone")
		server := servertest.LaunchProgram(t, *release, "server", n.Properties)
		server.WaitFor(t, servertest.Started)
		n.writeTransactions()
		n.writeGroups()
		_, err := n.admin.AlterUserSCRAMs(n.deadline(), nil, []kadm.UpsertSCRAM{
			{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "alice-secret"},
			{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "bob-secret"},
		})
		n.must(err)
		_, err = n.admin.CreateACLs(n.deadline(), kadm.NewACLs().Allow("User:alice").Topics(plainTopic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
		n.must(err)
		server.Kill()

		n.must(os.Remove(n.Properties))
		file, err := os.Create("testdata/release/" + layout + ".zip")
		n.must(err)
		archive := zip.NewWriter(file)
		n.must(errors.Join(archive.AddFS(os.DirFS(n.Dir)), archive.Close(), file.Close()))
	}
}

func (n *releasedNode) write(c *kgo.Client, topic string, values []string) {
	for _, v := range values {
		n.must(c.ProduceSync(n.deadline(), &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr())
	}
}

func (n *releasedNode) writeTransactions() {
	_, err := n.admin.CreateTopic(n.deadline(), 1, 1, map[string]*string{
		"remote.storage.enable": new("true"), "internal.segment.bytes": new("1000"), "index.interval.bytes": new("200"), "local.retention.bytes": new("1"),
	}, name)
	n.must(err)
	_, err = n.admin.CreateTopics(n.deadline(), 1, 1, nil, plainTopic, openTransaction)
	n.must(err)
	c := n.client(kgo.TransactionalID("writer"))
	for _, prefix := range []string{"first", "aborted", "second"} {
		n.must(c.BeginTransaction())
		n.write(c, name, numbered(prefix, 0, 20))
		n.must(c.EndTransaction(n.deadline(), prefix != "aborted"))
	}
	n.awaitTiered(15)

	// It is overdue at once, so that the test does not depend on the age of the archives.
	c = n.client(kgo.TransactionalID(openTransaction), kgo.TransactionTimeout(time.Second))
	n.must(c.BeginTransaction())
	n.write(c, openTransaction, numbered("open", 0, 3))
}

func (n *releasedNode) writeGroups() {
	c := n.client()
	n.write(c, plainTopic, numbered("job", 0, releasedOffset))
	n.configureGroup(releasedGroups["share"], kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.auto.offset.reset", Value: new("earliest")})
	worker := n.client(kgo.ShareGroup(releasedGroups["share"]), kgo.ConsumeTopics(plainTopic), kgo.FetchMaxWait(quickWait))
	for accepted := 0; accepted < releasedOffset; {
		worker.PollFetches(n.deadline()).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckAccept); accepted++ })
	}
	n.must(worker.FlushAcks(n.deadline()))
	worker.Close()

	classic := n.client(kgo.ConsumerGroup(releasedGroups["classic"]), kgo.ConsumeTopics(plainTopic))
	for read := 0; read < releasedOffset; {
		read += classic.PollFetches(n.deadline()).NumRecords()
	}
	n.must(classic.CommitUncommittedOffsets(n.deadline()))
	classic.Close()
	n.write(c, plainTopic, numbered("job", releasedOffset, 10))

	consumer := kmsg.NewConsumerGroupHeartbeatRequest()
	consumer.Group, consumer.MemberID, consumer.RebalanceTimeoutMillis = releasedGroups["consumer"], "member", 60_000
	consumer.SubscribedTopicNames, consumer.Topics = []string{plainTopic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	joined, err := consumer.RequestWith(n.deadline(), c)
	n.must(err)
	n.must(kerr.ErrorForCode(joined.ErrorCode))
	n.commitAs(c, consumer.Group, joined.MemberEpoch)

	streams := kmsg.NewStreamsGroupHeartbeatRequest()
	streams.Group, streams.MemberID, streams.RebalanceTimeoutMillis, streams.ProcessID = releasedGroups["streams"], "member", 60_000, new("process")
	streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
		SubtopologyID: "0", SourceTopics: []string{plainTopic},
	}}}
	started, err := streams.RequestWith(n.deadline(), n.client().Broker(int(n.ID)))
	n.must(err)
	n.must(kerr.ErrorForCode(started.ErrorCode))
	n.commitAs(c, streams.Group, started.MemberEpoch)
}

func (n *releasedNode) commitAs(c *kgo.Client, group string, epoch int32) {
	topics, err := n.admin.ListTopics(n.deadline(), plainTopic)
	n.must(err)
	resp, err := (&kmsg.OffsetCommitRequest{Group: group, MemberID: "member", Generation: epoch, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic: plainTopic, TopicID: topics[plainTopic].ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: releasedOffset, LeaderEpoch: -1}},
	}}}).RequestWith(n.deadline(), c)
	n.must(err)
	n.must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}
