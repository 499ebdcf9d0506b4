//go:build unix

package logs

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

func startNode(t *testing.T, settings ...string) (*servertest.Cluster, *servertest.Server) {
	t.Parallel()
	n := servertest.New(t, settings...)
	n.Format(t)
	return n, n.Start(t)
}

func newClient(t *testing.T, bootstrap string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(bootstrap), kgo.ClientID("checkout"), kgo.MetadataMinAge(50*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// send makes one request of the bootstrap broker, without retries.
func send(t *testing.T, client *kgo.Client, req kmsg.Request) kmsg.Response {
	t.Helper()
	resp, err := client.SeedBrokers()[0].Request(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

func TestTooFewBrokersForTopicsOnFirstUse(t *testing.T) {
	settings := []string{"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "default.replication.factor"}
	n, s := startNode(t, strings.Join(settings, "=3\n")+"=3")
	client, at := newClient(t, n.Bootstrap), " --bootstrap-server "+n.Bootstrap
	for range 20 {
		send(t, client, &kmsg.FindCoordinatorRequest{CoordinatorType: 0, CoordinatorKeys: []string{"billing"}})
		send(t, client, &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"checkout"}})
		send(t, client, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}, AllowAutoTopicCreation: true})
	}
	for _, setting := range settings {
		s.WaitForMatch(t, `WARN Cannot create a topic on first use.*INVALID_REPLICATION_FACTOR.*lower `+setting)
		awaitOutput(t, "explain problems"+at, "lower "+setting, 1)
	}
	for _, topic := range []string{"__consumer_offsets", "__transaction_state", "orders"} {
		tool(t, "topics --create --partitions 1 --replication-factor 1 --topic "+topic+at)
	}
	awaitOutput(t, "explain problems"+at, "No conditions", 1)
	if got := strings.Count(s.Log(), "Cannot create a topic"); got != len(settings) {
		t.Errorf("%d lines for %d topics", got, len(settings))
	}
}

func TestMistakesOfClients(t *testing.T) {
	n, s := startNode(t)
	at := " --bootstrap-server " + n.Bootstrap
	tool(t, "topics --create --topic stock --config cleanup.policy=compact --config max.message.bytes=1000"+at)
	client := newClient(t, n.Bootstrap, kgo.DefaultProduceTopic("stock"), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	for want, r := range map[*kerr.Error]kgo.Record{
		kerr.InvalidRecord:    {Value: []byte("no key")},
		kerr.InvalidTimestamp: {Key: []byte("k"), Timestamp: time.Now().AddDate(1, 0, 0)},
		kerr.MessageTooLarge:  {Key: []byte("k"), Value: make([]byte, 2000)},
	} {
		for range 3 {
			if err := client.ProduceSync(t.Context(), new(r)).FirstErr(); !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
		s.WaitForMatch(t, `WARN Rejected a producer's records \(partition=stock-0, error=`+want.Message+`, .*clientId=checkout, .*address=127.0.0.1, remedy=`)
	}

	send(t, client, &kmsg.JoinGroupRequest{Group: "billing", SessionTimeoutMillis: 1, ProtocolType: "consumer"})
	s.WaitForMatch(t, `WARN Rejected a member of a group \(group=billing, error=INVALID_SESSION_TIMEOUT, clientId=checkout`)
	send(t, client, &kmsg.ConsumerGroupHeartbeatRequest{
		Group: "billing", MemberID: "m", RebalanceTimeoutMillis: 1000, SubscribedTopicNames: []string{"stock"},
		ServerAssignor: new("sticky"), Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	})
	s.WaitForMatch(t, `WARN Rejected a member of a group \(group=billing, error=UNSUPPORTED_ASSIGNOR, reason=.*sticky`)
	send(t, client, &kmsg.InitProducerIDRequest{TransactionalID: new("pay"), TransactionTimeoutMillis: 1 << 30, ProducerID: -1, ProducerEpoch: -1})
	s.WaitForMatch(t, `WARN Rejected a transactional producer \(transactionalId=pay, error=INVALID_TRANSACTION_TIMEOUT`)
	if got := strings.Count(s.Log(), "Rejected a producer's records"); got != 3 {
		t.Errorf("%d lines for three mistakes", got)
	}

	if c, err := tls.Dial("tcp", n.Bootstrap, nil); err == nil {
		t.Error("a plaintext listener completed a TLS handshake", c.Close())
	}
	s.WaitForMatch(t, `WARN Closing connection .*the peer uses TLS, and this side does not`)

	if out := tool(t, "configs --alter --broker-defaults --add-config ottla.balancer.enabel=true"+at); !strings.Contains(out, "is it ottla.balancer.enable?") {
		t.Errorf("the tool does not notice a misspelled key:\n%s", out)
	}
}

func TestLeaderWithoutTheClientsListener(t *testing.T) {
	in := newIncident(t)
	external := net.JoinHostPort("127.0.0.1", strconv.Itoa(servertest.FreePorts(t, 1)[0]))
	in.nodes[1].Set(t, "listeners=PLAINTEXT://"+in.nodes[1].Bootstrap+",EXTERNAL://"+external,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT")
	in.start()
	send(t, newClient(t, external), kmsg.NewPtrMetadataRequest())
	in.expect(1, `WARN A client cannot reach a partition's leader \(listener=EXTERNAL, error=LISTENER_NOT_FOUND, reason=broker 2 `)
}

func TestDeleteRecordsWhileAReplicaIsDown(t *testing.T) {
	in := newIncident(t, "min.insync.replicas=2").start()
	in.running[3].Kill()
	awaitISRs(t, in.nodes[1], "orders", 1, 1)
	offsets, settings := filepath.Join(t.TempDir(), "offsets"), filepath.Join(t.TempDir(), "settings")
	if err := errors.Join(
		os.WriteFile(offsets, []byte(`{"partitions": [{"topic": "orders", "partition": 0, "offset": 2}]}`), 0o644),
		os.WriteFile(settings, []byte("default.api.timeout.ms=4000"), 0o644),
	); err != nil {
		t.Fatal(err)
	}
	out, err := servertest.Ottla(t, "delete-records", "--offset-json-file", offsets, "--command-config", settings, "--bootstrap-server", in.nodes[1].Bootstrap)
	if want := "TimeoutException: the leader, broker 2, has deleted the records before offset 2, but the replica on broker 3 has not"; err == nil || !strings.Contains(out, want) {
		t.Errorf("got %s\nwant %s", out, want)
	}
}
