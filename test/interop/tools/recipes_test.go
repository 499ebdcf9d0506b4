//go:build interop

package tools

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// recipes are the steps of everyday tasks. $N names the recipe's topic and group, which start with
// one partition and no records. "<NAME" gives a step one of recipeInputs, and $FILE is a file with
// the same text. A step that starts with "=" must also print the same. In one that starts with "!", a part of
// the job fails, so Ottla's tool exits with 1 where Kafka's exits with 0.
var recipes = []struct {
	name  string
	steps []string
}{
	{"lines", []string{produce + "<odd", "=" + consume + "--from-beginning --max-messages 4"}},
	{"keys", []string{grow, produce + parseKey + "<keyed", "=get-offsets --topic $N"}},
	{"headers", []string{produce + parseKey + "--reader-property parse.headers=true <headers",
		"=" + consume + "--from-beginning --max-messages 2 --formatter-property print.headers=true --formatter-property print.key=true " +
			"--formatter-property print.offset=true --formatter-property print.partition=true --formatter-property print.epoch=true"}},
	{"tombstones", []string{configure + "cleanup.policy=compact", produce + parseKey + "--reader-property null.marker=v3 <keyed"}},
	{"missing-key", []string{configure + "cleanup.policy=compact", "!" + produce + "<odd", produce + "--sync <odd"}},
	{"codecs", []string{produce + "--compression-codec zstd <wide", produce + "--compression-codec <wide", produce + property + "compression.type=lz4 <wide"}},
	{"acks", []string{produce + "--request-required-acks 1 <hundred", produce + property + "enable.idempotence=false <odd", produce + "--sync <odd"}},
	{"large-file", []string{configure + "max.message.bytes=262144", produce + "<file"}},
	{"small-limit", []string{configure + "max.message.bytes=5000", produce + "<wide"}},
	{"large-line", []string{configure + "max.message.bytes=6000000", "!" + produce + "<large", produce + property + "max.request.size=6000000 <large"}},
	{"refused-line", []string{"!" + produce + property + "max.request.size=6000000 <tail"}},
	{"resume", []string{fill, "=" + member + "--from-beginning --max-messages 40", "=" + member + "--max-messages 10"}},
	{"peek", []string{fill, "=" + member + "--from-beginning --max-messages 40 " + property + "enable.auto.commit=false"}},
	{"client-file", []string{fill, "=" + consume + "--max-messages 7 --command-config $FILE <consumer"}},
	{"idle-group", []string{fill, member + "--timeout-ms 2000", produce + "<odd", "=" + member + "--max-messages 3"}},
	{"empty-partitions", []string{fill, grow, member + "--from-beginning --timeout-ms 2000"}},
	{"expired-commit", []string{fill, reset + "--to-offset 5", "delete-records --offset-json-file $FILE <deletion", "=" + member + "--timeout-ms 2000"}},
	{"by-duration", []string{fill, "=" + member + "--max-messages 5 " + property + "auto.offset.reset=by_duration:PT1H"}},
	{"no-reset", []string{fill, "!=" + member + property + "auto.offset.reset=none"}},
	{"consumer-protocol", []string{fill, "=" + member + "--from-beginning --max-messages 5 " + property + "group.protocol=consumer"}},
	{"static-member", []string{fill, member + "--from-beginning --max-messages 5 " + property + "group.instance.id=one"}},
	{"partition", []string{fill, "=" + consume + "--partition 0 --offset 42 --max-messages 2", "=" + consume + "--partition 0 --offset 500 --timeout-ms 500"}},
	{"pattern", []string{fill, "=console-consumer --include $N.* --group $N --from-beginning --max-messages 5"}},
	{"no-auto-creation", []string{"console-consumer --topic $N-new --timeout-ms 500 " + property + "allow.auto.create.topics=false"}},
	{"auto-creation", []string{"console-producer --topic $N-new <odd"}},
	{"transaction", []string{load + "--transactional-id $N --transaction-duration-ms 30000", "=" + member + "--from-beginning --isolation-level read_committed --timeout-ms 2000"}},
	{"load", []string{load + property + "acks=1", "consumer-perf-test --topic $N --group $N --num-records 50"}},
	{"reset-to-time", []string{fill, reset + "--to-datetime 2020-01-01T08:00:00.000+08", reset + "--shift-by 7"}},
	{"delete-offsets", []string{fill, reset + "--to-latest", "consumer-groups --delete-offsets --group $N --topic $N"}},
	{"topic-settings", []string{configure + "retention.ms=60000,cleanup.policy=[compact,delete]", "configs --alter --topic $N --delete-config retention.ms"}},
	{"queue", []string{fill, "configs --alter --group $N-queue --add-config share.auto.offset.reset=earliest",
		"=console-share-consumer --topic $N --group $N-queue --max-messages 5 --formatter-property print.delivery=true --formatter-property print.epoch=true"}},
}

const (
	produce   = "console-producer --topic $N "
	fill      = produce + "<hundred"
	consume   = "console-consumer --topic $N "
	member    = consume + "--group $N "
	grow      = "topics --alter --topic $N --partitions 3"
	configure = "configs --alter --topic $N --add-config "
	reset     = "consumer-groups --reset-offsets --execute --group $N --topic $N "
	load      = "producer-perf-test --topic $N --num-records 50 --payload-monotonic --throughput -1 "
	property  = "--command-property "
	parseKey  = "--reader-property parse.key=true "
)

var recipeInputs = map[string]string{
	"odd":      "a\r\n\n grüße \nlast",
	"hundred":  repeatLine(100, "%d"),
	"wide":     repeatLine(50, "%0200d"),
	"file":     repeatLine(20_000, "%0200d"),
	"keyed":    repeatLine(20, "k%[1]d\tv%[1]d"),
	"headers":  "a:1,b:2\tk\tv\nc:\t\t\n",
	"large":    "a\n" + strings.Repeat("x", 5_000_000) + "\nz\n",
	"tail":     "a\n" + strings.Repeat("x", 2_000_000),
	"consumer": "group.id=$N\nauto.offset.reset = earliest \nmax.poll.records=3\n",
	"deletion": `{"version":1,"partitions":[{"topic":"$N","partition":0,"offset":50}]}`,
}

func repeatLine(count int, format string) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format+"\n", i)
	}
	return text.String()
}

var recordTools = map[string]string{
	"console-producer":       "org.apache.kafka.tools.ConsoleProducer",
	"console-consumer":       "org.apache.kafka.tools.consumer.ConsoleConsumer",
	"console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
	"producer-perf-test":     "org.apache.kafka.tools.ProducerPerformance",
	"consumer-perf-test":     "org.apache.kafka.tools.ConsumerPerformance",
}

// toolSet runs a tool of Kafka or of Ottla.
type toolSet func(t *testing.T, stdin string, words []string) servertest.Output

func kafkasTools(jvm *servertest.JVM) toolSet {
	return func(t *testing.T, stdin string, words []string) servertest.Output {
		return jvm.RunIn(t, stdin, classes[words[0]]+recordTools[words[0]], words[1:]...)
	}
}

func ottlasTools(t *testing.T, stdin string, words []string) servertest.Output {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, servertest.Binary(t), words...)
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stderr = &stderr
	out, _ := cmd.Output() // the exit code is compared
	return servertest.Output{Code: cmd.ProcessState.ExitCode(), Out: string(out), Err: stderr.String()}
}

// TestRecipes follows each recipe with Kafka's tools and with Ottla's on one node, and compares exit
// codes, stored records, topic settings, commits and group members.
func TestRecipes(t *testing.T) {
	thorough.Only(t)
	node := servertest.New(t, "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
		"group.share.heartbeat.interval.ms=500", "group.share.min.heartbeat.interval.ms=500")
	node.Format(t)
	node.Start(t)
	kafka := kafkasTools(servertest.StartJVM(t))
	for _, recipe := range recipes {
		t.Run(recipe.name, func(t *testing.T) {
			want := follow(t, kafka, node.Bootstrap, "kafka-"+recipe.name, recipe.steps)
			got := follow(t, ottlasTools, node.Bootstrap, "ottla-"+recipe.name, recipe.steps)
			t.Log(want)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("(-Kafka +Ottla):\n%s", diff)
			}
		})
	}
	t.Run("formatters", func(t *testing.T) { compareFormatters(t, kafka, node.Bootstrap) })
}

func TestConsoleConsumerJoinsAGroupOfLibrdkafka(t *testing.T) {
	node := servertest.New(t)
	node.Format(t)
	node.Start(t)
	for _, topic := range []string{"theirs", "ours"} {
		servertest.Run(t, "record-of-"+topic, "kcat", "-P", "-b", node.Bootstrap, "-t", topic)
	}
	application := servertest.LaunchProgram(t, "kcat", "-u", "-b", node.Bootstrap, "-X", "auto.offset.reset=earliest", "-G", "app", "theirs")
	application.WaitFor(t, "record-of-theirs")
	const command = "console-consumer --topic ours --group app --from-beginning --max-messages 1 --bootstrap-server "
	if got := ottlasTools(t, "", strings.Fields(command+node.Bootstrap)); got.Out != "record-of-ours\n" {
		t.Errorf("got %+v", got)
	}
}

// compareFormatters prints what the recipes have left in the internal topics.
func compareFormatters(t *testing.T, kafka toolSet, bootstrap string) {
	for formatter, topic := range map[string]string{
		"Offsets": "__consumer_offsets", "GroupMetadata": "__consumer_offsets", "ShareGroup": "__consumer_offsets",
		"TransactionLog": "__transaction_state", "group.share.ShareGroupState": "__share_group_state",
	} {
		words := strings.Fields("console-consumer --from-beginning --timeout-ms 1000 --bootstrap-server " + bootstrap + " --topic " + topic +
			" --formatter org.apache.kafka.tools.consumer." + formatter + "MessageFormatter")
		// Kafka's tool runs second, because its group adds records.
		got := strings.Split(strings.ReplaceAll(ottlasTools(t, "", words).Out, "}\n", "}"), `{"key":`) // Kafka 4.4.0 ends no line
		want := strings.Split(kafka(t, "", words).Out, `{"key":`)
		changing := regexp.MustCompile(`"group":"(console-consumer|\w+-static-member)`)
		got = slices.Sorted(slices.Values(slices.DeleteFunc(got, changing.MatchString)))
		want = slices.Sorted(slices.Values(slices.DeleteFunc(want, changing.MatchString)))
		if diff := cmp.Diff(want, got); diff != "" || len(got) < 2 {
			t.Errorf("%s printed %d records (-Kafka +Ottla):\n%.1500s", formatter, len(got)-1, diff)
		}
	}
}

// follow runs the steps of a recipe, and returns their results and the state that they leave.
func follow(t *testing.T, tools toolSet, bootstrap, name string, steps []string) string {
	var result strings.Builder
	file := filepath.Join(t.TempDir(), "input")
	expand := strings.NewReplacer("$N", name, "$FILE", file).Replace
	for _, step := range append([]string{"topics --create --topic $N"}, steps...) {
		step, failsInPart := strings.CutPrefix(step, "!")
		step, compareOutput := strings.CutPrefix(step, "=")
		step, input, _ := strings.Cut(step, "<")
		stdin := expand(recipeInputs[input])
		noError(t, os.WriteFile(file, []byte(stdin), 0o600))
		out := tools(t, stdin, append(strings.Fields(expand(step)), "--bootstrap-server", bootstrap))
		if failsInPart && strings.HasPrefix(name, "kafka-") && out.Code == 0 {
			out.Code = 1
		}
		fmt.Fprintf(&result, "exit %d; ", out.Code)
		if out.Code != 0 {
			t.Logf("%s: %.500s", expand(step), out.Err)
		}
		if compareOutput {
			fmt.Fprintf(&result, "%q\n", out.Out)
		}
	}
	return strings.ReplaceAll(result.String()+storedState(t, bootstrap, name), name, "$N")
}

func storedState(t *testing.T, bootstrap, name string) string {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap), kgo.KeepControlRecords(), kgo.FetchMaxWait(10*time.Millisecond),
		kgo.MetadataMinAge(10*time.Millisecond))
	noError(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(t.Context())
	noError(t, err)
	var state []string
	for _, topic := range topics.Names() {
		if strings.HasPrefix(topic, name) {
			state = append(state, topicState(t, client, topic)...)
		}
	}
	commits, err := admin.FetchOffsets(t.Context(), name)
	noError(t, err)
	for _, commit := range commits.Sorted() {
		state = append(state, fmt.Sprintf("commit %s-%d: %d", commit.Topic, commit.Partition, commit.At))
	}
	groups, err := admin.DescribeGroups(t.Context(), name)
	noError(t, err)
	group := groups[name]
	state = append(state, fmt.Sprintf("classic group: %s %s, %d members", group.State, group.Protocol, len(group.Members)))
	slices.Sort(state)
	return strings.Join(state, "\n")
}

// topicState returns a topic's own settings, and a digest of each partition's records.
func topicState(t *testing.T, client *kgo.Client, topic string) (state []string) {
	admin := kadm.NewClient(client)
	configs, err := admin.DescribeTopicConfigs(t.Context(), topic)
	noError(t, err)
	for _, c := range configs[0].Configs {
		if c.Source.String() == "DYNAMIC_TOPIC_CONFIG" {
			state = append(state, c.Key+"="+c.MaybeValue())
		}
	}
	ends, err := admin.ListEndOffsets(t.Context(), topic)
	noError(t, err)
	for partition, end := range ends[topic] {
		client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}})
		digest := sha256.New()
		for next := int64(0); next < end.Offset; {
			fetches := client.PollFetches(t.Context())
			noError(t, fetches.Err())
			for r := range fetches.RecordsAll() {
				fmt.Fprintf(digest, "%d %q %t %q %t %q", r.Offset, r.Key, r.Key == nil, r.Value, r.Value == nil, r.Headers)
				fmt.Fprintln(digest, r.Attrs, r.ProducerID >= 0) // the codec, transactions and idempotence
				next = r.Offset + 1
			}
		}
		state = append(state, fmt.Sprintf("partition %s-%d ends at %d: %.6x", topic, partition, end.Offset, digest.Sum(nil)))
	}
	return state
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
