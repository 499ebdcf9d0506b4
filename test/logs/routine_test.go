package logs

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestMain(m *testing.M) { servertest.Main(m) }

const ready = "Ottla is ready"

func tool(t *testing.T, command string) string {
	t.Helper()
	out, err := servertest.Ottla(t, strings.Fields(command)...)
	if err != nil {
		t.Fatalf("ottla %s: %v\n%s", command, err, out)
	}
	return out
}

// awaitOutput repeats a command until its output matches a pattern count times.
func awaitOutput(t *testing.T, command, pattern string, count int) {
	t.Helper()
	var out string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		out, _ = servertest.Ottla(t, strings.Fields(command)...)
		if len(regexp.MustCompile(pattern).FindAllString(out, -1)) == count {
			return
		}
	}
	t.Fatalf("ottla %s does not print %s %d times:\n%.2000s", command, pattern, count, out)
}

// awaitISRs waits until a broker sees a leader and an ISR of some size for each partition of a topic.
func awaitISRs(t *testing.T, n *servertest.Cluster, topic string, size, partitions int) {
	t.Helper()
	awaitOutput(t, "topics --describe --topic "+topic+" --bootstrap-server "+n.Bootstrap,
		fmt.Sprintf(`Leader: \d+\s+Replicas: \S+\s+Isr: \d+(,\d+){%d}\s`, size-1), partitions)
}

// awaitLeaders waits until the leader of each partition of a topic responds.
func awaitLeaders(t *testing.T, n *servertest.Cluster, topic string, partitions int) {
	t.Helper()
	awaitOutput(t, "get-offsets --topic "+topic+" --bootstrap-server "+n.Bootstrap, topic+`:\d+:\d+\n`, partitions)
}

var warning = regexp.MustCompile(`(?m)^\[[^]]*\] (WARN|ERROR) .*$`)

func noWarnings(t *testing.T, s *servertest.Server) {
	t.Helper()
	for _, line := range warning.FindAllString(s.Log(), -1) {
		t.Errorf("a healthy node logged: %s", line)
	}
}

func lines(s *servertest.Server) int { return strings.Count(s.Log(), "\n") }

func TestFirstStart(t *testing.T) {
	t.Parallel()
	ports, dir := servertest.FreePorts(t, 2), filepath.Join(t.TempDir(), "data")
	broker, controller := fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])
	s := servertest.LaunchOttla(t, "server", "--override", "log.dirs="+dir, "--override", "ottla.console.listener=127.0.0.1:0",
		"--override", "listeners=PLAINTEXT://"+broker+",CONTROLLER://"+controller, "--override", "controller.quorum.bootstrap.servers="+controller)
	s.WaitFor(t, "Try this in another terminal")
	log := s.Log()
	if n := strings.Count(log, "\n"); n > 15 {
		t.Errorf("a first start logs %d lines, and may log 15", n)
	}
	end := regexp.MustCompile(`Ottla is ready \(bootstrapServer=(\S+), console=http://127.0.0.1:\d+, dataDir=(.+)\)\n.*\(command=ottla (.+)\)\n$`).FindStringSubmatch(log)
	if end == nil || end[1] != broker || end[2] != dir {
		t.Fatalf("the start does not end with the addresses, the directory and a command: %q", end)
	}
	tool(t, end[3])
	s.Stop(t)
	noWarnings(t, s)
}

func TestThousandPartitions(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	n := servertest.New(t)
	n.Format(t)
	s := n.Launch(t)
	s.WaitFor(t, ready)
	start := lines(s)
	tool(t, "topics --create --topic wide --partitions 1000 --bootstrap-server "+n.Bootstrap)
	awaitLeaders(t, n, "wide", 1000)
	s.Stop(t)
	if added := lines(s) - start; added > 20 {
		t.Errorf("creating 1,000 partitions and shutting down added %d lines", added)
	}
	noWarnings(t, s)

	s = n.Launch(t)
	s.WaitFor(t, ready)
	awaitLeaders(t, n, "wide", 1000)
	s.Stop(t)
	if added := lines(s) - start; added > 20 {
		t.Errorf("restarting with 1,000 partitions and shutting down added %d lines", added)
	}
	noWarnings(t, s)
}

func TestRollingRestart(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	nodes := servertest.Combined(t, 3)
	servers := launchAll(t, nodes)
	tool(t, "topics --create --topic orders --partitions 12 --replication-factor 3 --bootstrap-server "+nodes[0].Bootstrap)
	for i, n := range nodes {
		awaitISRs(t, n, "orders", 3, 12)
		if out, err := servertest.OttlaIn(t, "a\nb\n", "console-producer", "--bootstrap-server", n.Bootstrap, "--topic", "orders"); err != nil {
			t.Fatalf("produce: %v\n%s", err, out)
		}
		servers[i].Stop(t)
		noWarnings(t, servers[i])
		servers[i] = n.Start(t)
		awaitISRs(t, n, "orders", 3, 12)
	}
	for _, s := range servers {
		noWarnings(t, s)
	}
}

func launchAll(t *testing.T, nodes []*servertest.Cluster) (servers []*servertest.Server) {
	for _, n := range nodes {
		n.Format(t)
		servers = append(servers, n.Launch(t))
	}
	for _, s := range servers {
		s.WaitFor(t, ready)
	}
	return servers
}
