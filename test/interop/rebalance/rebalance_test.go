//go:build interop

package rebalance

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

var kafka = flag.Bool("kafka", false, "run Apache Kafka's servers instead of Ottla's")

func TestMain(m *testing.M) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // under nohup the tool would inherit an ignored SIGHUP
	servertest.Main(m)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is three nodes with both roles, and three more brokers. Brokers 1 and 4 have two directories.
type site struct {
	t       *testing.T
	nodes   []*servertest.Cluster
	servers map[int32]*servertest.Server
	// The flags that reach the cluster: as its superuser, and with no more ACLs than the manual names.
	asAdmin, asOperator []string
	options             []kgo.Opt
	raw                 *kgo.Client
	admin               *kadm.Client
}

func newSite(t *testing.T, secured bool) *site {
	settings := []string{"min.insync.replicas=2", "default.replication.factor=3", "auto.leader.rebalance.enable=false",
		"log.segment.delete.delay.ms=100", "replica.fetch.max.bytes=262144"}
	s := &site{t: t, nodes: servertest.Combined(t, 3, settings...), servers: map[int32]*servertest.Server{}}
	_, more := servertest.Nodes(t, 0, 3, settings...)
	for _, n := range more {
		n.ID += 3
		n.Set(t, fmt.Sprint("node.id=", n.ID),
			"controller.quorum.bootstrap.servers="+s.nodes[0].Controller+","+s.nodes[1].Controller+","+s.nodes[2].Controller)
	}
	s.nodes = append(s.nodes, more...)
	for i, n := range s.nodes {
		if n.Set(t, fmt.Sprint("broker.rack=rack-", i%3)); i%3 == 0 {
			n.Set(t, "log.dirs="+n.Data+","+n.Data+"2")
		}
	}
	s.asAdmin = []string{"--bootstrap-server", s.nodes[0].Bootstrap + "," + s.nodes[1].Bootstrap}
	s.asOperator = s.asAdmin
	props := map[string]string{}
	if secured {
		props = s.secure()
	}
	var err error
	s.options, err = admin.Options([]string{s.nodes[0].Bootstrap, s.nodes[1].Bootstrap, s.nodes[2].Bootstrap}, props)
	must(t, err)
	s.raw = s.client()
	s.admin = kadm.NewClient(s.raw)
	for _, n := range s.nodes {
		n.Format(t) // Kafka starts on these directories too
	}
	s.start(1, 2, 3)
	if secured {
		s.ottla("acls", "--add", "--allow-principal", "User:operator", "--cluster", "--operation", "Alter", "--operation",
			"AlterConfigs")
		s.ottla("acls", "--add", "--allow-principal", "User:operator", "--topic", "*", "--operation", "Describe",
			"--operation", "AlterConfigs")
	}
	return s
}

// secure gives all listeners TLS, SASL and ACLs, and returns the superuser's client settings.
func (s *site) secure() map[string]string {
	t, expiry := s.t, time.Now().AddDate(0, 0, 1)
	write := func(name string, text []byte) string {
		path := filepath.Join(t.TempDir(), name)
		must(t, os.WriteFile(path, text, 0o600))
		return path
	}
	authority, err := certs.NewAuthority(expiry)
	must(t, err)
	key, err := authority.Issue("node", expiry, "127.0.0.1")
	must(t, err)
	trust := "ssl.truststore.type=PEM\nssl.truststore.location=" + write("ca.pem", authority.PEM)
	const login = `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule ` +
		`required username="%s" password="secret"`
	server := fmt.Sprintf(login, "admin") + ` user_admin="secret" user_operator="secret";`
	for _, n := range s.nodes {
		n.Set(t, "listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:SASL_SSL", "inter.broker.listener.name=PLAINTEXT",
			trust, "ssl.keystore.type=PEM", "ssl.keystore.location="+write("node.pem", key), "sasl.enabled.mechanisms=PLAIN",
			"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
			"listener.name.plaintext.plain."+server, "listener.name.controller.plain."+server, "super.users=User:admin",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	}
	client := func(user string) string {
		return write("client.properties",
			fmt.Appendf(nil, "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n%s\n"+login+";\n", trust, user))
	}
	s.asOperator = slices.Concat(s.asAdmin, []string{"--command-config", client("operator")})
	s.asAdmin = slices.Concat(s.asAdmin, []string{"--command-config", client("admin")})
	props, err := admin.ReadProperties(s.asAdmin[3])
	must(t, err)
	return props
}

func (s *site) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(s.options, options)...)
	must(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

func (s *site) start(ids ...int32) {
	for _, id := range ids {
		if *kafka {
			s.servers[id] = s.nodes[id-1].LaunchKafka(s.t)
		} else {
			s.servers[id] = s.nodes[id-1].Launch(s.t)
		}
	}
	for _, id := range ids {
		s.servers[id].WaitFor(s.t, servertest.Started)
	}
	s.await("the brokers", func() bool {
		brokers, err := s.admin.ListBrokers(s.t.Context())
		return err == nil && len(brokers) == len(s.servers)
	})
}

func (s *site) ottla(args ...string) string {
	s.t.Helper()
	out, err := servertest.Ottla(s.t, slices.Concat(args, s.asAdmin)...)
	if err != nil {
		s.t.Fatalf("ottla %v: %v\n%s", args, err, out)
	}
	return out
}

func (s *site) await(what string, is func() bool) {
	s.t.Helper()
	poll.Until(s.t, 3*time.Minute, what, is)
}

// load writes numbered records and remembers where each was acknowledged.
type load struct {
	client *kgo.Client
	mu     sync.Mutex
	sent   uint64
	acked  map[place]uint64
	failed error
}

type place struct {
	topic     string
	partition int32
	offset    int64
}

var topics = map[string]int32{"orders": 36, "clicks": 24}

func (l *load) send(topic string, partition int32, bytes int) {
	l.sent++
	value := binary.BigEndian.AppendUint64(make([]byte, 0, bytes), l.sent)[:bytes]
	l.client.Produce(context.Background(), &kgo.Record{Topic: topic, Partition: partition, Value: value},
		func(r *kgo.Record, err error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			if err != nil {
				l.failed = err
			} else {
				l.acked[place{r.Topic, r.Partition, r.Offset}] = binary.BigEndian.Uint64(r.Value)
			}
		})
}

// startLoad fills the partitions unevenly, from 40 kB to 1.3 MB, and then writes 200 records a second.
func (s *site) startLoad() (stop func() *load) {
	l := &load{acked: map[place]uint64{}, client: s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.AlwaysRetryEOF(), // or a node that is killed while the client connects to it fails the buffered records
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(65536), kgo.UnknownTopicRetries(-1))}
	for topic, partitions := range topics {
		s.ottla("topics", "--create", "--topic", topic, "--partitions", fmt.Sprint(partitions))
		for p := range partitions {
			for range 10 << (p * 7 % 11 / 2) {
				l.send(topic, p, 4000)
			}
		}
	}
	must(s.t, l.client.Flush(s.t.Context()))
	ctx, cancel := context.WithCancel(s.t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for rate := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-rate {
			l.send("orders", int32(l.sent%uint64(topics["orders"])), 100)
		}
	})
	return func() *load {
		cancel()
		group.Wait()
		must(s.t, l.client.Flush(s.t.Context()))
		must(s.t, l.failed)
		return l
	}
}

// checkRecords reads everything back: each acknowledged record at its offset, and nothing else.
func (s *site) checkRecords(l *load) {
	client := s.client(kgo.ConsumeTopics("orders", "clicks"))
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for read := 0; read < len(l.acked); {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			s.t.Fatalf("only %d of %d acknowledged records are there", read, len(l.acked))
		}
		for _, r := range fetches.Records() {
			if read++; l.acked[place{r.Topic, r.Partition, r.Offset}] != binary.BigEndian.Uint64(r.Value) {
				s.t.Fatalf("%s-%d has another record at offset %d", r.Topic, r.Partition, r.Offset)
			}
		}
	}
	s.t.Logf("all %d acknowledged records are at their offsets", len(l.acked))
}

// anyDiskUse lets the tool plan moves although the test's disk may be almost full.
const anyDiskUse = "--max-disk-use=100"

// rebalance runs the tool three times. While it moves replicas, the first run loses its terminal, the
// second is killed, and the third loses the active controller, which restarts.
func (s *site) rebalance(args ...string) {
	args = slices.Concat([]string{"rebalance", "--execute", "--batch-size", "16", anyDiskUse}, args, s.asOperator)
	var tool *servertest.Server
	awaitMoves := func() {
		s.await("moves to start", func() bool {
			if !tool.Running() {
				s.t.Fatalf("the tool has exited:\n%s", tool.Log())
			}
			response, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(s.t.Context(), s.raw)
			return err == nil && len(response.Topics) > 0
		})
	}
	before := s.throttles()
	tool = servertest.LaunchOttla(s.t, append(args, "--throttle", "100000")...)
	awaitMoves()
	tool.Signal(syscall.SIGHUP)
	s.await("the tool to exit", func() bool { return !tool.Running() })
	s.await("the throttles to be restored after SIGHUP", func() bool { return slices.Equal(s.throttles(), before) })

	tool = servertest.LaunchOttla(s.t, append(args, "--throttle", "100000")...)
	awaitMoves()
	tool.Kill()
	s.t.Logf("killed:\n%s", tool.Log())

	tool = servertest.LaunchOttla(s.t, append(args, "--throttle", "4000000")...)
	tool.WaitFor(s.t, "The plan changes")
	awaitMoves()
	var controller int32
	_, status, _ := strings.Cut(s.ottla("metadata-quorum", "describe", "--status"), "LeaderId:")
	_, err := fmt.Sscan(status, &controller)
	must(s.t, err)
	s.servers[controller].Kill()
	s.await("the controller's broker to be fenced", func() bool {
		brokers, err := s.admin.ListBrokers(s.t.Context())
		return err == nil && !slices.Contains(brokers.NodeIDs(), controller)
	})
	s.start(controller)
	s.await("the tool to exit", func() bool { return !tool.Running() })
	if s.t.Logf("resumed, with controller %d killed:\n%s", controller, tool.Log()); !strings.Contains(tool.Log(),
		"Done: changed") {
		s.t.Fatal("the tool has failed")
	}
}

// checkBalance measures the files of the first brokers, and counts their leaders.
func (s *site) checkBalance(brokers int) {
	described, err := s.admin.ListTopicsWithInternal(s.t.Context())
	must(s.t, err)
	bytes, leaders, dirs := make([]float64, brokers), make([]float64, brokers), map[string]float64{}
	described.EachPartition(func(p kadm.PartitionDetail) {
		racks := map[int32]bool{}
		for _, id := range p.Replicas {
			if racks[id%3] = true; int(id) > brokers {
				s.t.Fatalf("%s-%d is on %v", p.Topic, p.Partition, p.Replicas)
			}
			found, _ := filepath.Glob(fmt.Sprintf("%s*/%s-%d/*.log", s.nodes[id-1].Data, p.Topic, p.Partition))
			for _, path := range found {
				var info fs.FileInfo
				info, err = os.Stat(path)
				must(s.t, err)
				bytes[id-1] += float64(info.Size())
				dirs[filepath.Dir(filepath.Dir(path))] += float64(info.Size())
			}
		}
		if leaders[p.Leader-1]++; len(racks) != 3 || len(p.Replicas) != 3 {
			s.t.Errorf("%s-%d is on %v", p.Topic, p.Partition, p.Replicas)
		}
	})
	last := s.nodes[brokers-3].Data
	for what, values := range map[string][]float64{"bytes": bytes, "leaders": leaders,
		"a broker's directories": {dirs[last], dirs[last+"2"]}} {
		var mean float64
		for _, v := range values {
			mean += v / float64(len(values))
		}
		off := math.Max(slices.Max(values)/mean-1, 1-slices.Min(values)/mean)
		if s.t.Logf("%d brokers, %s: %.0f, at most %.1f%% off the mean", brokers, what, values, 100*off); off > 0.1 {
			s.t.Errorf("%s are uneven", what)
		}
	}
}

// throttles returns the settings that the tool must leave as it found them.
func (s *site) throttles() (lines []string) {
	out := s.ottla("configs", "--describe", "--entity-type", "topics") + s.ottla("client-metrics", "--list")
	for id := range len(s.nodes) {
		out += s.ottla("configs", "--describe", "--broker", fmt.Sprint(id+1))
	}
	for line := range strings.Lines(out) {
		if strings.Contains(line, "throttled") || strings.Contains(line, "alter.log.dirs") ||
			strings.Contains(line, "rebalance") {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestFromThreeBrokersToSixAndBack(t *testing.T) {
	for name, secured := range map[string]bool{"plain": false, "secured": true} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, secured)
			stopLoad := s.startLoad()
			var offsets kadm.Offsets
			offsets.AddOffset("orders", 0, 7, -1)
			s.await("the group's coordinator", func() bool {
				return s.admin.CommitAllOffsets(t.Context(), "shop", offsets) == nil
			})
			s.ottla("configs", "--alter", "--broker", "2", "--add-config", "leader.replication.throttled.rate=123456789")
			s.ottla("configs", "--alter", "--topic", "clicks", "--add-config", "leader.replication.throttled.replicas=[0:1,1:2]")
			s.start(4, 5, 6)
			before := s.throttles()
			for _, step := range []struct {
				args    []string
				brokers int
			}{{nil, 6}, {[]string{"--remove-brokers", "4,5,6"}, 3}} {
				s.rebalance(step.args...)
				s.checkBalance(step.brokers)
				if now := s.throttles(); len(before) != 2 || !slices.Equal(now, before) {
					t.Errorf("the throttles are %q, and were %q", now, before)
				}
				if out := s.ottla("rebalance", anyDiskUse); !strings.Contains(out, "nothing to move") {
					t.Errorf("a second plan:\n%s", out)
				}
			}
			for _, id := range []int32{4, 5, 6} {
				s.servers[id].Kill()
			}
			s.checkRecords(stopLoad())
			// s.admin still has connections to killed processes, and may take one for the coordinator.
			committed, err := kadm.NewClient(s.client()).FetchOffsets(t.Context(), "shop")
			if o, _ := committed.Lookup("orders", 0); err != nil || o.At != 7 {
				t.Errorf("the group's offset is %d: %v", o.At, err)
			}
		})
	}
}
