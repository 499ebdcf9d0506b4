package applications

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/poll"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// terminal collects the standard error of a tool, which several goroutines write.
type terminal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (w *terminal) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.Write(p)
}

func (w *terminal) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}

// shell runs tools against a cluster that has the topic t, with one partition.
type shell struct {
	*testing.T
	cluster   *ottlatest.Cluster
	bootstrap string
}

func newShell(t *testing.T, opts ...ottlatest.Option) shell {
	t.Parallel()
	c := ottlatest.Start(t, append(opts, ottlatest.Topic("t", 1))...)
	return shell{t, c, c.BootstrapServers()}
}

func (s shell) args(command string) []string {
	return strings.Fields("ottla " + command + " --bootstrap-server " + s.bootstrap)
}

// run returns the output of a tool that must exit with 0, and whose standard error must match.
func (s shell) run(command, stdin, wantStderr string) string {
	s.Helper()
	return s.exits(0, command, stdin, wantStderr)
}

// exits is run for any exit code.
func (s shell) exits(wantCode int, command, stdin, wantStderr string) string {
	s.Helper()
	var out, stderr terminal
	code := cli.Main(s.args(command), strings.NewReader(stdin), &out, &stderr)
	if code != wantCode || !regexp.MustCompile(wantStderr).MatchString(stderr.String()) {
		s.Fatalf("%s: exit %d, want %d and %q in:\n%.2000s", command, code, wantCode, wantStderr, &stderr)
	}
	return out.String()
}

// reads checks the next records that a console consumer prints.
func (s shell) reads(flags, want string) {
	s.Helper()
	count := strings.Count(want, "\n")
	if got := s.run(fmt.Sprint("console-consumer --topic t --timeout-ms 30000 ", flags, " --max-messages ", count), "", ""); got != want {
		s.Fatalf("%s: got %d records, want %d:\n%.200q\n%.200q", flags, strings.Count(got, "\n"), count, got, want)
	}
}

func (s shell) until(what string, condition func() bool) {
	s.Helper()
	poll.Until(s.T, time.Minute, what, condition)
}

func numberedLines(from, to, width int) string {
	var text strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&text, "%0*d\n", width, i)
	}
	return text.String()
}

func TestConsoleProducerFitsItsBatchesToTheTopic(t *testing.T) {
	for name, c := range map[string]struct{ limit, flags, lines string }{
		"a file":           {"262144", "", numberedLines(0, 20_000, 200)},
		"a large batch":    {"262144", "--batch-size 1000000", numberedLines(0, 5000, 200)},
		"a small buffer":   {"262144", "--max-memory-bytes 10000", numberedLines(0, 300, 200)},
		"a small limit":    {"2000", "", numberedLines(0, 300, 200)},
		"not idempotent":   {"2000", "--request-required-acks 1 --request-timeout-ms 60000", numberedLines(0, 300, 200)},
		"no responses":     {"262144", "--request-required-acks 0", numberedLines(0, 20, 100_000) + numberedLines(0, 5000, 200)},
		"above batch.size": {"262144", "", "a\n" + numberedLines(0, 20, 100_000) + "z\n"},
		"a line of 5 MB":   {"6000000", "--command-property max.request.size=6000000", "a\n" + strings.Repeat("x", 5_000_000) + "\nz\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShell(t, ottlatest.Setting("message.max.bytes", c.limit))
			s.run("console-producer --topic t "+c.flags, c.lines, "")
			s.reads("--from-beginning", c.lines)
		})
	}
}

func TestConsoleProducerWarnsWhenItExceedsBatchSize(t *testing.T) {
	s := newShell(t)
	lines := "a\n" + numberedLines(0, 2, 20_000)
	s.run("console-producer --topic t --batch-size 16384", lines, `^Warning: a line exceeds batch.size.*\n$`)
	s.reads("--from-beginning", lines)
}

func TestConsoleProducerCountsLostRecords(t *testing.T) {
	s := newShell(t, ottlatest.Setting("message.max.bytes", "2000"), ottlatest.Setting("auto.create.topics.enable", "false"))
	lines := "a\n" + strings.Repeat("x", 3000) + "\nb\n" + strings.Repeat("x", 2_000_000) + "\nc\n"
	s.exits(1, "console-producer --topic t", lines, `(?s)producer's max.request.size.*\n2 of 5 records were not acknowledged\n$`)
	s.reads("--from-beginning", "a\nb\nc\n")
	s.exits(1, "console-producer --topic absent --max-block-ms 1", "a\n", `max.block.ms\n1 of 1 records`)
	s.exits(1, "console-producer --topic no/good", "a\n", `INVALID_TOPIC.*\n1 of 1 records`)
}

func TestConsoleProducerReportsTooFewReplicas(t *testing.T) {
	s := newShell(t, ottlatest.Controllers(1), ottlatest.Brokers(2), ottlatest.Setting("min.insync.replicas", "2"))
	s.cluster.Brokers()[1].Stop()
	s.cluster.AwaitISR("t", 0, s.cluster.Brokers()[0])
	s.exits(1, "console-producer --topic t --command-property delivery.timeout.ms=1000", "a\n", `too few in-sync replicas.*\n1 of 1 records`)
}

// startProducer runs a console producer on a pipe, and returns when it has stored or lost the line "first".
func (s shell) startProducer(flags string) (stdin io.WriteCloser, stderr *terminal, exit <-chan int) {
	input, stdin := io.Pipe()
	stderr = new(terminal)
	code := make(chan int, 1)
	go func() { code <- cli.Main(s.args("console-producer --topic t "+flags), input, io.Discard, stderr) }()
	fmt.Fprintln(stdin, "first")
	s.until("the first record", func() bool {
		return len(s.cluster.Records("t")) > 0 || strings.Contains(stderr.String(), "cannot produce")
	})
	return stdin, stderr, code
}

func TestConsoleProducerOutlastsARestart(t *testing.T) {
	s := newShell(t)
	stdin, stderr, exit := s.startProducer("--retry-backoff-ms 1 --message-send-max-retries 1")
	s.cluster.Brokers()[0].Stop()
	fmt.Fprint(stdin, numberedLines(0, 100, 3))
	stdin.Close()
	s.until("a second of retries", func() bool { return strings.Contains(stderr.String(), "still ") })
	s.cluster.Brokers()[0].Start()
	<-exit
	s.reads("--from-beginning", "first\n"+numberedLines(0, 100, 3))
}

func TestConsoleProducerOutlastsAKilledLeader(t *testing.T) {
	s := newShell(t, ottlatest.Controllers(1), ottlatest.Brokers(3))
	stdin, _, exit := s.startProducer("--sync --retry-backoff-ms 1")
	fmt.Fprint(stdin, numberedLines(0, 50, 3))
	s.cluster.Leader("t", 0).Kill()
	go func() {
		fmt.Fprint(stdin, numberedLines(50, 100, 3))
		stdin.Close()
	}()
	<-exit
	s.reads("--from-beginning", "first\n"+numberedLines(0, 100, 3))
}

func TestConsoleProducerFollowsARecreatedTopic(t *testing.T) {
	s := newShell(t, ottlatest.Setting("auto.create.topics.enable", "false"))
	stdin, _, exit := s.startProducer("--sync")
	fmt.Fprint(stdin, "sec") // with --sync, this returns when the first line is acknowledged
	s.run("topics --delete --topic t", "", "")
	s.until("the deletion", func() bool { return !slices.Contains(strings.Fields(s.run("topics --list", "", "")), "t") })
	s.cluster.CreateTopic("t", 1)
	fmt.Fprint(stdin, "ond\nthird\n")
	stdin.Close()
	<-exit
	s.reads("--from-beginning", "second\nthird\n")
}

func TestConsoleConsumerFollowsARecreatedTopic(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	for flags, old := range map[string]string{
		"--from-beginning --topic t":                                                       "old\n",
		"--from-beginning --topic t --partition 0":                                         "old\n",
		"--offset 1 --topic t --partition 0":                                               "skipped\nold\n",
		"--from-beginning --include t":                                                     "old\n",
		"--from-beginning --topic t --group g --command-property enable.auto.commit=false": "old\n",
	} {
		t.Run(flags, func(t *testing.T) {
			s := newShell(t, ottlatest.Setting("auto.create.topics.enable", "false"))
			s.run("console-producer --topic t", old, "")
			var out, stderr terminal
			var consumer sync.WaitGroup
			consumer.Go(func() {
				cli.Main(s.args("console-consumer --max-messages 2 --timeout-ms 90000 "+flags), nil, &out, &stderr)
			})
			s.until("the first record", func() bool { return out.String() != "" })
			s.run("topics --delete --topic t", "", "")
			s.until("the deletion", func() bool { return !slices.Contains(strings.Fields(s.run("topics --list", "", "")), "t") })
			s.cluster.CreateTopic("t", 1)
			s.run("console-producer --topic t", "new\n", "")
			consumer.Wait()
			if out.String() != "old\nnew\n" {
				t.Errorf("the consumer printed %q, and:\n%s", &out, &stderr)
			}
		})
	}
}

func TestConsoleProducerEndsAtTheDeliveryTimeout(t *testing.T) {
	s := newShell(t)
	stdin, stderr, exit := s.startProducer("--retry-backoff-ms 1 --command-property delivery.timeout.ms=1000")
	s.cluster.Brokers()[0].Kill()
	fmt.Fprintln(stdin, "second")
	stdin.Close()
	s.until("the exit", func() bool { return len(exit) > 0 })
	if !strings.HasSuffix(stderr.String(), " of 2 records were not acknowledged\n") {
		t.Errorf("no count of lost records in:\n%s", stderr)
	}
}

func TestConsoleConsumerCommitsOnlyIfAllowed(t *testing.T) {
	s := newShell(t)
	s.run("console-producer --topic t", numberedLines(0, 100, 3), "")
	const noCommit = " --command-property enable.auto.commit=FALSE"
	s.reads("--group app --from-beginning"+noCommit, numberedLines(0, 40, 3))
	s.run("consumer-perf-test --topic t --group app --num-records 10 --timeout 60000"+noCommit, "", "")
	s.exits(1, "console-consumer --topic t --group app --command-property auto.offset.reset=none", "", "no committed offset")
	s.reads("--group app --command-property auto.offset.reset=by_duration:PT1H", numberedLines(0, 40, 3))
	s.reads("--group app --command-property group.protocol=consumer", numberedLines(40, 100, 3))

	const formatter = " --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter"
	count := len(s.cluster.Records("__consumer_offsets"))
	got := s.run(fmt.Sprint("console-consumer --topic __consumer_offsets --from-beginning --timeout-ms 60000 --max-messages ", count, formatter), "", "")
	if !strings.Contains(got, `{"key":{"type":1,"data":{"group":"app","topic":"t","partition":0}},"value":{"version":4,"data":{"offset":40,`) {
		t.Errorf("the commit is not in: %s", got)
	}
	if strings.Contains(got, `}{"key":`) {
		t.Errorf("two records share a line: %s", got)
	}
}

func TestConsoleConsumerTrimsItsGroupID(t *testing.T) {
	s := newShell(t)
	s.run("console-producer --topic t", "a\nb\n", "")
	file := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(file, []byte("group.id=app \n"), 0o600))
	s.reads("--from-beginning --command-config "+file, "a\n")
	s.reads("--from-beginning --group app", "b\n")
}

func TestConsoleConsumerCommitsItsStartWithoutARecord(t *testing.T) {
	s := newShell(t)
	s.run("console-producer --topic t", "old\n", "")
	timeoutMs := 500
	s.until("a commit", func() bool {
		s.run(fmt.Sprint("console-consumer --topic t --group new --timeout-ms ", timeoutMs), "", "total of 0")
		timeoutMs *= 2 // the run may have ended before its join
		var out terminal
		cli.Main(s.args("consumer-groups --describe --group new"), nil, &out, io.Discard)
		return regexp.MustCompile(`new +t +0 +1 `).MatchString(out.String())
	})
	s.run("console-producer --topic t", numberedLines(0, 30, 3), "")
	s.reads("--group new", numberedLines(0, 30, 3))
}

// librdkafka offers range and roundrobin by default, and franz-go only cooperative-sticky.
func TestConsoleConsumerJoinsAnApplicationsGroup(t *testing.T) {
	s := newShell(t, ottlatest.Topic("other", 1))
	s.run("console-producer --topic t", "a\n", "")
	s.run("console-producer --topic other", "b\n", "")
	for _, balancer := range []kgo.GroupBalancer{kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()} {
		group := balancer.ProtocolName()
		application := newClient(t, s.cluster, kgo.ConsumerGroup(group), kgo.ConsumeTopics("other"), kgo.Balancers(balancer),
			kgo.HeartbeatInterval(50*time.Millisecond))
		must(t, application.PollFetches(t.Context()).Err())
		s.reads("--from-beginning --group "+group, "a\n")
	}
}

func TestToolsNameIgnoredSettingsAndHideSecrets(t *testing.T) {
	s := newShell(t)
	file := filepath.Join(t.TempDir(), "client.properties")
	s.run("console-producer --topic t", "a\n", "")
	for text, want := range map[string]string{
		"metric.reporters=hunter2\nssl.key.password=hunter2":                                "ignored: metric.reporters, ssl.key.password.",
		"hunter2\nhunter.two\nAhunter2==\n password=\"hunter2\";":                           "ignored: 4 with an unknown name",
		"security.protocol=hunter2":                                                         "security.protocol is invalid",
		"request.timeout.ms=hunter2":                                                        "request.timeout.ms is invalid",
		"ssl.truststore.location=a.jks ssl.key.password=hunter2":                            "client.properties:1: the value contains another setting",
		"security.protocol=SASL_PLAINTEXT\nsasl.jaas.config=a required password=x hunter2;": "sasl.jaas.config",
	} {
		must(t, os.WriteFile(file, []byte(text), 0o600))
		for _, tool := range []string{
			"topics --list", "metadata-quorum describe --status", "console-producer --topic t",
			"console-consumer --topic t --max-messages 0", "console-share-consumer --topic t --max-messages 0",
			"producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1", "consumer-perf-test --topic t --num-records 1",
		} {
			var out terminal
			cli.Main(append(s.args(tool), "--command-config", file), strings.NewReader(""), &out, &out)
			if !strings.Contains(out.String(), want) || strings.Contains(strings.ToLower(out.String()), "hunter") {
				t.Errorf("%s with %q: want %q and no secret in:\n%s", tool, text, want, &out)
			}
		}
	}
}
