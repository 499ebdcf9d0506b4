package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/dump"
	"github.com/ottla-io/ottla/internal/duration"
)

const formatterPackage = "org.apache.kafka.tools.consumer."

// NewConsoleConsumer makes the command console-consumer, which stands in for kafka-console-consumer.
func NewConsoleConsumer(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "console-consumer (--topic NAME | --include REGEX) [flags]",
		Short: "Print the records of a topic",
		Long: `Print the records of a topic, one per line, as kafka-console-consumer.sh does. Without --from-beginning,
--tail or --since, only new records are printed. Stop with ctrl-C.`,
		Example: `  ottla console-consumer --topic greetings --from-beginning
  ottla console-consumer --topic greetings --tail 10 --exit-at-end
  ottla console-consumer --topic prices --group reporting --formatter-property print.key=true
  ottla console-consumer --topic orders --partition 0 --offset 42
  ottla console-consumer --topic orders --since 2h --until 1h --json > orders.jsonl`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, args []string) error { return consoleConsumer(cmd.Context(), s, cmd) },
	}
	f := cmd.Flags()
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f.String("topic", "", "the topic's `name`")
	f.String("include", "", "consume the topics whose whole name matches this `regular expression`")
	f.String("partition", "", "consume only the partition with this `number`, from its end unless --offset is given")
	f.String("offset", "latest", "with --partition: the start offset, as a `number`, earliest or latest")
	f.Bool("from-beginning", false, "start at the oldest record, unless the group has a committed offset")
	f.String("tail", "", "start this `number` of offsets before the end of each partition; not with a group")
	f.String("since", "", "start at this `time`, such as 2027-01-31T14:00Z, or this long ago, such as 15m; not with a group")
	f.String("until", "", "stop at the first record since this `time` or this long ago, and otherwise as --exit-at-end does; starts at the oldest record by default")
	f.Bool("json", false, "print each record as a line of JSON, with its position, time, key, value and headers")
	f.Bool("exit-at-end", false, "stop where the partitions ended at the start. With --json, wait for the transactions that are open then; "+
		"with --isolation-level read_committed, stop before them")
	f.String("group", "", "the consumer `group`, whose members share the partitions and commit their offsets")
	f.String("max-messages", "", "stop after this `number` of records")
	f.String("timeout-ms", "", "stop after this many `milliseconds` without a record")
	f.String("isolation-level", "read_uncommitted", "the isolation `level`; "+
		"read_committed omits records of open and aborted transactions. So does --json by default, but see --exit-at-end")
	f.String("formatter", formatterPackage+"DefaultMessageFormatter",
		"the `class` that prints records, of "+strings.TrimSuffix(formatterPackage, ".")+": DefaultMessageFormatter, "+
			"LoggingMessageFormatter, NoOpMessageFormatter, or one for an internal topic, such as OffsetsMessageFormatter")
	f.String("formatter-config", "", "a properties `file` for the formatter")
	f.StringArray("formatter-property", nil, "how records are printed, `key=value`; may be repeated:\n"+
		"  print.timestamp, print.key, print.offset, print.epoch, print.partition, print.headers, print.value: true or false\n"+
		"  key.separator, line.separator, headers.separator, null.literal: text\n"+
		"  key.deserializer, value.deserializer, headers.deserializer: a class of org.apache.kafka.common.serialization")
	f.String("key-deserializer", "", "the `class` that deserializes keys")
	f.String("value-deserializer", "", "the `class` that deserializes values")
	f.Bool("skip-message-on-error", false, "skip a record that cannot be printed, instead of stopping")
	f.Bool("enable-systest-events", false, "print \"shutdown_complete\" at the end")
	admin.DecompressFlag(cmd)
	f.StringArray("command-property", nil, "a consumer setting, as `key=value`; may be repeated")
	f.StringArray("property", nil, "deprecated: use --formatter-property")
	f.StringArray("consumer-property", nil, "deprecated: use --command-property")
	f.String("consumer.config", "", "deprecated: use --command-config")
	for _, old := range []string{"property", "consumer-property", "consumer.config"} {
		_ = f.MarkHidden(old)
	}
	command.CompleteWith(cmd, "isolation-level", "read_uncommitted", "read_committed")
	command.CompleteWith(cmd, "formatter", formatterPackage+"DefaultMessageFormatter",
		formatterPackage+"LoggingMessageFormatter", formatterPackage+"NoOpMessageFormatter")
	command.DeclareFlags(cmd, command.ConsumesInGroup, "group")
	command.DeclareSignals(cmd, command.CleansUp)
	return command.Declare(cmd, command.Consumes)
}

// consumeJob is what the flags of one run ask for.
type consumeJob struct {
	seeds       []string
	settings    *admin.Settings
	topic       string
	include     string
	partition   int32      // -1: all
	offset      kgo.Offset // where to begin
	hasOffset   bool       // from --offset
	start       *start     // from --tail or --since, or nil
	until       time.Time  // zero without --until
	exitsAtEnd  bool
	maxMessages int64 // -1: no end
	timeout     time.Duration
	skipErrors  bool
	print       func(w io.Writer, r *kgo.Record) error

	ends  *ends           // with exitsAtEnd
	count int64           // of processed records
	told  map[string]bool // errors that were printed

	contact contact
}

func consoleConsumer(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	job, err := parseConsumeJob(s, cmd)
	if err != nil {
		return err
	}
	if err := job.settings.ReadDecompressFlag(cmd); err != nil {
		return err
	}
	opts, err := job.options()
	if err != nil {
		return err
	}
	job.settings.WarnIgnored(s.Err)
	if job.maxMessages, err = limit(cmd, "max-messages"); err != nil {
		fmt.Fprintln(s.Err, "Processed a total of 0 messages")
		return err
	}
	err = job.run(ctx, s, opts)
	if command.Given(cmd, "enable-systest-events") {
		fmt.Fprintln(s.Out, "shutdown_complete")
	}
	return err
}

// limit is the number of a flag, -1 when it was not given or is negative.
func limit(cmd *cobra.Command, name string) (int64, error) {
	if !command.Given(cmd, name) {
		return -1, nil
	}
	n, err := command.Int64(cmd, name)
	return max(n, -1), err
}

// parseConsumeJob reads the flags, and refuses what Kafka refuses in its order.
func parseConsumeJob(s *command.Streams, cmd *cobra.Command) (*consumeJob, error) {
	flag := func(name string) string { return command.Text(cmd, name) }
	job := &consumeJob{topic: flag("topic"), include: flag("include"), partition: -1}
	err := renamedFlags(s, cmd, true, "Option --%s is deprecated and will be removed in a future version. Use --%s instead.\n",
		renamed{"consumer-property", "command-property"}, renamed{"property", "formatter-property"},
		renamed{"consumer.config", "command-config"})
	if err != nil {
		return nil, err
	}
	if command.Given(cmd, "partition") {
		switch {
		case !command.Given(cmd, "topic"):
			return nil, command.Usage("--partition needs --topic")
		case command.Given(cmd, "from-beginning") && command.Given(cmd, "offset"):
			return nil, command.Usage("--from-beginning cannot be combined with --offset")
		}
		if job.partition, err = command.Int32(cmd, "partition"); err != nil {
			return nil, err
		}
	} else if command.Given(cmd, "offset") {
		return nil, command.Usage("--offset needs --partition")
	}
	if command.Given(cmd, "topic") == command.Given(cmd, "include") {
		return nil, command.Usage("give either --topic or --include")
	}
	bootstrap, ok := admin.Bootstrap(s, cmd)
	if !ok {
		return nil, command.Require(cmd, "bootstrap-server")
	}
	if job.seeds, err = admin.ParseBootstrap(bootstrap); err != nil {
		return nil, err
	}
	if job.settings, err = consumerSettings(cmd); err != nil {
		return nil, err
	}
	if job.offset, err = startOffset(cmd, job.settings); err != nil {
		return nil, err
	}
	now := time.Now()
	if job.start, err = parseStart(cmd, job.inGroup(), now); err != nil {
		return nil, err
	}
	if job.until, err = parseUntil(cmd, job.start, now); err != nil {
		return nil, err
	}
	if job.start != nil {
		job.offset = job.start.offset()
		job.settings.SetDefault("auto.offset.reset", "earliest") // if retention overtakes the consumer
	}
	job.hasOffset = command.Given(cmd, "offset")
	job.exitsAtEnd = command.Given(cmd, "exit-at-end") || command.Given(cmd, "until")
	if ms, err := limit(cmd, "timeout-ms"); err != nil {
		return nil, err
	} else if job.timeout = math.MaxInt64; ms >= 0 {
		job.timeout = duration.Millis(ms)
	}
	job.skipErrors = command.Given(cmd, "skip-message-on-error")
	job.print, err = recordPrinter(s, cmd)
	return job, err
}

func consumerSettings(cmd *cobra.Command) (*admin.Settings, error) {
	props, err := readProperties(cmd, []string{"consumer.config", "command-config"}, []string{"consumer-property", "command-property"})
	if err != nil {
		return nil, err
	}
	group, err := consumerGroup(cmd, props.file["group.id"], props.pairs["group.id"])
	if err != nil {
		return nil, err
	}
	settings := admin.NewSettings(admin.StandaloneConsumer, props.file, props.pairs)
	if group != "" {
		settings = admin.NewSettings(admin.GroupConsumer, props.file, props.pairs)
		settings.Set("group.id", group)
	}
	settings.SetDefault("client.id", "console-consumer")
	if command.Given(cmd, "from-beginning") {
		settings.SetDefault("auto.offset.reset", "earliest")
		if !settings.Is("auto.offset.reset", "earliest") {
			return nil, errors.New("--from-beginning contradicts auto.offset.reset; remove one of them")
		}
	}
	if command.Given(cmd, "until") {
		settings.SetDefault("auto.offset.reset", "earliest")
	}
	if command.Given(cmd, "json") { // a copy would otherwise turn aborted records into committed ones
		settings.SetDefault("isolation.level", "read_committed")
	}
	if command.Given(cmd, "isolation-level") {
		settings.Set("isolation.level", command.Text(cmd, "isolation-level"))
	}
	return settings, nil
}

// consumerGroup is the group that flag, file and properties agree on.
func consumerGroup(cmd *cobra.Command, fromFile, fromPair string) (string, error) {
	flag := command.Text(cmd, "group")
	var ids []string
	for _, id := range []string{flag, fromFile, fromPair} {
		if id != "" && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	switch {
	case len(ids) > 1:
		return "", command.Usage("--group and the group.id settings disagree; give one group id")
	case len(ids) == 1 && command.Given(cmd, "partition"):
		return "", command.Usage("--group cannot be combined with --partition")
	case len(ids) == 1:
		return ids[0], nil
	}
	return "", nil
}

func startOffset(cmd *cobra.Command, settings *admin.Settings) (kgo.Offset, error) {
	text := command.Text(cmd, "offset")
	if !command.Given(cmd, "offset") {
		return settings.ResetOffset(), nil
	}
	switch strings.ToLower(text) {
	case "earliest":
		return kgo.NewOffset().AtStart(), nil
	case "latest":
		return kgo.NewOffset().AtEnd(), nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return kgo.Offset{}, command.Usagef("--offset: value '%s' is invalid; use earliest, latest, or an offset of 0 or more",
			text)
	}
	return kgo.NewOffset().At(n), nil
}

// recordPrinter is the formatter that --formatter and its properties choose.
func recordPrinter(s *command.Streams, cmd *cobra.Command) (func(io.Writer, *kgo.Record) error, error) {
	if command.Given(cmd, "json") {
		return new(JSONWriter).Write, command.RefuseTogether(cmd, "json",
			"formatter", "formatter-config", "formatter-property", "property", "key-deserializer", "value-deserializer")
	}
	props, err := readProperties(cmd, []string{"formatter-config"}, []string{"property", "formatter-property"})
	if err != nil {
		return nil, err
	}
	for flag, key := range map[string]string{"key-deserializer": "key.deserializer", "value-deserializer": "value.deserializer"} {
		if class := command.Text(cmd, flag); class != "" {
			props.file[key] = class
		}
	}
	class := command.Text(cmd, "formatter")
	name := strings.TrimPrefix(class, formatterPackage)
	if name == "DefaultMessageFormatter" || name == "LoggingMessageFormatter" {
		f, err := newRecordFormat(props.merge(s.Err, "formatter properties", formatterProperties))
		if err != nil {
			return nil, command.Usage(err.Error())
		}
		return f.write, nil
	}
	props.merge(s.Err, "formatter properties", nil) // the other formatters have none
	if name == "NoOpMessageFormatter" {
		return func(io.Writer, *kgo.Record) error { return nil }, nil
	}
	if f, ok := dump.Formatters[name]; ok {
		return func(w io.Writer, r *kgo.Record) error { return f.Print(w, r.Key, r.Value) }, nil
	}
	return nil, command.Usagef("formatter %s is unknown, and Ottla cannot load Java classes", class)
}

// options are those of the client.
func (j *consumeJob) options() ([]kgo.Opt, error) {
	opts, err := j.settings.Options(j.seeds)
	if err != nil {
		return nil, err
	}
	if j.start != nil {
		opts = append(opts, kgo.ConsumeStartOffset(j.offset))
	}
	if _, err := admin.TopicPattern(j.include); err != nil {
		return nil, err
	}
	switch {
	case j.exitsAtEnd && !j.inGroup(): // ends.assignment names the partitions
		opts = append(opts, kgo.KeepControlRecords())
	case j.partition >= 0:
		opts = append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{j.topic: {j.partition: j.offset}}))
	case j.topic != "":
		opts = append(opts, kgo.ConsumeTopics(j.topic))
	default:
		opts = append(opts, kgo.ConsumeRegex(), kgo.ConsumeTopics(`^(?:`+j.include+`)$`))
	}
	if j.inGroup() {
		// The commit must pass transaction markers, or the group would keep a lag.
		opts = append(opts, kgo.BlockRebalanceOnPoll(), kgo.KeepControlRecords())
	}
	return opts, nil
}

func (j *consumeJob) inGroup() bool { return j.settings.String("group.id") != "" }
