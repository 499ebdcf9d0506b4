package coordinator_test

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
)

// TestTraces runs the scripts in testdata/traces against a whole node. testdata/README.md has their commands.
func TestTraces(t *testing.T) {
	datadriven.Walk(t, "testdata/traces", func(t *testing.T, path string) {
		w := &trace{clients: map[string]*traceClient{}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w.t = t
			w.out.Reset()
			lines := d.Cmd
			for _, arg := range d.CmdArgs {
				lines += " " + arg.String()
			}
			for line := range strings.Lines(lines + "\n" + d.Input) {
				w.run(strings.Fields(line))
				w.RunFor(100 * time.Millisecond)
			}
			return cmp.Or(w.out.String(), "ok\n")
		})
	})
}

const traceTopic, traceGroup = "orders", "g"

// trace is the state of one script.
type trace struct {
	*Cluster
	t       *testing.T
	out     strings.Builder
	clients map[string]*traceClient
}

// traceClient has what a client has learned from its responses.
type traceClient struct {
	name string

	memberID string
	epoch    int32 // the generation, or the member epoch

	transactionalID *string
	producerID      int64
	producerEpoch   int16
	sequences       map[int32]int32 // by partition
}

func (w *trace) printf(format string, args ...any) { fmt.Fprintf(&w.out, format+"\n", args...) }

func (w *trace) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *trace) number(text string) int32 {
	n, err := strconv.ParseInt(text, 10, 32)
	w.must(err)
	return int32(n)
}

// numbers parses a list such as 0,1.
func (w *trace) numbers(text string) (list []int32) {
	for _, field := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' }) {
		list = append(list, w.number(field))
	}
	return list
}

// option returns the value of a word such as owns=0,1.
func option(words []string, key string) (value string, found bool) {
	for _, word := range words {
		if value, found := strings.CutPrefix(word, key+"="); found {
			return value, true
		}
	}
	return "", false
}

func (w *trace) run(words []string) {
	switch words[0] {
	case "cluster":
		w.start()
	case "elapse":
		d, err := time.ParseDuration(words[1])
		w.must(err)
		w.RunFor(d)
	case "restart":
		w.Kill(w.Broker(1))
		w.Restart(w.Broker(1))
		w.RunFor(3 * time.Second)
		clear(w.Conns)
	case "offsets":
		w.fetchOffsets()
	case "read":
		w.read(w.number(words[1]))
	case "log":
		w.printLog(words[1])
	default:
		w.clients[words[0]] = cmp.Or(w.clients[words[0]], &traceClient{name: words[0]})
		w.act(w.clients[words[0]], words[1], words[2:])
	}
}

func (w *trace) act(c *traceClient, verb string, args []string) {
	switch verb {
	case "joins":
		w.join(c)
	case "syncs":
		w.sync(c, args)
	case "heartbeats":
		w.heartbeat(c)
	case "beats":
		w.consumerHeartbeat(c, args)
	case "commits":
		w.commitOffset(c, w.number(args[0]), w.number(args[1]), args[2:])
	case "inits":
		w.initProducer(c, args)
	case "writes":
		w.write(c, w.number(args[0]), args[1], args[2:])
	case "sends-offset":
		w.sendOffset(c, w.number(args[0]), w.number(args[1]))
	case "ends":
		w.end(c, args[0] == "commit")
	default:
		w.t.Fatalf("unknown verb %s", verb)
	}
}

func (w *trace) start() {
	var err error
	w.Cluster, err = NewClusterOf(1, envsim.Options{}, Layout{Controllers: 1, Brokers: 1, Combined: true, Settings: []string{
		"group.consumer.assignment.interval.ms=0", "group.initial.rebalance.delay.ms=0",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "transaction.state.log.min.isr=1",
	}})
	w.must(err)
	w.must(w.StartAll())
	w.must(w.CreateTopic(traceTopic, 2, 1))
	w.must(w.CreateTopic("__consumer_offsets", 1, 1))
	w.must(w.CreateTopic("__transaction_state", 1, 1))
	w.RunFor(time.Second)
}

// send sends a client's request. show gets the response whenever it arrives, which may be in a later step.
func send[R protocol.Response](w *trace, client string, version int16, req protocol.Request, show func(R)) {
	w.Client.Do("send", func() {
		w.Send(client, w.Broker(1), req, version, func(resp protocol.Response, err error) {
			if err != nil {
				w.printf("%s <- no response: %v", client, err)
				return
			}
			show(resp.(R))
		})
	})
}

// refused prints a response's error, and reports whether it has one.
func (w *trace) refused(client, api string, code int16) bool {
	if code != 0 {
		w.printf("%s <- %s %s", client, api, kerr.Name(code))
	}
	return code != 0
}
