//go:build interop

package applications

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// A distributed worker copies a growing file to a topic. Each broker is killed in turn, and with it each leader
// and coordinator. Then the worker is killed, and continues from the offsets in its transactions.
func TestConnectSurvivesFaults(t *testing.T) {
	thorough.Only(t)
	r := newRig(t, 3, 3, -1)
	input, err := os.Create(filepath.Join(t.TempDir(), "input"))
	r.must(err)
	defer input.Close()
	url := fmt.Sprint("http://127.0.0.1:", servertest.FreePorts(t, 1)[0])
	classPath := r.buildSource()
	worker := r.launchWorker(classPath, url)
	r.createSource(url, input.Name())

	consumer := r.newClient(kgo.ConsumeTopics("lines"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	read := 0
	copyDuring := func(fault func()) {
		for range *records / rounds {
			_, err := fmt.Fprintln(input, r.fed)
			r.must(err)
			r.fed++
		}
		for hasStruck := false; read < r.fed; hasStruck = true {
			for _, record := range consumer.PollRecords(r.ctx, 100).Records() {
				if string(record.Value) != strconv.Itoa(read) {
					t.Fatalf("offset %d has line %s, want %d", record.Offset, record.Value, read)
				}
				read++
			}
			if r.ctx.Err() != nil {
				t.Fatalf("the topic has %d of %d lines; the worker printed:\n%s", read, r.fed, worker.Log())
			}
			if !hasStruck {
				fault()
			}
		}
	}
	for i, b := range r.brokers {
		copyDuring(r.servers[i].Kill)
		r.servers[i] = b.Start(t)
	}
	copyDuring(func() {
		worker.Kill()
		worker = r.launchWorker(classPath, url)
	})
	copyDuring(func() {})
}

func (r *rig) launchWorker(classPath, url string) *servertest.Server {
	properties := filepath.Join(r.t.TempDir(), "worker.properties")
	r.must(os.WriteFile(properties, fmt.Appendf(nil, `
bootstrap.servers=%s
listeners=%s
group.id=connect
exactly.once.source.support=enabled
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
plugin.discovery=service_load
scheduled.rebalance.max.delay.ms=0
`, r.seeds(), url), 0o600))
	return servertest.LaunchProgram(r.t, "java", "-XX:TieredStopAtLevel=1", "-cp", classPath, "org.apache.kafka.connect.cli.ConnectDistributed", properties)
}

// buildSource compiles the connector, and returns the worker's class path.
func (r *rig) buildSource() string {
	libs, err := exec.Command("../libs.sh", "connect").Output()
	r.must(err)
	classes := r.t.TempDir()
	classPath := classes + ":" + strings.TrimSpace(string(libs)) + "/*"
	servertest.Run(r.t, "", "javac", "-proc:none", "-Xlint:all,-path", "-Werror", "-cp", classPath, "-d", classes, "LineSource.java")
	services := filepath.Join(classes, "META-INF", "services")
	r.must(os.MkdirAll(services, 0o755))
	r.must(os.WriteFile(filepath.Join(services, "org.apache.kafka.connect.source.SourceConnector"), []byte("LineSource\n"), 0o644))
	return classPath
}

// createSource creates the connector once the worker has started.
func (r *rig) createSource(url, file string) {
	connector := fmt.Sprintf(`{"name": "lines", "config": {"connector.class": "LineSource", "file": %q, "exactly.once.support": "required"}}`, file)
	for range time.Tick(200 * time.Millisecond) {
		resp, err := http.Post(url+"/connectors", "application/json", strings.NewReader(connector))
		if err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusCreated {
				return
			}
			err = fmt.Errorf("the worker responds with %s", resp.Status)
		}
		if r.ctx.Err() != nil {
			r.must(err)
		}
	}
}
