package requests

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

const ofLogger = 8

// onlyOurs skips a test of behaviour that Kafka does not have.
func onlyOurs(t *testing.T) {
	t.Helper()
	if *kafka {
		t.Skip("Kafka does not have this")
	}
}

func freeAddr(t *testing.T) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// put sets key=value pairs, deletes bare keys, and returns the error code.
func (n *node) put(kind int8, name string, settings ...string) int16 {
	n.t.Helper()
	var changes []change
	for _, s := range settings {
		if key, value, ok := strings.Cut(s, "="); ok {
			changes = append(changes, change{key, set, &value})
		} else {
			changes = append(changes, change{key, remove, nil})
		}
	}
	return n.alter(kind, name, changes...).ErrorCode
}

// becomes waits until a setting is described as value/source.
func (n *node) becomes(kind int8, name, key, want string) {
	n.t.Helper()
	n.eventually(key+" = "+want, func() bool { return strings.HasPrefix(n.setting(kind, name, key), want) })
}

// atController is the node as a client of its controller listener sees it.
func (n *node) atController() *node {
	c := *n.Cluster
	c.Bootstrap = c.Controller
	return &node{n.t, &c, n.Server}
}

// metric returns a sample of the node's metrics, or -1.
func metric(t *testing.T, addr, name string) float64 {
	t.Helper()
	resp, err := http.Get("http://" + addr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	for line := range strings.Lines(string(body)) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			v, _ := strconv.ParseFloat(strings.TrimSpace(rest), 64)
			return v
		}
	}
	return -1
}

func TestConfigProviders(t *testing.T) {
	const class = ".class=org.apache.kafka.common.config.provider."
	dir := t.TempDir()
	file := filepath.Join(dir, "values.properties")
	writeFile(t, file, "n=7\nms=12345678\n")
	writeFile(t, filepath.Join(dir, "zone"), "west")
	t.Setenv("TEST_RACK", "r1")
	n := start(t, "config.providers=file,dir,env", "config.providers.file"+class+"FileConfigProvider",
		"config.providers.dir"+class+"DirectoryConfigProvider", "config.providers.env"+class+"EnvVarConfigProvider",
		"num.partitions=${file:"+file+":n}", "broker.rack=${dir:"+dir+":zone}-${env:TEST_RACK}")
	n.becomes(ofBroker, "1", "num.partitions", "7/4")
	is(t, "rack", orNull(n.metadata(9, metadataRequest(false)).Brokers[0].Rack), "west-r1")

	retention := "log.retention.ms=${file:" + file + ":ms}"
	is(t, "a dynamic placeholder without a dynamic provider", n.put(ofBroker, "1", retention), 42)
	is(t, "with one", n.put(ofBroker, "1", retention, "config.providers=file", "config.providers.file"+class+"FileConfigProvider"), 0)
	n.create("t", 1)
	n.becomes(ofTopic, "t", "retention.ms", "12345678/2")
}

func TestDynamicListeners(t *testing.T) {
	const protocols = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:"
	n, extra := start(t), freeAddr(t)
	listens := func() bool {
		c, err := net.Dial("tcp", extra)
		return err == nil && c.Close() == nil
	}
	broker, controller := "PLAINTEXT://"+n.Bootstrap, ",CONTROLLER://"+n.Controller
	all := "listeners=" + broker + controller + ",EXTRA://" + extra
	is(t, "without the controller's", n.put(ofBroker, "1", "listeners="+broker), 42)
	is(t, "without the advertised one", n.put(ofBroker, "1", protocols+"PLAINTEXT", "listeners=EXTRA://"+extra+controller), 42)
	is(t, "without a protocol", n.put(ofBroker, "1", all), 42)
	is(t, "added", n.put(ofBroker, "1", protocols+"PLAINTEXT", all), 0)
	n.eventually("the new listener", listens)
	dial(t, extra).open("the new listener")
	is(t, "another protocol", n.put(ofBroker, "1", protocols+"SSL"), 42)
	if !*kafka {
		n.Stop(t)
		n.Server = n.Start(t)
	}
	p := dial(t, extra)
	p.open("after a restart")
	is(t, "removed", n.put(ofBroker, "1", "listeners"), 0)
	p.closed("a connection of the removed listener")
	n.eventually("the port is closed", func() bool { return !listens() })
}

func TestBrokerLoggers(t *testing.T) {
	n := start(t)
	for _, at := range []*node{n, n.atController()} {
		is(t, "root", at.setting(ofLogger, "1", "root"), "INFO/6")
		for setting, want := range map[string]int16{"root=debug": 40, "root=OFF": 40, "root": 42, "nope=INFO": 40, "nope": 40} {
			is(t, setting, at.put(ofLogger, "1", setting), want)
		}
		is(t, "another node", at.put(ofLogger, "2", "root=DEBUG"), 42)
		is(t, "set", at.put(ofLogger, "1", "root=DEBUG"), 0)
		is(t, "inherited", at.setting(ofLogger, "1", "kafka.server.KafkaApis"), "DEBUG/6")
		is(t, "set back", at.put(ofLogger, "1", "root=INFO"), 0)
	}
	is(t, "requests were logged", !*kafka && strings.Contains(n.Log(), "Completed request"), false)
	is(t, "one logger", n.put(ofLogger, "1", "kafka.request.logger=DEBUG"), 0)
	n.dial().open("a request to log")
	n.WaitFor(t, "DEBUG Completed request")
}

// A controller stores broker settings without validating them. Those that are invalid do not count,
// and valid ones count however they are spelled.
func TestStoredSettingsAreParsed(t *testing.T) {
	n := start(t)
	is(t, "stored", n.atController().put(ofBroker, "1", "log.retention.ms=week", "num.partitions=9"), 0)
	is(t, "another change", n.put(ofBroker, "1", "message.max.bytes=5000"), 0)
	n.create("plain", 1)
	n.becomes(ofTopic, "plain", "retention.ms", "604800000/5")
	n.becomes(ofBroker, "1", "num.partitions", "1/5")
	is(t, "spelled", n.put(ofTopic, "plain", "retention.ms= 5000000 ", "preallocate=TRUE"), 0)
	n.becomes(ofTopic, "plain", "retention.ms", "5000000/1")
	n.becomes(ofTopic, "plain", "preallocate", "true/1")
	for _, bad := range []string{"log.retention.ms=0", "max.connections.per.ip=0", "max.connections.per.ip.overrides=a", "listener.name.plaintext.max.connections=x"} {
		is(t, bad, n.put(ofBroker, "1", bad), 42)
	}
	is(t, "a listener's limit for all brokers", n.put(ofBroker, "", "listener.name.plaintext.max.connections=5000"), 0)
}

// broker.id stands for node.id, and a log directory is known by its normalised path.
func TestOldSpellings(t *testing.T) {
	c := servertest.New(t)
	c.Set(t, "log.dirs="+c.Data+","+c.Dir+"//second/", "metadata.log.dir="+c.Data)
	file, _ := os.ReadFile(c.Properties)
	writeFile(t, c.Properties, strings.Replace(string(file), "node.id=", "broker.id=", 1))
	n := run(t, c)
	n.becomes(ofBroker, "1", "node.id", "1/4")
	n.create("t", 2)
	move := protocol.NewAlterReplicaLogDirsRequest()
	move.Dirs = []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
		Path: c.Dir + "/second", Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: "t", Partitions: []int32{0, 1}}},
	}}
	for _, p := range ask[*protocol.AlterReplicaLogDirsResponse](n.dial(), 2, move).Results[0].Partitions {
		is(t, "error of the move", p.ErrorCode, 0)
	}
	n.eventually("both replicas have moved", func() bool {
		moved, _ := filepath.Glob(c.Dir + "/second/t-?")
		return len(moved) == 2
	})
}

func TestIgnoredSettingsAreReported(t *testing.T) {
	onlyOurs(t)
	const ofGroup = 32
	metrics := freeAddr(t)
	n := start(t, "ottla.http.listener="+metrics, "client.quota.callback.class=com.example.Quotas",
		"listener.name.plaintext.connections.max.idle.ms=5", "principal.builder.class=com.example.Builder")
	is(t, "cluster", n.put(ofBroker, "", "metric.reporters=com.example.Reporter"), 0)
	is(t, "group", n.put(ofGroup, "g", "streams.num.warmup.replicas=1"), 0)
	is(t, "invalid", n.atController().put(ofBroker, "1", "log.segment.bytes=x"), 0)
	sample := func(scope, key, status string) float64 {
		return metric(t, metrics, fmt.Sprintf("ottla_ignored_settings{scope=%q,key=%q,status=%q}", scope, key, status))
	}
	for range 2 { // when they are set, and from the stored metadata
		for _, s := range [][3]string{
			{"node", "client.quota.callback.class", "unsupported"}, {"node", "metric.reporters", "unsupported"},
			{"node", "listener.name.plaintext.connections.max.idle.ms", "invalid"}, {"node", "log.segment.bytes", "invalid"},
			{"node", "principal.builder.class", "unsupported"},
			{"group", "streams.num.warmup.replicas", "n/a"},
		} {
			report := "WARN Setting has no effect"
			if s[2] == "n/a" {
				report = "INFO Setting does not apply to Ottla"
			}
			n.WaitFor(t, report+" (key="+s[1])
			is(t, "metric of "+s[1], sample(s[0], s[1], s[2]), 1)
		}
		n.Stop(t)
		n.Server = n.Start(t)
	}
	is(t, "a valid value", n.atController().put(ofBroker, "1", "log.segment.bytes=2000000"), 0)
	n.eventually("the report ends", func() bool { return sample("node", "log.segment.bytes", "invalid") < 0 })
	n.Stop(t)
	out, err := servertest.Ottla(t, "server", n.Properties, "--override", "remote.log.storage.system.enable=true")
	if err == nil || !strings.Contains(out, "--override: remote.log.storage.system.enable is true") {
		t.Errorf("tiered storage without a store did not stop the start: %v\n%s", err, out)
	}
}

func TestDescribedValues(t *testing.T) {
	const ofGroup, invalidConfig = 32, 40
	n := start(t)
	n.create("t", 1)
	is(t, "topic", n.put(ofTopic, "t", "cleanup.policy=compact, delete", "min.cleanable.dirty.ratio=0.10", "retention.ms=+0050000", "internal.segment.bytes=4096"), 0)
	for key, want := range map[string]string{"cleanup.policy": "compact,delete/1", "min.cleanable.dirty.ratio": "0.1/1", "retention.ms": "50000/1", "internal.segment.bytes": "4096/1"} {
		n.becomes(ofTopic, "t", key, want)
	}
	is(t, "an empty tag", n.put(ofGroup, "g", "streams.rack.aware.assignment.tags=a,,b"), invalidConfig)
	is(t, "group", n.put(ofGroup, "g", "streams.num.warmup.replicas=1", "streams.rack.aware.assignment.tags=a, b"), 0)
	n.becomes(ofGroup, "g", "streams.num.warmup.replicas", "1/8")
	n.becomes(ofGroup, "g", "streams.rack.aware.assignment.tags", "a,b/8")

	const rate = "leader.replication.throttled.rate"
	is(t, "broker", n.put(ofBroker, "1", rate+"=1000"), 0)
	n.becomes(ofBroker, "1", rate, "1000/2")
	req := protocol.NewDescribeConfigsRequest()
	req.Resources = []protocol.DescribeConfigsRequestDescribeConfigsResource{{ResourceType: ofBroker, ResourceName: "1", ConfigurationKeys: []string{rate}}}
	is(t, "read-only", ask[*protocol.DescribeConfigsResponse](n.dial(), 4, req).Results[0].Configs[0].ReadOnly, false)
}

func TestCordonNeedsItsMetadataVersion(t *testing.T) {
	c := servertest.New(t, "cordoned.log.dirs=*")
	c.FormatWith("--release-version", "4.2")
	req := protocol.NewDescribeLogDirsRequest()
	is(t, "cordoned", ask[*protocol.DescribeLogDirsResponse](run(t, c).dial(), 5, req).Results[0].IsCordoned, false)
}

func TestUnstableFeatureLevels(t *testing.T) {
	n := start(t, "unstable.feature.versions.enable=true")
	n.create("t", 1)
	if out, err := servertest.Ottla(t, "features", "--bootstrap-server", n.Bootstrap, "describe"); err != nil || strings.Count(out, ": 4.5-IV0") != 2 {
		t.Errorf("4.5-IV0 is not both supported and finalized: %v\n%s", err, out)
	}
}

func TestFeatureUpgradeKeepsMinISR(t *testing.T) {
	onlyOurs(t)
	c := servertest.New(t, "min.insync.replicas=2")
	c.FormatWith("--release-version", "3.9")
	n := run(t, c)
	upgrade := func(flag, address, want string) {
		t.Helper()
		out, err := servertest.Ottla(t, "features", flag, address, "upgrade", "--release-version", "4.4", "--dry-run")
		if (err == nil) != (want == "") || !strings.Contains(out, want) {
			t.Errorf("want %q, got %v\n%s", want, err, out)
		}
	}
	upgrade("--bootstrap-server", n.Bootstrap, "") // the controller's file has the same value
	upgrade("--bootstrap-controller", n.Controller, "use --bootstrap-server")
	is(t, "a broker's own value", n.put(ofBroker, "1", "min.insync.replicas=3"), 0)
	n.becomes(ofBroker, "1", "min.insync.replicas", "3/2")
	upgrade("--bootstrap-server", n.Bootstrap, "--entity-default --add-config min.insync.replicas=3")
	is(t, "the cluster's value", n.put(ofBroker, "", "min.insync.replicas=3"), 0)
	n.becomes(ofBroker, "", "min.insync.replicas", "3/3")
	upgrade("--bootstrap-server", n.Bootstrap, "")
}

// The segment has formats 0 and 1 with every codec, and LZ4 with the header checksum of Kafka 0.9.
func TestConsoleConsumerReadsOldFormats(t *testing.T) {
	onlyOurs(t)
	n := start(t)
	n.create("t", 1)
	is(t, "retention", n.put(ofTopic, "t", "retention.ms=-1"), 0)
	n.Stop(t)
	old, err := os.ReadFile("../../internal/storage/testdata/legacy/00000000000000000000.log")
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(n.Data, "t-0", "00000000000000000000.log"), string(old))
	n.Server = n.Start(t)
	out, err := servertest.Ottla(t, "console-consumer", "--bootstrap-server", n.Bootstrap, "--topic", "t", "--partition", "0", "--offset", "0", "--max-messages", "64")
	if err != nil || !strings.Contains(out, "total of 64 messages") {
		t.Errorf("console-consumer: %v\n%s", err, out)
	}
}
