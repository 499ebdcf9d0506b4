package tiered

import (
	"archive/zip"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// layouts are the settings of the two object layouts; the store's directory completes the last one.
var layouts = map[string][]string{
	"local": {"ottla.remote.storage.url=file://"},
	"aiven": {
		"remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager", "rsm.config.key.prefix=cluster/",
		"rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage", "rsm.config.storage.root=",
	},
}

// releasedGroups are the groups in the archives, by type.
var releasedGroups = map[string]string{"classic": "billing", "consumer": "audit", "share": "workers", "streams": "counter"}

const (
	plainTopic, openTransaction = "jobs", "unfinished"
	releasedOffset              = 7 // that each group has reached in plainTopic
)

// releasedNode is a node on which nothing expires, however old its directory gets. Anonymous clients
// are super users, and others log in at loginAddr.
type releasedNode struct {
	*topic
	*servertest.Cluster
	loginAddr string
}

func newReleasedNode(t *testing.T, layout string) *releasedNode {
	n := &releasedNode{Cluster: servertest.New(t, nodeSettings...), loginAddr: fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])}
	store := slices.Clone(layouts[layout])
	store[len(store)-1] += n.Dir + "/remote"
	listeners := "listeners=PLAINTEXT://" + n.Bootstrap + ",CONTROLLER://" + n.Controller + ",SASL_PLAINTEXT://" + n.loginAddr
	n.Set(t, append(store, listeners, "advertised."+listeners,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-256",
		"listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1", "rlmm.config.remote.log.metadata.topic.replication.factor=1",
		"rlmm.config.remote.log.metadata.topic.min.isr=1", "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
		"group.share.min.heartbeat.interval.ms=100", "group.share.heartbeat.interval.ms=100", "group.share.assignment.interval.ms=0",
		"log.index.size.max.bytes=4096", "log.retention.ms=-1", "offsets.retention.minutes=2147483647",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms=2147483647")...)
	n.topic = &topic{TB: t, options: []kgo.Opt{kgo.SeedBrokers(n.Bootstrap)}}
	n.admin = kadm.NewClient(n.client())
	return n
}

// read returns the values of the first records that a client gets.
func (n *releasedNode) read(count int, options ...kgo.Opt) (values []string, err error) {
	c, ctx := n.client(append(options, kgo.FetchMaxWait(quickWait), kgo.MetadataMinAge(quickWait))...), n.deadline()
	defer c.Close()
	for len(values) < count && err == nil {
		fetches := c.PollRecords(ctx, count-len(values))
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		err = fetches.Err()
	}
	return values, err
}

func (n *releasedNode) expectRecords(what string, want []string, options ...kgo.Opt) {
	n.Helper()
	if got, err := n.read(len(want), append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))...); err != nil || !slices.Equal(got, want) {
		n.Errorf("%s: read %q, want %q: %v", what, got, want, err)
	}
}

func numbered(prefix string, from, to int) (values []string) {
	for i := from; i < to; i++ {
		values = append(values, fmt.Sprint(prefix, "-", i))
	}
	return values
}

// The archives hold what commit fb4227a had stored when it was killed; see TestWriteRelease.
func TestTheDataOfTheSecondReleaseOpensWhole(t *testing.T) {
	for layout := range layouts {
		t.Run(layout, func(t *testing.T) {
			t.Parallel()
			n := newReleasedNode(t, layout)
			archive, err := zip.OpenReader("testdata/release/" + layout + ".zip")
			n.must(err)
			defer archive.Close()
			n.must(os.CopyFS(n.Dir, archive))
			n.Start(t)
			n.checkRemoteRecords()
			n.checkOpenTransaction()
			n.checkGroups()
			n.checkUsers()
		})
	}
}

func (n *releasedNode) checkRemoteRecords() {
	n.expectRecords("the tiered topic", slices.Concat(numbered("first", 0, 20), numbered("second", 0, 20)), kgo.ConsumeTopics(name))
	if start, local := n.offset(earliest).Offset, n.offset(earliestLocal).Offset; start != 0 || local < 45 {
		n.Errorf("the log starts at offset %d, and its local segments at %d", start, local)
	}
}

func (n *releasedNode) checkOpenTransaction() {
	described, err := n.admin.DescribeTransactions(n.deadline(), openTransaction)
	n.must(err)
	stable, err := n.admin.ListCommittedOffsets(n.deadline(), openTransaction)
	n.must(err)
	txn := described[openTransaction]
	if txn.State != "Ongoing" || stable[openTransaction][0].Offset != 0 {
		n.Fatalf("the transaction is %+v, and the last stable offset %+v", txn, stable)
	}
	commit := kmsg.EndTxnRequest{TransactionalID: openTransaction, ProducerID: txn.ProducerID, ProducerEpoch: txn.ProducerEpoch, Commit: true}
	resp, err := commit.RequestWith(n.deadline(), n.client())
	n.must(err)
	n.must(kerr.ErrorForCode(resp.ErrorCode))
	n.expectRecords("the transaction", numbered("open", 0, 3), kgo.ConsumeTopics(openTransaction))
}

func (n *releasedNode) checkGroups() {
	for kind, group := range releasedGroups {
		if kind != "share" { // this waits for the coordinator
			offsets, err := n.admin.FetchOffsets(n.deadline(), group)
			if got := offsets[plainTopic][0]; err != nil || got.At != releasedOffset {
				n.Errorf("the %s group has committed %+v: %v", kind, got, err)
			}
		}
	}
	for kind, group := range releasedGroups {
		listed, err := n.admin.ListGroupsByType(n.deadline(), []string{kind})
		if err != nil || !slices.Equal(listed.Groups(), []string{group}) {
			n.Errorf("the %s groups are %v: %v", kind, listed.Groups(), err)
		}
	}
	n.expectRecords("the share group", numbered("job", releasedOffset, 10), kgo.ShareGroup(releasedGroups["share"]), kgo.ConsumeTopics(plainTopic))
	resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{releasedGroups["streams"]}}).RequestWith(n.deadline(), n.client())
	n.must(err)
	if topology := resp.Groups[0].Topology; topology == nil || len(topology.Subtopologies) != 1 || !slices.Equal(topology.Subtopologies[0].SourceTopics, []string{plainTopic}) {
		n.Errorf("the streams group is %+v", resp.Groups[0])
	}
}

func (n *releasedNode) checkUsers() {
	login := kgo.SeedBrokers(n.loginAddr)
	n.expectRecords("a user with an ACL", numbered("job", 0, 10), login, loginAs("alice"), kgo.ConsumeTopics(plainTopic))
	for user, want := range map[string]error{"bob": kerr.TopicAuthorizationFailed, "nobody": kerr.SaslAuthenticationFailed} {
		topics, err := kadm.NewClient(n.client(login, loginAs(user), kgo.RequestRetries(0))).ListTopics(n.deadline(), plainTopic)
		if err = errors.Join(err, topics.Error()); !errors.Is(err, want) {
			n.Errorf("%s gets %v, want %v", user, err, want)
		}
	}
}
