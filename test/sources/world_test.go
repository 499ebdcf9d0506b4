package sources

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/mirror"
	"github.com/ottla-io/ottla/ottlatest"
)

// patience bounds each wait.
const patience = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// world is a source with topic t, and a destination.
type world struct {
	t                   *testing.T
	source, destination *ottlatest.Cluster
	producer            *kgo.Client // of the source
}

func newWorld(t *testing.T, partitions int, ofDestination ...ottlatest.Option) *world {
	quiet := ottlatest.LogLevel(slog.LevelError)
	w := &world{
		t: t, source: ottlatest.Start(t, ottlatest.Brokers(1), quiet, ottlatest.Topic("t", partitions)),
		destination: ottlatest.Start(t, append(ofDestination, ottlatest.Brokers(1), quiet)...),
	}
	w.producer = w.client(w.source, kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	return w
}

func (w *world) client(c *ottlatest.Cluster, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Addrs()...))...)
	must(w.t, err)
	w.t.Cleanup(client.Close)
	return client
}

// proxy returns an address at which the source has the traits.
func (w *world) proxy(with traits) string { return startProxy(w.t, w.source.Addrs()[0], with) }

// produce writes a batch for each value.
func (w *world) produce(partition int32, values ...string) {
	for _, value := range values {
		must(w.t, w.producer.ProduceSync(w.t.Context(), &kgo.Record{Topic: "t", Partition: partition, Key: []byte("k"), Value: []byte(value)}).FirstErr())
	}
}

// run runs a subcommand for the destination's mirror m.
func (w *world) run(args string) (code int, output string) {
	return w.execute(mirror.New, args+" --mirror m --bootstrap-server "+w.destination.BootstrapServers())
}

func (w *world) execute(newCommand func(*command.Streams) *cobra.Command, args string) (code int, output string) {
	var out strings.Builder
	s := &command.Streams{Out: &out, Err: &out}
	cmd := newCommand(s)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	command.Prepare(s, cmd)
	cmd.SetArgs(strings.Fields(args))
	ran, err := cmd.ExecuteContextC(w.t.Context())
	return command.Report(s, ran, err), out.String()
}

func (w *world) expect(args string, code int, texts ...string) string {
	w.t.Helper()
	got, out := w.run(args)
	if got != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
		w.t.Fatalf("%s: exit code %d, want %d and %q in:\n%s", args, got, code, texts, out)
	}
	return out
}

// await returns once the output of describe has a text, in which one blank stands for several.
func (w *world) await(text string) {
	w.t.Helper()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(patience); ; <-poll.C {
		switch _, out := w.run("describe"); {
		case strings.Contains(strings.Join(strings.Fields(out), " "), text):
			return
		case time.Now().After(deadline), strings.Contains(out, "stopped"):
			w.t.Fatalf("want %q in:\n%s", text, out)
		}
	}
}

// read returns the first n records of the destination's topic, as OFFSET=VALUE with the start of each value.
func (w *world) read(n int) string {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	consumer := w.client(w.destination, kgo.ConsumeTopics("t"), kgo.FetchMaxWait(50*time.Millisecond), kgo.MetadataMinAge(50*time.Millisecond))
	defer consumer.Close()
	var records []string
	for len(records) < n {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { records = append(records, fmt.Sprintf("%d=%.8s", r.Offset, r.Value)) })
		if ctx.Err() != nil {
			_, out := w.run("describe")
			w.t.Fatalf("the destination has %d of %d records:\n%s", len(records), n, out)
		}
	}
	return strings.Join(records, " ")
}

func (w *world) expectRecords(want string) {
	w.t.Helper()
	if got := w.read(len(strings.Fields(want))); got != want {
		w.t.Fatalf("the destination has %s, want %s", got, want)
	}
}

const promote = "promote --quiet-time 0s --timeout 1m"
