package applications

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli"
)

func TestToolsWarnOfSettingsThatAreOverruledOrLimited(t *testing.T) {
	const (
		topics   = "topics --list"
		producer = "console-producer --topic t"
		perf     = "producer-perf-test --topic t --num-records 1 --record-size 100 --throughput -1"
		consumer = "console-consumer --topic t --max-messages 0 --group g"
		limited  = " is outside the range that this tool supports; it uses "
	)
	s := newShell(t)
	file := filepath.Join(t.TempDir(), "client.properties")
	for _, c := range []struct{ tool, settings, want string }{
		{perf, "acks=0 retries=3", "retries is ignored, because a broker reports no errors with acks=0"},
		{perf, "acks=0", ""},
		{perf, "acks=0 retries=0", ""},
		{perf, "acks=1 retries=3", ""},
		{producer + " --message-send-max-retries 5", "acks=0", "retries is ignored, because a broker reports no errors with acks=0"},
		{producer, "acks=0", ""},
		{
			producer, "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner partitioner.ignore.keys=true",
			"partitioner.ignore.keys is ignored, because partitioner.class is set",
		},
		{
			perf, "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner partitioner.adaptive.partitioning.enable=false",
			"partitioner.adaptive.partitioning.enable is ignored, because partitioner.class is set",
		},
		{perf, "transaction.timeout.ms=9000", "transaction.timeout.ms is ignored, because the producer has no transactional id"},
		{perf, "transaction.timeout.ms=9000 transactional.id=p", ""},
		{perf, "batch.size=0", "batch.size must exceed the largest record by 1 KiB in this tool; it uses 1124"},
		{producer, "batch.size=0", "batch.size does not turn batching off in this tool; use --sync for one line in each batch"},
		{producer + " --sync", "batch.size=0", ""},
		{perf, "batch.size=1124", ""},
		{consumer, "enable.auto.commit=false auto.commit.interval.ms=1", "auto.commit.interval.ms is ignored, because enable.auto.commit is false"},
		{consumer, "fetch.max.wait.ms=0", "fetch.max.wait.ms" + limited + "10"},
		{consumer, "default.api.timeout.ms=60000", ""},
		{topics, "connections.max.idle.ms=-1", "connections.max.idle.ms" + limited + "900000"},
		{topics, "retry.backoff.ms=1001", "retry.backoff.ms exceeds retry.backoff.max.ms; this tool uses 1000"},
		{topics, "retry.backoff.ms=1000", ""},
		{topics, "metadata.max.age.ms=soon", ""}, // which is an error
	} {
		must(t, os.WriteFile(file, []byte(strings.ReplaceAll(c.settings, " ", "\n")), 0o600))
		var out, stderr terminal
		code := cli.Main(append(s.args(c.tool), "--command-config", file), strings.NewReader(""), &out, &stderr)
		var warnings []string
		for _, match := range regexp.MustCompile(`(?m)^Warning: (.*)\.$`).FindAllStringSubmatch(stderr.String(), -1) {
			warnings = append(warnings, match[1])
		}
		if strings.Join(warnings, "\n") != c.want || (code != 0) != strings.Contains(c.settings, "soon") {
			t.Errorf("%s with %s: exit %d, want the warning %q in:\n%s", c.tool, c.settings, code, c.want, &stderr)
		}
	}
}
