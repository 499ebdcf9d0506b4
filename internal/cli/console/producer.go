package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

const lineReaderClass = "org.apache.kafka.tools.LineMessageReader"

// NewConsoleProducer makes the command console-producer, which stands in for kafka-console-producer.
func NewConsoleProducer(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "console-producer --topic NAME [flags]",
		Short: "Write lines of text to a topic",
		Long: `Read lines from standard input and write each of them to a topic as one record, as
kafka-console-producer.sh does. At a terminal, type lines after the prompt and end with ctrl-D.`,
		Example: `  echo hello | ottla console-producer --topic greetings
  ottla console-producer --topic prices --reader-property parse.key=true --reader-property key.separator=: < prices.txt`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, args []string) error { return consoleProducer(cmd.Context(), s, cmd) },
	}
	f := cmd.Flags()
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f.String("topic", "", "the topic's `name` (required)")
	f.Bool("sync", false, "wait for each record's acknowledgement before sending the next")
	f.String("compression-codec", "", "the `codec`: none, gzip, snappy, lz4 or zstd; without a value gzip")
	command.Optional(cmd, "compression-codec", "gzip")
	f.Int32("batch-size", 16384, "the maximum size of a batch in `bytes`")
	f.Int32("message-send-max-retries", 3, "the `number` of retries after a retriable error")
	f.Int64("retry-backoff-ms", 100, "`milliseconds` to wait before a retry")
	f.Int64("timeout", 1000, "`milliseconds` that a record may linger for its batch to fill;\nwithout this flag, only a few")
	f.String("request-required-acks", "-1", "the `replicas` that must acknowledge a record: -1 or all for the ISR, 1 for "+
		"the leader, 0 for none")
	f.Int32("request-timeout-ms", 1500, "`milliseconds` that the broker may take to respond")
	f.Int64("metadata-expiry-ms", 300000, "`milliseconds` after which metadata is refreshed")
	f.Int64("max-block-ms", 60000, "`milliseconds` to wait for a topic to exist, or for memory")
	f.Int64("max-memory-bytes", 33554432, "`bytes` of records that may wait to be sent")
	f.Int32("max-partition-memory-bytes", 16384, "deprecated: use --batch-size")
	f.Int32("socket-buffer-size", 102400, "has no effect: the kernel chooses the `bytes` of the send buffer")
	f.String("line-reader", lineReaderClass, "the `class` that reads lines; Kafka's own line reader is the only one")
	f.String("reader-config", "", "a properties `file` for the line reader")
	f.StringArray("reader-property", nil, "how lines are read, `key=value`; may be repeated:\n"+
		"  parse.key=true with key.separator (default tab): KEY<tab>VALUE\n"+
		"  parse.headers=true with headers.delimiter (tab), headers.separator (,), headers.key.separator (:): h1:v1,h2:v2<tab>VALUE\n"+
		"  null.marker: a key, value or header that equals this text is null\n"+
		"  ignore.error=true: take a line without separator as a value")
	f.StringArray("command-property", nil, "a producer setting, as `key=value`; may be repeated")
	f.StringArray("property", nil, "deprecated: use --reader-property")
	f.StringArray("producer-property", nil, "deprecated: use --command-property")
	f.String("producer.config", "", "deprecated: use --command-config")
	for _, old := range []string{"property", "producer-property", "producer.config", "max-partition-memory-bytes"} {
		_ = f.MarkHidden(old)
	}
	return cmd
}

// renamed is a flag that Kafka is about to remove, and the one that replaces it.
type renamed struct{ old, now string }

// renamedFlags refuses a flag beside the one that replaced it, and warns of old ones in the given words.
func renamedFlags(s *command.Streams, cmd *cobra.Command, oldFirst bool, warning string, flags ...renamed) error {
	for _, r := range flags {
		if command.Given(cmd, r.old) && command.Given(cmd, r.now) {
			a, b := r.now, r.old
			if oldFirst {
				a, b = b, a
			}
			return command.Usagef("--%s cannot be combined with --%s", a, b)
		}
	}
	for _, r := range flags {
		if command.Given(cmd, r.old) {
			fmt.Fprintf(s.Out, warning, r.old, r.now)
		}
	}
	return nil
}

// joined are the properties of a file flag, under those of a key=value flag; each may have an old name.
func joined(cmd *cobra.Command, fileFlags, pairFlags []string) (map[string]string, error) {
	props := map[string]string{}
	for _, name := range fileFlags {
		more, err := admin.ReadProperties(command.Text(cmd, name))
		if err != nil {
			return nil, err
		}
		maps.Copy(props, more)
	}
	for _, name := range pairFlags {
		maps.Copy(props, command.KeyValues(command.Texts(cmd, name)))
	}
	return props, nil
}

func consoleProducer(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := command.Require(cmd, "topic"); err != nil {
		return err
	}
	err := renamedFlags(s, cmd, false, "Warning: --%s is deprecated and will be removed in a future version. Use --%s instead.\n",
		renamed{"producer-property", "command-property"}, renamed{"producer.config", "command-config"}, renamed{"property", "reader-property"})
	if err != nil {
		return err
	}
	if command.Given(cmd, "max-partition-memory-bytes") {
		fmt.Fprintln(s.Out, "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use --batch-size instead.")
	}
	bootstrap, ok := admin.Bootstrap(s, cmd)
	if !ok {
		return command.Usage("--bootstrap-server is required")
	}
	seeds, err := admin.ParseBootstrap(bootstrap)
	if err != nil {
		return command.Usage(err.Error())
	}
	reader, err := consoleReader(s, cmd, command.Text(cmd, "topic"))
	if err != nil {
		return err
	}
	props, err := joined(cmd, []string{"producer.config", "command-config"}, []string{"producer-property", "command-property"})
	if err != nil {
		return err
	}
	opts, err := producerOptions(cmd, seeds, props)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(append(opts, kgo.WithHooks(admin.NewOutage(s.Err)))...)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := admin.CheckLogin(ctx, client, props); err != nil {
		return err
	}
	patience, _ := strconv.ParseInt(fromFlag(cmd, props, "max-block-ms", "max.block.ms"), 10, 64) // producerOptions has found it good
	admin.AwaitBroker(ctx, client, time.Duration(patience)*time.Millisecond)
	sync, _ := cmd.Flags().GetBool("sync")
	return produceLines(ctx, s, client, reader, sync)
}

func consoleReader(s *command.Streams, cmd *cobra.Command, topic string) (*lineReader, error) {
	if class := command.Text(cmd, "line-reader"); class != lineReaderClass {
		return nil, fmt.Errorf("line reader %s is unknown; use %s", class, lineReaderClass)
	}
	props, err := joined(cmd, []string{"reader-config"}, []string{"property", "reader-property"})
	if err != nil {
		return nil, err
	}
	reader, err := newLineReader(topic, props, s.In)
	if err == nil && command.IsTerminal(s.In) && command.IsTerminal(s.Out) {
		reader.prompt = s.Out
	}
	return reader, err
}

// fromFlag is a setting's text: a flag that was given counts more than a property, a property more than a flag's default.
func fromFlag(cmd *cobra.Command, props map[string]string, flag, prop string) string {
	f := cmd.Flags().Lookup(flag)
	if p, ok := props[prop]; ok && !f.Changed {
		return p
	}
	return f.Value.String()
}

// producerOptions are the client's options.
func producerOptions(cmd *cobra.Command, seeds []string, props map[string]string) ([]kgo.Opt, error) {
	if props["client.id"] == "" {
		props["client.id"] = "console-producer"
	}
	opts, err := admin.Options(seeds, props)
	if err != nil {
		return nil, err
	}
	flags := cmd.Flags()
	value := func(flag, prop string) string { return fromFlag(cmd, props, flag, prop) }
	var problems []error
	number := func(flag, prop string) int64 {
		n, err := strconv.ParseInt(value(flag, prop), 10, 64)
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: value '%s' is invalid; use an integer", prop, value(flag, prop)))
		}
		return n
	}
	millis := func(flag, prop string) time.Duration { return time.Duration(number(flag, prop)) * time.Millisecond }

	codec := "none"
	if c, _ := flags.GetString("compression-codec"); c != "" {
		codec = c
	}
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	compression, ok := codecs[codec]
	if !ok {
		return nil, fmt.Errorf("compression.type: value '%s' is invalid; use one of none, gzip, snappy, lz4, zstd", codec)
	}
	switch acks := value("request-required-acks", "acks"); acks {
	case "-1", "all":
		if props["enable.idempotence"] == "false" {
			opts = append(opts, kgo.DisableIdempotentWrite())
		}
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, fmt.Errorf("acks: value '%s' is invalid; use one of all, -1, 0, 1", acks)
	}
	linger := 5 * time.Millisecond
	if _, ok := props["linger.ms"]; ok || command.Given(cmd, "timeout") {
		linger = millis("timeout", "linger.ms")
	}
	batch := number("batch-size", "batch.size")
	if command.Given(cmd, "max-partition-memory-bytes") {
		batch = number("max-partition-memory-bytes", "batch.size")
	}
	opts = append(opts,
		kgo.ProducerBatchCompression(compression),
		kgo.ProducerLinger(linger),
		kgo.ProducerBatchMaxBytes(int32(max(batch, 1<<20))), // one record may be as large as the broker takes
		kgo.RecordRetries(int(max(number("message-send-max-retries", "retries"), 0))),
		kgo.MaxBufferedBytes(int(max(number("max-memory-bytes", "buffer.memory"), 1<<20))),
		kgo.MetadataMaxAge(max(millis("metadata-expiry-ms", "metadata.max.age.ms"), time.Second)),
		kgo.ProduceRequestTimeout(max(millis("request-timeout-ms", "request.timeout.ms"), 100*time.Millisecond)),
		kgo.RecordDeliveryTimeout(max(millis("max-block-ms", "max.block.ms"), time.Second)),
		kgo.AllowAutoTopicCreation(),
		kgo.UnknownTopicRetries(20),
	)
	return opts, errors.Join(problems...)
}

// produceLines sends what the reader gives. A record that cannot be sent is reported; it ends the tool only with
// --sync, as in Kafka.
func produceLines(ctx context.Context, s *command.Streams, client *kgo.Client, reader *lineReader, sync bool) error {
	report := func(rec *kgo.Record, err error) {
		if err != nil {
			fmt.Fprintf(s.Err, "cannot produce to topic %s (key %s, value %s): %v\n",
				rec.Topic, sizeOf(rec.Key), sizeOf(rec.Value), produceError(err))
		}
	}
	var stopped atomic.Bool
	stop := context.AfterFunc(ctx, func() { stopped.Store(true) })
	defer stop()
	// A signal ends the reading, what was read is still sent.
	sending := context.WithoutCancel(ctx)
	lines := make(chan *kgo.Record)
	failed := make(chan error, 1)
	go func() {
		defer close(lines)
		for !stopped.Load() {
			rec, err := reader.next()
			if err != nil {
				if !errors.Is(err, io.EOF) {
					failed <- err
				}
				return
			}
			lines <- rec
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return client.Flush(sending)
		case rec, ok := <-lines:
			if !ok {
				if err := client.Flush(sending); err != nil {
					return err
				}
				select {
				case err := <-failed:
					return err
				default:
					return nil
				}
			}
			if !sync {
				client.Produce(sending, rec, report)
				continue
			}
			if err := client.ProduceSync(sending, rec).FirstErr(); err != nil {
				return produceError(err)
			}
		}
	}
}

// produceError is a client's error with the description of the protocol error inside it, if there is one.
func produceError(err error) error {
	if errors.Is(err, kerr.PolicyViolation) { // franz-go drops the broker's message
		return errors.New("the topic is read-only, as a mirror's is until ottla mirror promote (POLICY_VIOLATION)")
	}
	var protocolErr *kerr.Error
	if errors.As(err, &protocolErr) {
		return fmt.Errorf("%s (%s)", protocolErr.Description, protocolErr.Message)
	}
	return err
}

func sizeOf(b []byte) string {
	if b == nil {
		return "null"
	}
	return fmt.Sprintf("%d bytes", len(b))
}
