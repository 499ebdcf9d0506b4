//go:build interop

package mirror

import (
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// forwarder stands for a DNS name. Both clusters advertise its address.
type forwarder struct {
	net.Listener
	mu     sync.Mutex
	target string
	conns  []net.Conn
}

func newForwarder(t *testing.T) *forwarder {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	shop.Check(t, err)
	f := &forwarder{Listener: listener}
	t.Cleanup(func() {
		listener.Close()
		f.switchTo("")
	})
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			f.forward(client)
		}
	}()
	return f
}

func (f *forwarder) forward(client net.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	server, err := net.Dial("tcp", f.target)
	if err != nil {
		client.Close()
		return
	}
	f.conns = append(f.conns, client, server)
	for _, ends := range [][2]net.Conn{{client, server}, {server, client}} {
		go func() {
			_, _ = io.Copy(ends[0], ends[1])
			ends[0].Close()
		}()
	}
}

// switchTo ends all connections, and sends new ones to an address.
func (f *forwarder) switchTo(address string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, conn := range f.conns {
		conn.Close()
	}
	f.target, f.conns = address, nil
}

// behind returns a cluster with a listener that clients reach through the forwarder, and that listener's address.
func behind(t *testing.T, f *forwarder, clusterID string) (*servertest.Cluster, string) {
	c, address := servertest.New(t, quickRestart...), fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	own := fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s,USERS://", c.Bootstrap, c.Controller)
	c.Set(t, "listeners="+own+address, "advertised.listeners="+own+f.Addr().String(),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:PLAINTEXT")
	if out, err := servertest.Ottla(t, "storage", "format", "-t", clusterID, "-c", c.Properties, "--standalone"); err != nil {
		t.Fatalf("storage format: %v\n%s", err, out)
	}
	return c, address
}

// watched is a running consumer. output has the values that it has read, and its errors.
type watched struct {
	name, topic string
	output      func() string
	// mayFail is set for a client that does not follow a topic to a new id.
	mayFail bool
	// mayRepeat is set for a member of a group, which joins again and continues at the copied commit.
	mayRepeat bool
}

func watchFranzGo(t *testing.T, address, topic string) watched {
	var mu sync.Mutex
	var output strings.Builder
	client := shop.Client(t, address, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
	go func() {
		for t.Context().Err() == nil {
			fetches := client.PollFetches(t.Context())
			mu.Lock()
			fetches.EachError(func(_ string, _ int32, err error) { fmt.Fprintln(&output, "consumer error:", err) })
			fetches.EachRecord(func(r *kgo.Record) { fmt.Fprintln(&output, string(r.Value)) })
			mu.Unlock()
		}
	}()
	return watched{name: "franz-go", topic: topic, mayFail: true, output: func() string {
		mu.Lock()
		defer mu.Unlock()
		return output.String()
	}}
}

func (w watched) values() []string {
	return regexp.MustCompile(`(?m)^(old|new)-\d+$`).FindAllString(w.output(), -1)
}

// await returns once the consumer has read a value, or has returned an error to its application.
func (w watched) await(t *testing.T, value string) (hasFailed bool) {
	t.Helper()
	for timeout, poll := time.After(30*time.Second), time.Tick(20*time.Millisecond); !slices.Contains(w.values(), value); {
		if w.mayFail && strings.Contains(w.output(), "consumer error:") {
			return true
		}
		select {
		case <-poll:
		case <-timeout:
			t.Errorf("%s on topic %s has neither read %s nor failed:\n%s", w.name, w.topic, value, w.output())
			return true
		}
	}
	return false
}

// TestSwitchedAddress moves running consumers to the standby after a failover. Topic whole was copied completely. In
// topic short, they have read two records that the standby lacks, and it has other records at those offsets.
func TestSwitchedAddress(t *testing.T) {
	thorough.Only(t)
	f := newForwarder(t)
	old, oldAddress := behind(t, f, "AAAAAAAAAAAAAAAAAAAAAg")
	standby, standbyAddress := behind(t, f, servertest.ClusterID)
	source := old.Start(t)
	m := &move{t: t, target: standby, ottla: standby.Start(t)}
	write := func(c *servertest.Cluster, topic string, values ...string) {
		client := shop.Client(t, c.Bootstrap)
		for _, value := range values {
			shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
		}
	}
	topics := []string{"whole", "short"}
	for _, topic := range topics {
		shop.CreateTopic(t, shop.Client(t, old.Bootstrap), topic, 1)
		write(old, topic, "old-0")
	}
	source.Stop(t) // the consumers get an epoch above 0
	source = old.Start(t)
	f.switchTo(oldAddress)
	m.mirror("create", "--source", old.Bootstrap, "--topics", ".*")
	var consumers []watched
	for _, topic := range topics {
		write(old, topic, "old-1")
		java := servertest.LaunchTool(t, "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", f.Addr().String(),
			"--topic", topic, "--partition", "0", "--offset", "earliest")
		consumers = append(consumers, watched{name: "Java", topic: topic, output: java.Log}, watchFranzGo(t, f.Addr().String(), topic))
		// Before version 2.1, librdkafka has no leader epochs, and cannot detect a truncation.
		if topic == "whole" || !regexp.MustCompile(`librdkafka (1|2\.0)\.`).MatchString(servertest.Run(t, "", "kcat", "-V")) {
			kcat := servertest.LaunchProgram(t, "kcat", "-C", "-u", "-E", "-b", f.Addr().String(), "-t", topic, "-o", "beginning")
			consumers = append(consumers, watched{name: "librdkafka", topic: topic, output: kcat.Log})
		}
	}
	member := servertest.LaunchTool(t, "org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", f.Addr().String(),
		"--topic", "short", "--from-beginning", "--group", "g", "--command-property", "auto.commit.interval.ms=100")
	consumers = append(consumers, watched{name: "Java in a group", topic: "short", output: member.Log, mayRepeat: true})
	for _, c := range append(slices.Clone(consumers), watchFranzGo(t, standby.Bootstrap, "whole"), watchFranzGo(t, standby.Bootstrap, "short")) {
		if c.await(t, "old-1") {
			t.FailNow()
		}
	}
	m.mirror("failover")
	write(old, "short", "old-2", "old-3")
	for _, c := range consumers {
		if c.topic == "short" {
			c.await(t, "old-3")
		}
	}
	for _, topic := range topics {
		write(standby, topic, "new-2", "new-3", "new-4")
	}
	source.Kill()
	f.switchTo(standbyAddress)
	consumers = slices.DeleteFunc(consumers, func(c watched) bool {
		hasFailed := c.await(t, "new-4")
		if hasFailed {
			t.Logf("%s on topic %s:\n%s", c.name, c.topic, c.output())
			if i := slices.IndexFunc(c.values(), func(v string) bool { return strings.HasPrefix(v, "new") }); i >= 0 && c.values()[i] != "new-2" {
				t.Errorf("%s on topic %s has skipped a record", c.name, c.topic)
			}
		}
		return hasFailed
	})
	m.ottla.Stop(t) // a consumer that has kept an epoch of the source would ignore the next leader
	m.ottla = standby.Start(t)
	for _, topic := range topics {
		write(standby, topic, "new-5")
	}
	for _, c := range consumers {
		want := map[string]string{"whole": "old-0 old-1 new-2 new-3 new-4 new-5", "short": "old-0 old-1 old-2 old-3 new-2 new-3 new-4 new-5"}[c.topic]
		c.await(t, "new-5")
		got := c.values()
		if t.Logf("%s on topic %s has read %q", c.name, c.topic, got); c.mayRepeat {
			got, want = slices.Compact(slices.Sorted(slices.Values(got))), "new-2 new-3 new-4 new-5 old-0 old-1 old-2 old-3"
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s on topic %s has read %q, want %s:\n%s", c.name, c.topic, c.values(), want, c.output())
		}
	}
}
