package cli

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// development is an ottla cluster inside the test.
type development struct {
	t         *testing.T
	end       context.CancelFunc
	code      chan int
	lines     []string
	bootstrap string
	errors    strings.Builder
}

// startCluster runs ottla cluster on free ports, and returns when clients can connect.
func startCluster(t *testing.T, args ...string) *development {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	d := &development{t: t, end: cancel, code: make(chan int, 1)}
	out, w := io.Pipe()
	go func() {
		code := run(ctx, clusterLine(args), strings.NewReader(""), w, &d.errors)
		w.Close()
		d.code <- code
	}()
	for in := bufio.NewScanner(out); in.Scan(); {
		d.lines = append(d.lines, in.Text())
		if to, ok := strings.CutPrefix(in.Text(), "Clients connect to "); ok {
			d.bootstrap = to
			t.Cleanup(d.stop)
			return d
		}
	}
	t.Fatalf("the cluster ended with %d before it served: %s", <-d.code, d.errors.String())
	return nil
}

// clusterLine chooses free ports, unless args name one.
func clusterLine(args []string) []string {
	line := append([]string{"ottla", "cluster"}, args...)
	if !strings.Contains(strings.Join(args, " "), "--port") {
		line = append(line, "--port=0")
	}
	return line
}

// stop ends the cluster as a signal does.
func (d *development) stop() {
	d.t.Helper()
	if d.end == nil {
		return
	}
	d.end()
	d.end = nil
	if code := <-d.code; code != 0 || d.errors.Len() > 0 {
		d.t.Errorf("the cluster ended with %d:\n%s", code, d.errors.String())
	}
}

// ottla runs a tool, and returns what it prints.
func ottla(t *testing.T, args ...string) string {
	t.Helper()
	var out, errs strings.Builder
	if code := run(t.Context(), append([]string{"ottla"}, args...), strings.NewReader(""), &out, &errs); code != 0 {
		t.Fatalf("ottla %s: exit %d\n%s%s", strings.Join(args, " "), code, out.String(), errs.String())
	}
	return out.String()
}

func TestCluster(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "kept")
	for life := range 2 {
		c := startCluster(t, "--brokers", "3", "--controllers", "3", "--data", dir, "--override", "num.partitions=2")
		if life == 0 {
			ottla(t, "topics", "--bootstrap-server", c.bootstrap, "--create", "--topic", "orders")
		} else if text := ottla(t, "topics", "--bootstrap-server", c.bootstrap, "--describe", "--topic", "orders"); !regexp.MustCompile(`PartitionCount: 2\s+ReplicationFactor: 3`).MatchString(text) {
			t.Errorf("it is back with\n%s", text)
		}
		if len(c.lines) != 8 || !strings.HasPrefix(c.lines[5], "controller 103 at 127.0.0.1:") || !strings.Contains(c.lines[6], dir) {
			t.Errorf("it says\n%s", strings.Join(c.lines, "\n"))
		}
		c.stop()
	}
	var out, errs strings.Builder
	if code := run(t.Context(), []string{"ottla", "cluster", "--brokers", "2", "--data", dir}, nil, &out, &errs); code != 1 || !strings.Contains(errs.String(), "holds another cluster, of 6 nodes") {
		t.Errorf("exit %d: %s", code, errs.String())
	}
}

// A broker that is the only controller ends last, or the others would wait for one that lets them go.
func TestClusterOfOneController(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	c := startCluster(t, "--brokers", "2", "--controllers", "0")
	c.stop()
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("%v are left: %v", left, err)
	}
}

// Each node tells by HTTP whether it is ready, and shows its metrics under the names that Kafka's have in Prometheus.
func TestMonitor(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "--brokers", "2", "--controllers", "1", "--override", "ottla.http.listener=127.0.0.1:0", "--override", "min.insync.replicas=2")
	ottla(t, "topics", "--bootstrap-server", c.bootstrap, "--create", "--topic", "orders", "--partitions", "4")
	if code := run(t.Context(), []string{"ottla", "console-producer", "--bootstrap-server", c.bootstrap, "--topic", "orders"}, strings.NewReader("a\nb\nc\n"), io.Discard, os.Stderr); code != 0 {
		t.Fatalf("exit %d", code)
	}
	var sums map[string]float64
	isCounted := func() bool { // brokers learn of a topic after its client, and time a request after its response
		return sums["kafka_server_replicamanager_partitioncount"] == 8 && sums[`kafka_network_requestmetrics_totaltimems_count{request="Produce"}`] > 0
	}
	for begun := time.Now(); !isCounted() && time.Since(begun) < time.Minute; {
		sums = map[string]float64{}
		for i, line := range c.lines[:3] {
			_, addr, _ := strings.Cut(line, "HTTP at ")
			ottla(t, "ready", "--override", "ottla.http.listener="+addr)
			for name, value := range scrape(t, addr) {
				if sums[name] += value; i == 2 && strings.Contains(name, "brokertopicmetrics") {
					t.Errorf("a controller has %s", name)
				}
			}
		}
	}
	for name, want := range map[string]float64{
		"kafka_server_replicamanager_partitioncount": 8, "kafka_server_replicamanager_leadercount": 4, "kafka_server_replicamanager_underreplicatedpartitions": 0,
		"kafka_server_replicamanager_underminisrpartitioncount": 0, "kafka_server_replicamanager_atminisrpartitioncount": 4, "kafka_server_replicamanager_offlinereplicacount": 0,
		"kafka_server_replicamanager_reassigningpartitions": 0, "kafka_server_replicamanager_isrshrinks_total": 0, "kafka_server_replicamanager_isrexpands_total": 0,
		"kafka_server_brokertopicmetrics_messagesin_total": 3, "kafka_server_kafkaserver_brokerstate": 6,
		"kafka_controller_kafkacontroller_newactivecontrollerscount": 1, "kafka_controller_kafkacontroller_eventqueueoperationstimedoutcount": 0,
		"kafka_controller_kafkacontroller_activecontrollercount": 1, "kafka_controller_kafkacontroller_activebrokercount": 2, "kafka_controller_kafkacontroller_fencedbrokercount": 0,
		"kafka_controller_kafkacontroller_globaltopiccount": 1, "kafka_controller_kafkacontroller_globalpartitioncount": 4, "kafka_controller_kafkacontroller_offlinepartitionscount": 0,
		"kafka_server_raftmetrics_current_leader": 303, `kafka_server_raftmetrics_current_state{current_state="leader"}`: 1, `kafka_server_raftmetrics_current_state{current_state="observer"}`: 2,
		"kafka_log_logmanager_offlinelogdirectorycount":                       0,
		`kafka_network_requestmetrics_requests_total{request="CreateTopics"}`: 1, // it goes on in an Envelope
	} {
		if got, ok := sums[name]; !ok || got != want {
			t.Errorf("%s is %v (%t), want %v", name, got, ok, want)
		}
	}
	for _, name := range []string{
		"kafka_server_brokertopicmetrics_bytesin_total", "kafka_server_brokertopicmetrics_replicationbytesin_total", "kafka_server_brokertopicmetrics_replicationbytesout_total",
		`kafka_network_requestmetrics_totaltimems_count{request="Produce"}`, `kafka_network_requestmetrics_totaltimems{request="Fetch",quantile="0.99"}`,
		"kafka_controller_controllereventmanager_eventqueuetimems_count", "kafka_controller_controllereventmanager_eventqueueprocessingtimems_sum",
		"kafka_server_raftmetrics_high_watermark", "kafka_server_raftmetrics_commit_latency_max", "go_goroutines",
	} {
		if sums[name] <= 0 {
			t.Errorf("%s is %v", name, sums[name])
		}
	}
}

var sample = regexp.MustCompile(`^([a-z_]+(?:\{(?:[a-zA-Z_]+="(?:[^"\\]|\\.)*",?)+\})?) (\S+)$`)

// scrape reads metrics as Prometheus does: each has a type before its samples, and no sample comes twice.
func scrape(t *testing.T, addr string) map[string]float64 {
	t.Helper()
	resp, err := http.Get("http://" + addr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	values, family := map[string]float64{}, ""
	for in := bufio.NewScanner(resp.Body); in.Scan(); {
		if words := strings.Fields(in.Text()); words[0] == "#" {
			family = words[2]
			continue
		}
		m := sample.FindStringSubmatch(in.Text())
		if m == nil || !strings.HasPrefix(m[1], family) {
			t.Fatalf("no sample of %s: %s", family, in.Text())
		}
		value, err := strconv.ParseFloat(m[2], 64)
		if _, twice := values[m[1]]; twice || err != nil {
			t.Fatalf("%s comes twice, or is no number", in.Text())
		}
		values[m[1]] = value
	}
	return values
}
