package applications

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/ottlatest"
	_ "github.com/ottla-io/ottla/test/interop/servertest" // which hides the developer's cluster
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestConsoleProducerRetriesUntilTheRecordIsStored(t *testing.T) {
	t.Parallel()
	const (
		noRetry       = "--message-send-max-retries 0"
		notIdempotent = "--command-property enable.idempotence=false"
	)
	for name, c := range map[string]struct {
		flags  string
		fault  ottlatest.Fault
		stored int
		stderr string
	}{
		"retries=0 stores no duplicate":   {noRetry, ottlatest.Fault{LoseResponse: true, Count: 2}, 1, `Warning: retries is ignored`},
		"duplicates without idempotence":  {notIdempotent, ottlatest.Fault{LoseResponse: true, Count: 2}, 3, ""},
		"a fourth retry":                  {notIdempotent, ottlatest.Fault{Error: "REQUEST_TIMED_OUT", Count: 4}, 1, ""},
		"too few replicas for a while":    {"", ottlatest.Fault{Error: "NOT_ENOUGH_REPLICAS", Count: 4}, 1, ""},
		"a batch that was not appended":   {noRetry, ottlatest.Fault{Error: "NOT_LEADER_OR_FOLLOWER", Count: 2}, 1, ""},
		"idempotent after timeouts":       {"", ottlatest.Fault{Error: "REQUEST_TIMED_OUT", Count: 5}, 1, ""},
		"idempotent after lost responses": {"", ottlatest.Fault{LoseResponse: true, Count: 5}, 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShell(t)
			c.fault.API = "Produce"
			s.cluster.Inject(c.fault)
			s.run("console-producer --topic t --retry-backoff-ms 1 --request-timeout-ms 60000 "+c.flags, "a\n", c.stderr)
			if got := len(s.cluster.Records("t")); got != c.stored {
				t.Errorf("the topic has %d records, want %d", got, c.stored)
			}
		})
	}
}

// The 40 batches take twice the delivery timeout together.
func TestConsoleProducerWaitsWhileItMakesProgress(t *testing.T) {
	thorough.Only(t)
	s := newShell(t)
	s.cluster.Inject(ottlatest.Fault{API: "Produce", Delay: 100 * time.Millisecond})
	lines := numberedLines(0, 40, 400)
	s.run("console-producer --topic t --request-required-acks 1 --batch-size 512 --command-property delivery.timeout.ms=2000", lines, "")
	s.reads("--from-beginning", lines)
}

func TestConsoleProducerNeedsNoRetryAfterAnIdleRestart(t *testing.T) {
	s := newShell(t)
	stdin, _, exit := s.startProducer("--sync --message-send-max-retries 0 --request-timeout-ms 60000")
	fmt.Fprint(stdin, "sec") // with --sync, this returns when the first line is acknowledged
	s.cluster.Brokers()[0].Stop()
	s.cluster.Brokers()[0].Start()
	s.cluster.Leader("t", 0)
	fmt.Fprint(stdin, "ond\n")
	stdin.Close()
	<-exit
	s.reads("--from-beginning", "first\nsecond\n")
}

// halfOffline is a console producer on a topic whose partition 1 is offline.
type halfOffline struct {
	shell
	stdin  io.WriteCloser
	stderr *terminal
	exit   chan int
}

// The keys of the partitions 0 and 1.
const liveKey, offlineKey = "a", "d"

func newHalfOffline(t *testing.T, flags string) halfOffline {
	s := newShell(t, ottlatest.Controllers(1), ottlatest.Brokers(2))
	brokers := s.cluster.Brokers()
	s.run(fmt.Sprintf("topics --create --topic k --config max.message.bytes=2000 --replica-assignment %d,%d", brokers[0].ID(), brokers[1].ID()), "", "")
	s.cluster.Leader("k", 1)
	input, stdin := io.Pipe()
	h := halfOffline{s, stdin, new(terminal), make(chan int, 1)}
	command := "console-producer --topic k --reader-property parse.key=true --request-timeout-ms 60000 " + flags
	go func() { h.exit <- cli.Main(s.args(command), input, io.Discard, h.stderr) }()
	h.write(offlineKey, "first\n")
	s.until("the first record", func() bool { return len(s.cluster.Records("k")) > 0 })
	h.write(liveKey, "first\n")
	s.until("the second record", func() bool { return len(s.cluster.Records("k")) > 1 })
	brokers[1].Stop()
	return h
}

func (h halfOffline) write(key, lines string) {
	for line := range strings.Lines(lines) {
		fmt.Fprint(h.stdin, key, "\t", line)
	}
}

func (h halfOffline) partition(partition int, want string) {
	h.Helper()
	command := fmt.Sprint("console-consumer --topic k --timeout-ms 30000 --offset 1 --partition ", partition, " --max-messages ", strings.Count(want, "\n"))
	if got := h.run(command, "", ""); got != want {
		h.Fatalf("partition %d has %.300q, want %.300q; the producer printed:\n%.2000s", partition, got, want, h.stderr)
	}
}

func TestConsoleProducerOutlastsAnOfflinePartition(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"", "--request-required-acks 1"} {
		t.Run(flags, func(t *testing.T) {
			h := newHalfOffline(t, flags)
			// The waiting records exceed max.message.bytes together, so their batch is refused later.
			for i := range 3 {
				h.write(offlineKey, numberedLines(20*i, 20*i+20, 100))
				h.write(liveKey, numberedLines(i, i+1, 1))
			}
			h.cluster.Brokers()[1].Start()
			h.partition(0, numberedLines(0, 3, 1))
			h.partition(1, numberedLines(0, 60, 100))
			h.write(offlineKey, "last\n")
			h.stdin.Close()
			<-h.exit
			h.partition(1, numberedLines(0, 60, 100)+"last\n")
		})
	}
}

func TestConsoleProducerCountsTheRecordsOfAnOfflinePartition(t *testing.T) {
	h := newHalfOffline(t, "--command-property delivery.timeout.ms=1000")
	h.write(offlineKey, "a\nb\n")
	h.write(liveKey, "c\n")
	h.stdin.Close()
	<-h.exit
	if !strings.HasSuffix(h.stderr.String(), "delivery.timeout.ms\n2 of 5 records were not acknowledged\n") {
		t.Errorf("the producer printed:\n%s", h.stderr)
	}
	h.partition(0, "c\n")
}

// No response tells a producer with acks=0 of a new leader. The former one only closes the connection.
func TestConsoleProducerFollowsTheLeaderWithoutAcks(t *testing.T) {
	s := newShell(t, ottlatest.Brokers(2))
	stdin, stderr, exit := s.startProducer("--request-required-acks 0")
	former := s.cluster.Leader("t", 0)
	next := 3 - former.ID()
	plan := filepath.Join(t.TempDir(), "plan.json")
	if err := os.WriteFile(plan, fmt.Appendf(nil, `{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[%d]}]}`, next), 0o600); err != nil {
		t.Fatal(err)
	}
	s.run("reassign-partitions --execute --reassignment-json-file "+plan, "", "")
	s.cluster.AwaitISR("t", 0, s.cluster.Node(next))
	s.until("a record at the new leader", func() bool {
		fmt.Fprintln(stdin, "later")
		return len(s.cluster.Records("t")) > 1
	})
	stdin.Close()
	if code := <-exit; code != 0 {
		t.Errorf("the producer exits with %d:\n%s", code, stderr)
	}
}
