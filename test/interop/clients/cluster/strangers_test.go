//go:build interop

package cluster

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// strangers are clients that others wrote, at work beside the load: Apache Kafka's VerifiableProducer and VerifiableConsumer, and kcat. Each writes to a
// topic of its own.
type strangers struct {
	c                  *cluster
	producer, consumer *servertest.Server
	kcat               *exec.Cmd
	lines              chan int // how many kcat was given
	stop               chan struct{}
	output             strings.Builder
}

const (
	javaTopic = "verifiable"
	kcatTopic = "kcat"
)

func (c *cluster) strangers() *strangers {
	c.t.Helper()
	for topic, partitions := range map[string]int32{javaTopic: 3, kcatTopic: 1} {
		if _, err := c.admin.CreateTopic(c.within(), partitions, 3, nil, topic); err != nil {
			c.t.Fatal(err)
		}
	}
	s := &strangers{c: c, lines: make(chan int, 1), stop: make(chan struct{})}
	retries := filepath.Join(c.t.TempDir(), "producer.properties") // the tool has none by itself
	if err := os.WriteFile(retries, []byte("retries=2147483647\nenable.idempotence=true\n"), 0o644); err != nil {
		c.t.Fatal(err)
	}
	s.producer = servertest.LaunchTool(c.t, "org.apache.kafka.tools.VerifiableProducer", "--bootstrap-server", c.seeds(), "--topic", javaTopic, "--acks", "-1", "--throughput", "200",
		"--command-config", retries, "--repeating-keys", "30")
	s.consumer = servertest.LaunchTool(c.t, "org.apache.kafka.tools.VerifiableConsumer", "--bootstrap-server", c.seeds(), "--topic", javaTopic, "--group-id", "verifiable", "--verbose")
	s.kcat = exec.Command("kcat", "-P", "-E", "-b", c.seeds(), "-t", kcatTopic, "-X", "acks=all", "-X", "enable.idempotence=true", "-X", "linger.ms=5")
	in, err := s.kcat.StdinPipe()
	if err != nil {
		c.t.Fatal(err)
	}
	s.kcat.Stdout, s.kcat.Stderr = &s.output, &s.output
	if err := s.kcat.Start(); err != nil {
		c.t.Fatal(err)
	}
	go s.feed(in)
	// As in Kafka, a producer that a partition does not know may start with any sequence. If its first batch
	// is in flight to a frozen leader, the next leader accepts a later one, and the Java client retries the
	// first until it times out. So the producer writes to every partition before the faults begin.
	for partition := range 3 {
		s.producer.WaitFor(c.t, fmt.Sprintf(`"topic":%q,"partition":%d`, javaTopic, partition))
	}
	s.consumer.WaitFor(c.t, "record_data")
	return s
}

// feed gives kcat a number each few milliseconds.
func (s *strangers) feed(in io.WriteCloser) {
	defer in.Close()
	for n := 0; ; n++ {
		select {
		case <-s.stop:
			s.lines <- n
			return
		case <-time.After(5 * time.Millisecond):
			fmt.Fprintln(in, n)
		}
	}
}

// record is a line of the verifiable tools.
type record struct {
	Name      string
	Value     string
	Partition int32
	Offset    int64
}

func records(log, name string) map[record]int {
	all := map[record]int{}
	for scan := bufio.NewScanner(strings.NewReader(log)); scan.Scan(); {
		var r record
		if json.Unmarshal(scan.Bytes(), &r) == nil && r.Name == name {
			r.Name = ""
			all[r]++
		}
	}
	return all
}

// end stops the producers, and looks for what was acknowledged to them: everything is there once, at the offset that was told.
func (s *strangers) end() {
	t := s.c.t
	t.Helper()
	s.producer.Stop(t)
	sent := records(s.producer.Log(), "producer_send_success")
	var read map[record]int
	s.c.waitFor("VerifiableConsumer has read everything", func() bool {
		read = records(s.consumer.Log(), "record_data")
		for r := range sent {
			if read[r] == 0 {
				return false
			}
		}
		return true
	})
	s.consumer.Stop(t)
	if errors := records(s.producer.Log(), "producer_send_error"); len(errors) > 0 {
		t.Errorf("VerifiableProducer saw %d errors", len(errors))
	}
	values := map[string]int64{}
	for r := range read {
		if other, ok := values[r.Value]; ok {
			t.Errorf("VerifiableProducer's %s is at offsets %d and %d", r.Value, other, r.Offset)
		}
		values[r.Value] = r.Offset
	}
	close(s.stop)
	fed := <-s.lines
	if err := s.kcat.Wait(); err != nil {
		t.Fatalf("kcat: %v\n%s", err, s.output.String())
	}
	got := strings.Fields(servertest.Run(t, "", "kcat", "-C", "-q", "-e", "-b", s.c.seeds(), "-t", kcatTopic, "-o", "beginning"))
	for i, v := range got {
		if v != fmt.Sprint(i) {
			t.Fatalf("kcat read %s where %d was due", v, i)
		}
	}
	if len(got) != fed {
		t.Errorf("kcat read %d of %d records", len(got), fed)
	}
	t.Logf("VerifiableProducer: %d records acknowledged, kcat: %d", len(sent), fed)
}
