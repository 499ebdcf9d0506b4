//go:build interop && linux

package clientsuites

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/test/support/foreign"
)

// bed is the place of one suite, inside its namespaces.
type bed struct {
	t       *testing.T
	sources string   // the suite's directory
	logs    string   // gets the output of the suite and the nodes
	env     []string // of the suite
	cluster *beside.Cluster

	mu      sync.Mutex
	crashes []string // of the suite's own processes
}

// hosts gives each broker an address of its own.
const hosts = `127.0.0.1 localhost %s
127.0.0.11 kafka-1
127.0.0.12 kafka-2
127.0.0.13 kafka-3
127.0.0.14 kafka-4
127.0.0.15 kafka-5
`

func newBed(t *testing.T, sources, logs string) *bed {
	b := &bed{t: t, sources: sources, logs: logs}
	hostname, err := os.Hostname()
	b.must(err)
	b.must(syscall.Mount(b.writeFile("hosts", fmt.Sprintf(hosts, hostname)), "/etc/hosts", "", syscall.MS_BIND, ""))
	b.must(syscall.Mount("proc", "/proc", "proc", 0, ""))
	b.must(syscall.Mount("tmpfs", "/dev/shm", "tmpfs", 0, ""))
	output(t, "ip", "link", "set", "lo", "up")

	testdata, err := filepath.Abs("testdata")
	b.must(err)
	b.env = []string{
		"PATH=" + testdata + "/bin:" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "LANG=C.UTF-8",
		"KAFKA_LIBS=" + os.Getenv("KAFKA_LIBS"), "KAFKA_VERSION=" + kafkaVersion,
		"KAFKA_PATH=" + testdata, "KAFKA_ROOT=" + testdata, "PROJECT_ROOT=" + testdata,
	}
	b.cluster = &beside.Cluster{Dir: t.TempDir()}
	if *kafka {
		b.cluster.Kind = beside.Kafka(b.cluster.Dir, os.Getenv("KAFKA_LIBS"))
	} else {
		b.cluster.Kind = beside.OttlaBinary(*binary)
		b.env = append(b.env, "OTTLA="+*binary)
	}
	b.must(os.Unsetenv("KAFKA_LIBS")) // a node would take it for a setting
	return b
}

func (b *bed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// writeFile returns the path of a new file beside the logs.
func (b *bed) writeFile(name, text string) string {
	path := filepath.Join(b.logs, name)
	b.must(os.WriteFile(path, []byte(text), 0o644))
	return path
}

// The listeners of brokersWithSASL.
const (
	plainBootstrap = "kafka-1:9092,kafka-2:9092,kafka-3:9092"
	saslBootstrap  = "kafka-1:9094,kafka-2:9094,kafka-3:9094"
)

// brokersWithSASL returns three brokers that have a second listener, for which their cluster needs saslSettings.
func brokersWithSASL() (members []beside.Member) {
	for id := int32(1); id <= 3; id++ {
		listeners := fmt.Sprintf("listeners=PLAINTEXT://kafka-%d:9092,SASL://kafka-%[1]d:9094", id)
		members = append(members, beside.Member{ID: id, Broker: fmt.Sprintf("kafka-%d:9092", id), Settings: []string{listeners}})
	}
	return members
}

const loginModules = "org.apache.kafka.common.security."

var saslSettings = []string{
	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL:SASL_PLAINTEXT",
	"sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER",
	"listener.name.sasl.plain.sasl.jaas.config=" + loginModules + `plain.PlainLoginModule required user_user="password";`,
	"listener.name.sasl.scram-sha-256.sasl.jaas.config=" + loginModules + "scram.ScramLoginModule required;",
	"listener.name.sasl.oauthbearer.sasl.jaas.config=" + loginModules + `oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="admin";`,
}

// useFsyncs gives Ottla's nodes the fsyncs of ottla init.
func (b *bed) useFsyncs() {
	if kind := b.cluster.Kind; !kind.IsKafka() {
		fsyncs, err := kind.InitFsyncs(b.cluster.Dir)
		b.must(err)
		b.cluster.Kind = kind.Variant(kind.Name, fsyncs...)
	}
}

// launch starts the cluster, and returns when all brokers serve clients.
func (b *bed) launch(members []beside.Member, settings ...string) {
	b.cluster.Settings = settings
	for i, m := range members {
		members[i].Log = filepath.Join(b.logs, fmt.Sprintf("kafka-%d.log", m.ID))
		members[i].Settings = append(m.Settings, fmt.Sprint("broker.rack=", m.ID))
	}
	b.t.Cleanup(b.cluster.Stop)
	if err := b.cluster.Launch(b.t.Context(), members...); err != nil {
		b.t.Fatalf("start the cluster: %v (%s)", err, b.cluster.State())
	}
}

// awaitCoordinators makes the cluster create __consumer_offsets, and returns when the brokers serve groups.
func (b *bed) awaitCoordinators() {
	client, err := b.cluster.Client()
	b.must(err)
	defer client.Close()
	var groups []string
	for i := range 50 { // enough for each broker to coordinate some
		groups = append(groups, fmt.Sprint("unused-", i))
	}
	b.must(beside.Retry(b.t.Context(), 50*time.Millisecond, func() error {
		return kadm.NewClient(client).FetchManyOffsets(b.t.Context(), groups...).Error()
	}))
}

// commandWithin ends a command that hangs, while there is time to report it.
const commandWithin = 30 * time.Minute

// command returns a command that runs in the suite's directory, with the suite's environment.
func (b *bed) command(line ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(b.t.Context(), commandWithin)
	b.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Dir = b.sources
	cmd.Env = slices.Clone(b.env)
	return cmd
}

// record runs a command, and reads its results from its output, which it also keeps under a name.
// A command that fails although none of its tests has has crashed.
func (b *bed) record(name string, cmd *exec.Cmd, read func(out string) results) results {
	file, err := os.CreateTemp(b.logs, name+"-*.out")
	if err != nil {
		b.t.Error(err)
		return nil
	}
	defer file.Close()
	cmd.Stdout = file
	cmd.Stderr = file
	errRun := cmd.Run()
	out, err := os.ReadFile(file.Name())
	all := read(string(out))
	if err := errors.Join(errRun, err); err != nil && all.count(fails) == 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.crashes = append(b.crashes, fmt.Sprintf("the process of %s has ended with %v:\n%s", name, err, tail(string(out))))
	}
	return all
}

// crashedNodes describes each node that has crashed, which its replicas can hide from the tests.
func (b *bed) crashedNodes() (crashes []string) {
	for _, n := range b.cluster.Nodes() {
		log, err := os.ReadFile(n.Log)
		b.must(err)
		if strings.Contains(n.State(), "ended by itself") || foreign.Crash.Match(log) {
			crashes = append(crashes, fmt.Sprintf("node %d has crashed:\n%s", n.ID, tail(string(log))))
		}
	}
	return crashes
}
