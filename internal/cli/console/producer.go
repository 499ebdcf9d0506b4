package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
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
kafka-console-producer.sh does. At a terminal, type lines after the prompt and end with ctrl-D.
If records are lost, the last line on standard error has their count; the exit code is then 1.`,
		Example: `  echo hello | ottla console-producer --topic greetings
  ottla console-producer --topic prices --reader-property parse.key=true --reader-property key.separator=: < prices.txt
  ottla console-producer --topic orders --json < orders.jsonl`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, args []string) error { return consoleProducer(cmd.Context(), s, cmd) },
	}
	f := cmd.Flags()
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f.String("topic", "", "the topic's `name` (required)")
	f.String("partition", "", "write all records to the partition with this `number`")
	f.Bool("json", false, "read one record in JSON from each line, as console-consumer --json prints it")
	f.Bool("sync", false, "wait for each record's acknowledgement before sending the next")
	f.String("compression-codec", "", "the `codec`: none, gzip, snappy, lz4 or zstd; without a value gzip")
	command.Optional(cmd, "compression-codec", "gzip")
	f.Int32("batch-size", 16384, "the maximum size of a batch in `bytes`, until a line exceeds it; then max.request.size")
	f.Int32("message-send-max-retries", 3, "has no effect: the tool retries any `number` of times, until delivery.timeout.ms")
	f.Int64("retry-backoff-ms", 100, "`milliseconds` to wait before a retry")
	f.Int64("timeout", 1000, "`milliseconds` that a record may linger for its batch to fill;\nwithout this flag, only a few")
	f.String("request-required-acks", "-1", "the `replicas` that must acknowledge a record: -1 or all for the ISR, 1 for "+
		"the leader, 0 for none")
	f.Int32("request-timeout-ms", 1500, "`milliseconds` that the broker may take to respond")
	f.Int64("metadata-expiry-ms", 300000, "`milliseconds` after which metadata is refreshed")
	f.Int64("max-block-ms", 60000, "`milliseconds` to wait for a topic to exist")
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
	return command.Declare(cmd, command.Changes)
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

// properties are the values of a file flag and of a key=value flag.
type properties struct{ file, pairs map[string]string }

// readProperties reads both kinds of flag, each of which may have an old name.
func readProperties(cmd *cobra.Command, fileFlags, pairFlags []string) (properties, error) {
	p := properties{map[string]string{}, map[string]string{}}
	for _, name := range fileFlags {
		more, err := admin.ReadFlagFile(cmd, name)
		if err != nil {
			return p, err
		}
		maps.Copy(p.file, more)
	}
	for _, name := range pairFlags {
		more, err := command.KeyValues(cmd, command.Texts(cmd, name))
		if err != nil {
			return p, err
		}
		maps.Copy(p.pairs, more)
	}
	return p, nil
}

// merge returns all properties, of which the pairs win, and warns of those that are not known.
func (p properties) merge(stderr io.Writer, kind string, known []string) map[string]string {
	all := maps.Clone(p.file)
	maps.Copy(all, p.pairs)
	admin.WarnUnused(stderr, kind, all, p.pairs, func(key string) bool { return slices.Contains(known, key) })
	return all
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
	settings, err := producerSettings(cmd)
	if err != nil {
		return err
	}
	sender, err := newSender(settings, seeds, s.Err, ctx.Done())
	if err != nil {
		return err
	}
	defer sender.close()
	reader.maxLineBytes = min(settings.Long("max.request.size"), settings.Long("buffer.memory")) + separatorBytes
	if reader.json != nil {
		client := settings.AdminClient(s)
		defer client.Close()
		client.Timeout = settings.Millis("max.block.ms")
		reader.json.checkAge = newAgeCheck(ctx, client, reader.topic)
		reader.maxLineBytes *= maxEscapeBytes
	}
	if sender.batchBytes <= admin.BatchOverheadBytes && !sender.unacknowledged && !command.Given(cmd, "sync") {
		settings.Note("batch.size", "does not turn batching off in this tool; use --sync for one line in each batch")
	}
	settings.WarnIgnored(s.Err)
	if command.Given(cmd, "socket-buffer-size") {
		fmt.Fprintln(s.Err, "Warning: --socket-buffer-size has no effect in this tool.")
	}
	reach, err := settings.Reach(ctx, s)
	if err != nil {
		return err
	}
	sender.options = append(sender.options, reach...)
	if err := sender.connect(); err != nil {
		return err
	}
	err = produceLines(ctx, sender, reader, command.Given(cmd, "sync"))
	if sender.lost > 0 {
		fmt.Fprintf(s.Err, "%d of %d records were not acknowledged\n", sender.lost, sender.total)
		s.MarkIncomplete()
	}
	return err
}

// separatorBytes is how much longer than the largest record a line may be, for its separators and null markers.
const separatorBytes = 4 << 20

func consoleReader(s *command.Streams, cmd *cobra.Command, topic string) (*lineReader, error) {
	if err := command.RefuseTogether(cmd, "json", "line-reader", "reader-config", "reader-property", "property"); err != nil {
		return nil, err
	}
	if class := command.Text(cmd, "line-reader"); class != lineReaderClass {
		return nil, fmt.Errorf("line reader %s is unknown; use %s", class, lineReaderClass)
	}
	props, err := readProperties(cmd, []string{"reader-config"}, []string{"property", "reader-property"})
	if err != nil {
		return nil, err
	}
	reader, err := newLineReader(topic, props.merge(s.Err, "reader properties", readerProperties), s.In)
	if err != nil {
		return nil, err
	}
	if command.Given(cmd, "json") {
		reader.json = &jsonReader{}
	}
	if command.Given(cmd, "partition") {
		if reader.partition, err = command.Int32(cmd, "partition"); err != nil || reader.partition < 0 {
			return nil, command.Usagef("--partition: value '%s' is invalid; use a number of 0 or more", command.Text(cmd, "partition"))
		}
	}
	reader.isTyped = command.IsTerminal(s.In)
	if reader.isTyped && command.IsTerminal(s.Out) {
		reader.prompt = s.Out
	}
	return reader, nil
}

// producerFlags are the flags that stand for a setting. A given flag wins over the setting, and the
// setting over the flag's default.
var producerFlags = []struct{ flag, key string }{
	{"batch-size", "batch.size"},
	{"max-partition-memory-bytes", "batch.size"},
	{"message-send-max-retries", "retries"},
	{"retry-backoff-ms", "retry.backoff.ms"},
	{"timeout", "linger.ms"},
	{"request-required-acks", "acks"},
	{"request-timeout-ms", "request.timeout.ms"},
	{"metadata-expiry-ms", "metadata.max.age.ms"},
	{"max-block-ms", "max.block.ms"},
	{"max-memory-bytes", "buffer.memory"},
}

func producerSettings(cmd *cobra.Command) (*admin.Settings, error) {
	props, err := readProperties(cmd, []string{"producer.config", "command-config"}, []string{"producer-property", "command-property"})
	if err != nil {
		return nil, err
	}
	settings := admin.NewSettings(admin.ConsoleProducer, props.file, props.pairs)
	for _, f := range producerFlags {
		flag := cmd.Flags().Lookup(f.flag)
		settings.SetDefault(f.key, flag.DefValue)
		if flag.Changed {
			settings.Set(f.key, flag.Value.String())
		}
	}
	settings.SetDefault("client.id", "console-producer")
	settings.SetDefault("linger.ms", "5") // so that a typed line arrives at once
	settings.Force("compression.type", cmp.Or(command.Text(cmd, "compression-codec"), "none"), "compression-codec")
	return settings, nil
}

// produceLines sends what the reader gives. A lost record ends the tool only with --sync, as in
// Kafka. A signal ends the reading, and what was read is still sent.
func produceLines(ctx context.Context, sender *sender, reader *lineReader, sync bool) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	input := newBacklog(sender.settings.Long("buffer.memory"))
	if sync {
		input.maxBytes = 0
	}
	readErr := make(chan error, 1)
	go func() {
		defer close(input.records)
		readErr <- input.fill(ctx, reader)
	}()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case first, ok := <-input.records:
			if !ok {
				return <-readErr
			}
			chunk := []*kgo.Record{first}
			if !sync {
				chunk = sender.fillChunk(ctx, chunk, input.records)
			}
			sender.send(chunk)
			if sync && sender.lost > 0 {
				return command.Exit(1)
			}
			input.release(chunk)
		}
	}
	unread := reader.interrupted()
	select {
	case unread = <-readErr:
	default:
	}
	rest := input.drain()
	if sync && len(rest) > 0 {
		return errInputLeft
	}
	sender.send(rest)
	return unread
}

// fillChunk adds the records that arrive within linger.ms. Once they fill a batch, it waits only
// briefly for more.
//
// After a delivery timeout, the next chunk will probably wait as long. So it takes a whole buffer.memory,
// which is also what Java's producer gives up in each timeout.
func (s *sender) fillChunk(ctx context.Context, chunk []*kgo.Record, records <-chan *kgo.Record) []*kgo.Record {
	const maxChunkBytes, maxChunkRecords = 8 << 20, 1 << 18
	limit := min(s.settings.Long("buffer.memory"), maxChunkBytes)
	fullBatchLinger := 20 * time.Millisecond
	if s.timedOut.delivery {
		limit = s.settings.Long("buffer.memory")
		fullBatchLinger = time.Second
	}
	linger := time.NewTimer(max(s.settings.Millis("linger.ms"), time.Millisecond))
	defer linger.Stop()
	hasFullBatch := false
	bytes := recordBytes(chunk...)
	hasRoom := func() bool { return bytes < limit && len(chunk) < maxChunkRecords }
	add := func(r *kgo.Record) {
		chunk = append(chunk, r)
		bytes += recordBytes(r) + 1 // empty lines count too
	}
	for hasRoom() {
		if bytes >= s.batchBytes && !hasFullBatch {
			hasFullBatch = true
			linger.Reset(fullBatchLinger)
		}
		select {
		case r, ok := <-records:
			if !ok {
				return chunk
			}
			add(r)
			for waiting := len(records); waiting > 0 && hasRoom(); waiting-- { // without a select for each
				add(<-records)
			}
		case <-linger.C:
			return chunk
		case <-ctx.Done():
			return chunk
		}
	}
	return chunk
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
