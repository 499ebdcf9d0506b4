package ottlatest_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

type outputRecorder struct {
	testing.TB
	output io.Writer
}

func (r outputRecorder) Output() io.Writer { return r.output }

// workload writes one record and reads it in a group.
type workload struct {
	cluster    []ottlatest.Option
	client     []kgo.Opt
	clockAhead time.Duration
}

// run returns what the cluster has logged from its start to its end.
func (w workload) run(t *testing.T) (log string, consumed int) {
	var output strings.Builder
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(outputRecorder{t, &output}, append(w.cluster, ottlatest.InMemory(), ottlatest.Topic("orders", 1))...)
		client := connect(t, c, append(w.client, kgo.ConsumerGroup("baristas"), kgo.ConsumeTopics("orders"))...)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		client.Produce(ctx, &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(w.clockAhead)}, nil)
		consumed = client.PollFetches(ctx).NumRecords()
		<-ctx.Done()
	})
	return output.String(), consumed
}

func TestBubbleWarningsNameMistakesByDefault(t *testing.T) {
	t.Parallel()
	for want, w := range map[string]workload{
		"INVALID_SESSION_TIMEOUT": {client: []kgo.Opt{kgo.SessionTimeout(2 * time.Second), kgo.HeartbeatInterval(time.Second / 2)}},
		"INVALID_TIMESTAMP":       {clockAhead: 48 * time.Hour},
		"SASL":                    {cluster: []ottlatest.Option{ottlatest.User("alice", "secret")}},
		"num.partitons":           {cluster: []ottlatest.Option{ottlatest.Setting("num.partitons", "3")}},
	} {
		if log, _ := w.run(t); !strings.Contains(log, want) {
			t.Errorf("the log lacks %s:\n%s", want, log)
		}
	}
}

func TestBubbleAHealthyRunLogsNothing(t *testing.T) {
	t.Parallel()
	for _, opts := range [][]ottlatest.Option{nil, {ottlatest.Brokers(2)}, {ottlatest.Brokers(3), ottlatest.Controllers(3)}} {
		if log, consumed := (workload{cluster: opts}).run(t); log != "" || consumed != 1 {
			t.Errorf("consumed %d records, and logged:\n%s", consumed, log)
		}
	}
}
