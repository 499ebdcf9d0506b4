package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/pages"
	"github.com/ottla-io/ottla/test/support/poll"
)

// ruledCluster runs command lines against one cluster. A line names its files without their directory.
type ruledCluster struct {
	t   *testing.T
	c   *ottlatest.Cluster
	dir string
}

func (r ruledCluster) write(name, text string) {
	if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
		r.t.Fatal(err)
	}
}

func (r ruledCluster) try(line, text string) error {
	args := strings.Fields(strings.ReplaceAll(line, "'", ""))
	for i, arg := range args {
		if strings.HasSuffix(arg, ".properties") || strings.HasSuffix(arg, ".json") {
			args[i] = filepath.Join(r.dir, arg)
		}
	}
	var out, errs strings.Builder
	run(r.t.Context(), append(args, "-b", r.c.BootstrapServers()), strings.NewReader(""), &out, &errs)
	if output := out.String() + errs.String(); !strings.Contains(output, text) {
		return fmt.Errorf("%s: the output lacks %q:\n%s", line, text, output)
	}
	return nil
}

func (r ruledCluster) expect(line, text string) {
	r.t.Helper()
	if err := r.try(line, text); err != nil {
		r.t.Fatal(err)
	}
}

func (r ruledCluster) await(line, text string) {
	r.t.Helper()
	poll.UntilSuccess(r.t, time.Minute, line, func() error { return r.try(line, text) })
}

// awaitSetting waits until each broker has a cluster-wide setting.
func (r ruledCluster) awaitSetting(text string) {
	r.t.Helper()
	for _, b := range r.c.Brokers() {
		r.await(fmt.Sprint("ottla configs --describe --all --broker ", b.ID()), text)
	}
}

func TestTheGuideProtectsTopics(t *testing.T) {
	t.Parallel()
	blocks := pages.Read(t, "../../docs/guide/protect-topics.md")
	protect, lift := blocks[0].Text, blocks[2].Text
	blocks = pages.Read(t, "../../docs/guide/topic-rules.md")
	rules, apply := blocks[0].Text, blocks[1].Text

	r := ruledCluster{t, ottlatest.Start(t, ottlatest.Brokers(3), ottlatest.TopicWith("orders", 1, map[string]string{"retention.ms": "86400000"})), t.TempDir()}
	r.c.Produce("orders", ottlatest.Record{})
	r.write("rules.properties", rules)
	r.write("all.json", `{"partitions": [{"topic": "orders", "partition": 0, "offset": -1}]}`)
	r.expect("ottla configs --alter --broker-defaults --add-config ottla.topic.protected.regex=audit-*", "for any text, write .*")
	if r.try(`ottla configs --alter --broker-defaults --add-config ottla.topic.protected.regex=audit-.*|log\d*`, "for any text") == nil {
		t.Error("a pattern without a wildcard has drawn the warning")
	}
	r.expect(protect, "Completed")
	r.expect(apply, "Completed")
	r.awaitSetting("ottla.topic.policy.name.regex=")
	r.expect("ottla configs --alter --broker-defaults --add-config ottla.topic.protected.regex=(", "RE2")

	r.expect("ottla topics --delete --topic orders", "ottla.topic.protected.regex protects it, so it cannot be deleted")
	r.expect("ottla delete-records --offset-json-file all.json", "ottla.topic.protected.regex protects it, so its records cannot be deleted")
	r.expect("ottla configs --alter --topic orders --add-config retention.ms=7200000", "cannot change from 86400000 to 7200000")
	r.expect("ottla topics --create --topic lone --replication-factor 1", "replication factor 1 is below")
	r.expect("ottla topics --create --topic scratch-1 --replication-factor 1", "Created")
	r.expect("ottla topics --alter --topic orders --partitions 101", "101 partitions are more than")
	if n := len(r.c.Records("orders")); n != 1 {
		t.Fatalf("the protected topic has %d records", n)
	}

	// Neither of these responses brings health a message by itself.
	client, err := kgo.NewClient(kgo.SeedBrokers(r.c.Addrs()...), kgo.ClientID("typist"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	metadata := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("Orders")}}}
	if _, err := metadata.RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"typist", "topic Orders: the name does not match", "cannot change from 86400000"} {
		r.await("ottla health --json", text)
	}

	r.expect(lift, "Completed")
	describe := fmt.Sprint("ottla configs --describe --all --broker ", r.c.Leader("orders", 0).ID())
	poll.Until(t, time.Minute, "the leader to drop the pattern", func() bool { return r.try(describe, "ottla.topic.protected.regex=") != nil })
	r.expect("ottla delete-records --offset-json-file all.json", "low_watermark: 1")
	r.expect("ottla topics --delete --topic orders", "")
	r.await("ottla topics --describe --topic orders", "does not exist")
}
