package applications

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// fails runs a tool that must exit with 1 and print a text.
func (s shell) fails(command, want string) {
	s.Helper()
	var out terminal
	if code := cli.Main(s.args(command), strings.NewReader(""), &out, &out); code != 1 || !strings.Contains(out.String(), want) {
		s.Fatalf("%.100s: exit %d, want 1 and %q in:\n%.2000s", command, code, want, &out)
	}
}

// One partition takes all that a response may decompress to, so the other is fetched again.
func TestAConsumerFetchesAgainWithoutABackoff(t *testing.T) {
	s := newShell(t, ottlatest.Topic("zeros", 2))
	client, err := kgo.NewClient(kgo.SeedBrokers(s.cluster.Addrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	must(t, err)
	defer client.Close()
	value := make([]byte, 900_000)
	records := make([]*kgo.Record, 160)
	for i := range records {
		records[i] = &kgo.Record{Topic: "zeros", Partition: int32(i % 2), Value: value}
	}
	must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	s.run("console-consumer --topic zeros --from-beginning --max-messages 160 --timeout-ms 30000 --formatter-property print.value=false "+
		"--command-property retry.backoff.ms=3600000 --command-property retry.backoff.max.ms=3600000", "", "total of 160 messages")
}

func TestAToolDoesNotRetryAStringThatIsTooLong(t *testing.T) {
	s := newShell(t)
	command := fmt.Sprintf("configs --alter --entity-type topics --entity-name t --add-config retention.ms=%040000d", 1)
	s.fails(command, "too long to encode\n")
	s.exits(1, "console-consumer --topic "+strings.Repeat("t", 250), "", "INVALID_TOPIC_EXCEPTION")
}

func TestThePerfProducerGivesUpACommit(t *testing.T) {
	thorough.Only(t)
	s := newShell(t)
	s.cluster.Inject(ottlatest.Fault{API: "EndTxn", Error: "COORDINATOR_NOT_AVAILABLE"})
	s.fails("producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1 --transactional-id a", "no coordinator confirmed")
}
