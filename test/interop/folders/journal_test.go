//go:build interop

package folders

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

var release = flag.String("release", "", "an ottla binary without a journal, such as commit fb4227a's, to try beside Kafka")

const journaledTopic, journaledRecords = "journaled", 100

// crashWithJournal kills a node that keeps a journal, and then cuts its segment in half, as a power
// cut might have. It returns the acknowledged values.
func crashWithJournal(t *testing.T) (*servertest.Cluster, []string) {
	t.Helper()
	c := servertest.New(t, "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=500",
		"ottla.log.journal.enable=true", "log.flush.interval.messages=1")
	c.Format(t)
	s := c.Start(t)
	createTopic(t, c, journaledTopic, 1)
	acked := produceEach(t, c, "first")
	s.Kill()
	segment := filepath.Join(c.Data, journaledTopic+"-0", fmt.Sprintf("%020d.log", 0))
	info, err := os.Stat(segment)
	if err == nil {
		err = os.Truncate(segment, info.Size()/2)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c, acked
}

// produceEach sends each record in a batch of its own.
func produceEach(t *testing.T, c *servertest.Cluster, prefix string) (values []string) {
	t.Helper()
	cl := client(t, c, kgo.DefaultProduceTopic(journaledTopic), kgo.ProducerLinger(0))
	for i := range journaledRecords {
		values = append(values, fmt.Sprint(prefix, i))
		if err := cl.ProduceSync(deadline(t), kgo.StringRecord(values[i])).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return values
}

func journaledValues(t *testing.T, c *servertest.Cluster) (values []string) {
	t.Helper()
	for _, r := range consumeAll(t, c, journaledTopic) {
		values = append(values, string(r.Value))
	}
	return values
}

func expectNoJournal(t *testing.T, c *servertest.Cluster) {
	t.Helper()
	for _, pattern := range []string{"ottla-journal*", "*/ottla-journal*"} {
		if left, _ := filepath.Glob(filepath.Join(c.Data, pattern)); len(left) > 0 {
			t.Errorf("a clean shutdown has left %v", left)
		}
	}
}

func TestAJournalIsReplayedWhateverTheSetting(t *testing.T) {
	for _, enable := range []bool{true, false} {
		c, acked := crashWithJournal(t)
		if out, _ := servertest.Ottla(t, "storage", "check", c.Data); !strings.Contains(out, "to replay them") {
			t.Errorf("storage check does not mention the journal:\n%s", out)
		}
		c.Set(t, fmt.Sprint("ottla.log.journal.enable=", enable))
		s := c.Start(t)
		if got := journaledValues(t, c); !slices.Equal(got, acked) {
			t.Errorf("with the setting %t, %d of %d records are left", enable, len(got), len(acked))
		}
		s.Stop(t)
		expectNoJournal(t, c)
	}
}

// A broker without a journal starts on the crashed directory, and writes other records where the
// journal has some. Ottla must not replay those.
func TestAnOvertakenJournalIsNotReplayed(t *testing.T) {
	others := map[string]func(*servertest.Cluster, testing.TB) *servertest.Server{"Kafka": kafka.start}
	if *release != "" {
		others["release"] = func(c *servertest.Cluster, t testing.TB) *servertest.Server {
			s := servertest.LaunchProgram(t, *release, "server", c.Properties)
			s.WaitFor(t, servertest.Started)
			return s
		}
	}
	for name, start := range others {
		for _, kill := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s kill=%t", name, kill), func(t *testing.T) {
				c, acked := crashWithJournal(t)
				other := start(c, t)
				want := journaledValues(t, c)
				if len(want) == 0 || len(want) >= len(acked) || !slices.Equal(want, acked[:len(want)]) {
					t.Fatalf("it serves %v, not the records that the segment has left", want)
				}
				want = append(want, produceEach(t, c, "second")...)
				if kill {
					other.Kill()
				} else {
					other.Stop(t)
				}
				s := c.Start(t)
				if got := journaledValues(t, c); !slices.Equal(got, want) {
					t.Errorf("Ottla serves %v, want %v", got, want)
				}
				s.WaitFor(t, "Discarded an obsolete journal")
				s.Stop(t)
				expectNoJournal(t, c)
			})
		}
	}
}
