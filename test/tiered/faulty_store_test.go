//go:build interop

package tiered

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/interop/storetest"
)

// faultyProxy refuses 2.5% of the requests, and flips one bit in another 2.5%: in the request's body,
// or else in the response's. The n-th request of each method meets the same fate in every run.
type faultyProxy struct {
	next http.Handler

	mu     sync.Mutex
	dice   map[string]*rand.Rand
	counts map[string]int // by method and fate
}

const passed, refused, damaged = "passed", "refused", "damaged"

func (p *faultyProxy) draw(method string) (fate string, bit int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dice[method] == nil {
		p.dice[method] = rand.New(rand.NewPCG(uint64(method[0]), uint64(method[1])))
	}
	switch n := p.dice[method].IntN(40); {
	case n == 0, n == 1 && method == http.MethodDelete: // which has no body
		fate = refused
	case n == 1:
		fate = damaged
	default:
		fate = passed
	}
	p.counts[method+" "+fate]++
	return fate, p.dice[method].Int()
}

func (p *faultyProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fate, bit := p.draw(r.Method)
	flip := func(b []byte) []byte {
		if len(b) > 0 {
			b[bit/8%len(b)] ^= 1 << (bit % 8)
		}
		return b
	}
	switch {
	case fate == passed:
		p.next.ServeHTTP(w, r)
	case fate == refused:
		_, _ = io.Copy(io.Discard, r.Body)
		http.Error(w, "<Error><Code>ServiceUnavailable</Code></Error>", http.StatusServiceUnavailable)
	case r.ContentLength > 0:
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(flip(body)))
		p.next.ServeHTTP(w, r)
	default:
		response := httptest.NewRecorder()
		p.next.ServeHTTP(response, r)
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = w.Write(flip(response.Body.Bytes()))
	}
}

// securedCluster is three nodes whose every listener needs TLS. Brokers and clients log in with SCRAM.
type securedCluster struct {
	*topic
	nodes     []*servertest.Cluster
	servers   []*servertest.Server
	appConfig string // the properties of a client without special rights
}

func scramConfig(user string) string {
	return fmt.Sprintf(`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%[1]s-secret";`, user)
}

func startSecuredCluster(t *testing.T, settings ...string) *securedCluster {
	write := func(lines ...string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	expiry := time.Now().Add(time.Hour)
	authority, err := certs.NewAuthority(expiry)
	if err != nil {
		t.Fatal(err)
	}
	keyStore, err := authority.Issue("node", expiry, "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	trust := "ssl.truststore.type=PEM\nssl.truststore.location=" + write(string(authority.PEM))
	c := &securedCluster{nodes: servertest.Combined(t, 3, slices.Concat(nodeSettings, settings, []string{
		trust, "ssl.keystore.type=PEM", "ssl.keystore.location=" + write(string(keyStore)), "listener.name.controller.ssl.client.auth=required",
		"listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SSL", "inter.broker.listener.name=CLIENTS",
		"sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256", "listener.name.clients.scram-sha-256." + scramConfig("admin"),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin;User:CN=node",
		"share.coordinator.state.topic.num.partitions=1", "broker.heartbeat.interval.ms=200", "min.insync.replicas=2",
		"group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200",
	})...)}
	var seeds []string
	for _, n := range c.nodes {
		n.Set(t, "listeners=CLIENTS://"+n.Bootstrap+",CONTROLLER://"+n.Controller)
		n.FormatWith("--add-scram", "SCRAM-SHA-256=[name=admin,password=admin-secret]", "--add-scram", "SCRAM-SHA-256=[name=app,password=app-secret]")
		n.Format(t)
		c.servers, seeds = append(c.servers, n.Launch(t)), append(seeds, n.Bootstrap)
	}
	for _, s := range c.servers {
		s.WaitFor(t, servertest.Started)
	}
	c.appConfig = write(trust, scramConfig("app"), "security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-256", "bootstrap.servers="+strings.Join(seeds, ","))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority.PEM)
	c.topic = &topic{TB: t, options: []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), loginAs("admin"), kgo.MetadataMinAge(100 * time.Millisecond)}}
	c.admin = kadm.NewClient(c.client())
	return c
}

// Kafka's Java clients read every committed record once, although 5% of the requests to the store fail.
// All records are remote by then, and one replica has been rebuilt from the store.
func TestJavaClientsOverAFaultyStore(t *testing.T) {
	s3 := storetest.StartSeaweed(t)
	proxy := &faultyProxy{next: httputil.NewSingleHostReverseProxy(s3.EndpointURL()), dice: map[string]*rand.Rand{}, counts: map[string]int{}}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	c := startSecuredCluster(t, append(s3Settings(front.URL), "rsm.config.chunk.size=262144", "rsm.config.fetch.chunk.cache.size=16777216",
		"rsm.config.fetch.chunk.cache.prefetch.max.size=1048576", "rsm.config.storage.s3.multipart.upload.part.size=5242880")...)
	topics := []string{name, "large"} // the segments of the second are uploaded in parts
	for i, shape := range []struct {
		partitions   int32
		segmentBytes string
	}{{3, "1048576"}, {1, "6291456"}} {
		_, err := c.admin.CreateTopic(c.deadline(), shape.partitions, 3, map[string]*string{
			"remote.storage.enable": new("true"), "segment.bytes": &shape.segmentBytes, "local.retention.bytes": new("1"), "local.retention.ms": new("3000"),
		}, topics[i])
		c.must(err)
	}
	_, err := c.admin.CreateACLs(c.deadline(), kadm.NewACLs().Allow("User:app").Topics(topics...).TransactionalIDs("writer").Groups("reader-").
		ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead, kadm.OpWrite))
	c.must(err)
	c.configureGroup("reader-share", kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.auto.offset.reset", Value: new("earliest")},
		kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.isolation.level", Value: new("read_committed")})

	t.Log(servertest.Kafka(t, "testdata/ReadOnce.java", "produce", c.appConfig))
	await(t, "all records are remote", func() bool {
		ends, _ := c.admin.ListEndOffsets(c.deadline(), topics...)
		local, _ := c.admin.ListOffsetsAfterMilli(c.deadline(), earliestLocal, topics...)
		remote := 0
		ends.Each(func(end kadm.ListedOffset) {
			if start, _ := local.Lookup(end.Topic, end.Partition); end.Offset > 0 && start.Offset == end.Offset {
				remote++
			}
		})
		return remote == 4
	})
	c.rebuild(0, topics)

	out := servertest.Kafka(t, "testdata/ReadOnce.java", "consume", c.appConfig)
	t.Log(out)
	for _, client := range []string{"classic", "consumer", "share"} {
		if !strings.Contains(out, client+": read 12000 of 12000, repeated 0, aborted 0, damaged 0") {
			t.Errorf("the %s client has not read every committed record once", client)
		}
	}
	proxy.mu.Lock()
	defer proxy.mu.Unlock()
	t.Log(proxy.counts)
	for _, event := range []string{"PUT damaged", "PUT refused", "GET damaged", "GET refused", "POST passed"} {
		if proxy.counts[event] == 0 {
			t.Errorf("no request was a %s", event)
		}
	}
	logs := c.servers[0].Log() + c.servers[1].Log() + c.servers[2].Log()
	for _, cause := range []string{"checksum", "corrupt", "unavailable"} {
		if !strings.Contains(logs, "cause="+cause) {
			t.Errorf("no node has logged a retry with the cause %s", cause)
		}
	}
}

// rebuild deletes a node's replicas of some topics, and gives it back the partitions that it has led.
func (c *securedCluster) rebuild(i int, topics []string) {
	c.servers[i].Stop(c)
	for _, topic := range topics {
		dirs, _ := filepath.Glob(filepath.Join(c.nodes[i].Data, topic+"-*"))
		for _, dir := range dirs {
			c.must(os.RemoveAll(dir))
		}
	}
	c.servers[i] = c.nodes[i].Start(c)
	await(c, "the node is in sync and leads again", func() bool {
		_, _ = c.admin.ElectLeaders(c.deadline(), kadm.ElectPreferredReplica, nil)
		details, _ := c.admin.ListTopics(c.deadline(), topics...)
		restored := 0
		details.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) == 3 && p.Leader == p.Replicas[0] {
				restored++
			}
		})
		return restored == 4
	})
}
