package replica

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/support/onepartition"
)

// TestTraces runs the stories in testdata on real Managers, logs and controller. Nothing travels by itself:
//
//	cluster replicas=1,2,3 isr=1,2 min=2   four brokers; the first member of the ISR leads
//	produce BROKER [acks=1]                one record
//	consume BROKER [OFFSET [rack]]         with or without client.rack
//	fetch BROKER...                        one Fetch of each follower, and its response
//	delay BROKER, deliver                  a Fetch whose response is late; the oldest late response arrives
//	decide, respond                        the oldest AlterPartition arrives; its response arrives
//	fail                                   the oldest AlterPartition gets an unexpected error instead
//	publish BROKER...                      these brokers apply the latest metadata
//	step BROKER                            it applies only the controller's next operation
//	fence BROKER, unfence BROKER, wipe BROKER (a restart on an empty disk), prefer, reassign 1,2,4
//	configure NAME=VALUE, elapse DURATION
//
// After each line, the trace shows what has changed. A log lists the leader epochs of its records, and | marks its
// high watermark. -rewrite renews the results, but never gets past traceCluster.harm.
func TestTraces(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		if !strings.HasSuffix(path, ".txt") {
			return
		}
		c := newTraceCluster(t)
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			c.out.Reset()
			first := d.Cmd
			for _, arg := range d.CmdArgs {
				first += " " + arg.String()
			}
			for line := range strings.Lines(first + "\n" + d.Input) {
				if harm := c.play(line); harm != "" {
					t.Fatalf("%s: %s:\n%s", d.Pos, harm, &c.out)
				}
			}
			return c.out.String()
		})
	})
}

type traceCluster struct {
	t          *testing.T
	sim        *sim.World
	controller *onepartition.Controller
	brokers    [5]*traceBroker
	requests   []func(failure error) // on their way to the controller
	responses  []func()
	late       []func() // Fetch responses
	operations []int    // the length of the metadata log after each
	produces   []traceProduce
	safety     traceSafety
	shown      map[string]string
	out        strings.Builder
}

type traceBroker struct {
	*world
	epoch   int64
	applied int           // metadata records
	fetches map[int32]int // how many it has sent, by leader epoch
}

func newTraceCluster(t *testing.T) *traceCluster {
	return &traceCluster{t: t, sim: sim.NewWorld(1, sim.Options{}), shown: map[string]string{}}
}

// play runs one line, and returns the harm that it has done, or "".
func (c *traceCluster) play(line string) (harm string) {
	words := strings.Fields(line)
	c.run(words[0], words[1:])
	c.operations = append(c.operations, len(c.controller.Records))
	c.showChanges()
	return c.harm()
}

func (c *traceCluster) printf(format string, args ...any) { fmt.Fprintf(&c.out, format+"\n", args...) }

// ids parses "1", "1,2" or "name=1,2".
func (c *traceCluster) ids(args ...string) (ids []int32) {
	for _, arg := range args {
		for word := range strings.SplitSeq(arg[strings.Index(arg, "=")+1:], ",") {
			id, err := strconv.Atoi(word)
			must(c.t, err)
			ids = append(ids, int32(id))
		}
	}
	return ids
}

func (c *traceCluster) run(verb string, args []string) {
	each := func(fn func(int32)) {
		for _, id := range c.ids(args...) {
			fn(id)
			c.showChanges()
		}
	}
	switch verb {
	case "cluster":
		c.controller = onepartition.New(4, c.ids(args[0]), c.ids(args[1]), int(c.ids(args[2])[0]))
		c.controller.Configure("retention.ms", "-1")
		for id := range int32(4) {
			c.start(id + 1)
		}
	case "produce":
		acks := AcksAll
		if slices.Contains(args, "acks=1") {
			acks = AcksLeader
		}
		c.produce(c.ids(args[0])[0], acks)
	case "consume":
		var offset int64
		if len(args) > 1 {
			offset = int64(c.ids(args[1])[0])
		}
		c.consume(c.ids(args[0])[0], offset, strings.Join(args[min(2, len(args)):], ""))
	case "fetch":
		each(func(id int32) { c.fetch(id)() })
	case "delay":
		each(func(id int32) { c.late = append(c.late, c.fetch(id)) })
	case "deliver":
		takeOldest(c.t, &c.late, "delayed response")()
	case "step":
		each(c.step)
	case "decide":
		takeOldest(c.t, &c.requests, "proposal")(nil)
	case "fail":
		takeOldest(c.t, &c.requests, "proposal")(kerr.UnknownServerError)
	case "respond":
		takeOldest(c.t, &c.responses, "response of the controller")()
	case "publish":
		each(c.publish)
	case "fence":
		each(c.controller.Fence)
	case "unfence":
		each(c.controller.Unfence)
	case "wipe":
		each(func(id int32) {
			c.brokers[id].node.Kill()
			c.controller.Restart(id)
			c.start(id)
		})
	case "prefer":
		c.controller.ElectPreferred()
	case "reassign":
		must(c.t, c.controller.Reassign(c.ids(args...)))
	case "configure":
		name, value, _ := strings.Cut(args[0], "=")
		c.controller.Configure(name, value)
		c.safety.mayLoseRecords = c.safety.mayLoseRecords || args[0] == "unclean.leader.election.enable=true"
	case "elapse":
		d, err := time.ParseDuration(args[0])
		must(c.t, err)
		c.sim.RunFor(d)
	default:
		c.t.Fatalf("%s is no verb", verb)
	}
}

// takeOldest removes the first message from a queue. It fails the trace if the queue is empty.
func takeOldest[T any](t *testing.T, queue *[]T, kind string) T {
	t.Helper()
	if len(*queue) == 0 {
		t.Fatalf("no %s is on its way, so the command has nothing to deliver", kind)
	}
	oldest := (*queue)[0]
	*queue = (*queue)[1:]
	return oldest
}

// start starts a broker on an empty disk.
func (c *traceCluster) start(id int32) {
	b := &traceBroker{epoch: c.controller.Broker(id).Epoch, fetches: map[int32]int{}}
	b.world = &world{sim: c.sim, node: c.sim.NewNode(fmt.Sprintf("broker-%d-%d", id, b.epoch))}
	b.testManager = newTestManagerOf(c.t, id, b.node, "/logs", func(done func() bool) { c.sim.RunUntil(time.Second, done) })
	b.Join(Peers{
		BrokerEpoch: func() int64 { return b.epoch },
		AlterISR:    func(change ISRChange, done func(ISRResult, error)) { c.propose(id, b.epoch, change, done) },
	})
	c.brokers[id] = b
	c.sim.RunFor(time.Millisecond)
	c.publish(id)
}

func (c *traceCluster) publish(id int32) { c.publishTo(id, len(c.controller.Records)) }

func (c *traceCluster) step(id int32) {
	if next := slices.IndexFunc(c.operations, func(end int) bool { return end > c.brokers[id].applied }); next >= 0 {
		c.publishTo(id, c.operations[next])
	}
}

func (c *traceCluster) publishTo(id int32, end int) {
	b := c.brokers[id]
	b.replay(c.controller.Records[b.applied:end]...)
	b.applied = end
}

// traceProduce is a Produce request that awaits its response.
type traceProduce struct {
	*produced
	acks        int16
	leaderEpoch int32
}

func (c *traceCluster) produce(id int32, acks int16) {
	_, epoch := c.partition(id).Leadership()
	c.produces = append(c.produces, traceProduce{c.brokers[id].produce(onepartition.Topic, acks, time.Hour, 1), acks, epoch})
}

func (c *traceCluster) propose(id int32, epoch int64, change ISRChange, done func(ISRResult, error)) {
	request := onepartition.Proposal{LeaderEpoch: change.LeaderEpoch, PartitionEpoch: change.PartitionEpoch}
	var members []int32
	for _, m := range change.ISR {
		request.NewIsrWithEpochs = append(request.NewIsrWithEpochs, onepartition.Member{BrokerId: m.ID, BrokerEpoch: m.Epoch})
		members = append(members, m.ID)
	}
	c.printf("%d -> controller AlterPartition(isr=%v)", id, members)
	c.requests = append(c.requests, func(err error) {
		var d onepartition.Decision
		if err == nil {
			d, err = c.controller.AlterPartition(id, epoch, request)
		}
		c.responses = append(c.responses, func() {
			c.printf("controller -> %d %s", id, errorName(err))
			if c.brokers[id].epoch == epoch {
				done(ISRResult{LeaderEpoch: d.LeaderEpoch, PartitionEpoch: d.PartitionEpoch, ISR: d.Isr}, err)
			}
		})
	})
}

func errorName(err error) string {
	if err == nil {
		return "ok"
	}
	return kerr.FromCode(kerr.Code(err)).(*kerr.Error).Name //nolint:errorlint // FromCode wraps nothing
}

func (c *traceCluster) partition(id int32) *Partition {
	p, _ := c.brokers[id].Partition(TopicPartition{Topic: onepartition.Topic})
	return p
}

func (c *traceCluster) consume(id int32, offset int64, rack string) {
	f := c.brokers[id].NewFetch()
	f.ReplicaID = -1
	f.Version = 17
	f.MaxBytes = 1 << 20
	f.Rack = rack
	f.Parts = append(f.Parts, part(onepartition.Topic, offset))
	c.brokers[id].Fetch(f, func(f *Fetch) {
		defer f.Release()
		r := f.Results[0]
		if r.PreferredReplica != NoLeader {
			c.printf("%d -> consumer preferredReadReplica=%d", id, r.PreferredReplica)
			return
		}
		c.printf("%d -> consumer %s records=%d", id, errorName(kerr.FromCode(r.Err)), r.Records.Len/len(records(1)))
	})
}

// fetch sends a follower's request, and returns a function that gives it the response.
func (c *traceCluster) fetch(id int32) (respond func()) {
	p := c.partition(id)
	leader, epoch := p.Leadership()
	position, err := p.FetchPosition(epoch)
	must(c.t, err)
	c.printf("%d -> %d Fetch(epoch=%d offset=%d lastEpoch=%d)", id, leader, epoch, position.Offset, position.Epoch)
	c.brokers[id].fetches[epoch]++
	number := c.brokers[id].fetches[epoch]
	wanted := part(onepartition.Topic, position.Offset)
	wanted.CurrentLeaderEpoch = epoch
	wanted.LastFetchedEpoch = position.Epoch
	wanted.LogStart = position.LogStart
	f := c.brokers[leader].NewFetch()
	f.ReplicaID = id
	f.ReplicaEpoch = c.brokers[id].epoch
	f.Version = 17
	f.MaxBytes = 1 << 20
	f.Parts = append(f.Parts, wanted)
	data := protocol.NewFetchResponsePartitionData()
	c.brokers[leader].Fetch(f, func(f *Fetch) {
		defer f.Release()
		r := f.Results[0]
		data.ErrorCode = r.Err
		data.HighWatermark = r.HighWatermark
		data.LogStartOffset = r.LogStartOffset
		data.DivergingEpoch = protocol.FetchResponseEpochEndOffset{Epoch: r.DivergingEpoch, EndOffset: r.DivergingEnd}
		if r.Records.Len > 0 {
			data.Records, err = r.Records.Bytes()
			must(c.t, err)
		}
	})
	return func() {
		if p != c.partition(id) {
			return // the replica that has asked is gone
		}
		if data.ErrorCode != 0 {
			c.printf("%d -> %d %s", leader, id, errorName(kerr.FromCode(data.ErrorCode)))
			return
		}
		if d := data.DivergingEpoch; d.Epoch >= 0 {
			c.printf("%d -> %d diverging: epoch %d ends at %d", leader, id, d.Epoch, d.EndOffset)
			// A fetcher gives a request up before it sends the next. Only a truncation relies on that.
			if number != c.brokers[id].fetches[epoch] {
				c.printf("%d has given that request up", id)
				return
			}
		}
		err := p.ApplyFetched(epoch, position.Offset, &data)
		if errors.Is(err, ErrSettingAside) { // a fetcher would get the same response again
			c.printf("%d sets its records aside", id)
			c.sim.RunUntil(time.Second, func() bool { return !p.ext.lostTail.isBusy.Load() })
			err = p.ApplyFetched(epoch, position.Offset, &data)
		}
		if err != nil {
			c.printf("%d drops the response: %v", id, err)
		}
	}
}

func (c *traceCluster) showChanges() {
	show := func(who, state string) {
		if c.shown[who] != state {
			c.shown[who] = state
			c.printf("%s: %s", who, state)
		}
	}
	s := c.controller.Partition()
	show("controller", fmt.Sprintf("leader=%d epoch=%d replicas=%v isr=%v elr=%v", s.Leader, s.LeaderEpoch, s.Replicas, s.ISR, s.ELR))
	for id := int32(1); id <= 4; id++ {
		if p := c.partition(id); p != nil {
			show(fmt.Sprint(id), describeReplica(p))
		} else if c.shown[fmt.Sprint(id)] != "" {
			show(fmt.Sprint(id), "deleted")
		}
	}
	for _, p := range c.produces {
		if p.times > 0 {
			c.printf("producer: %s offset=%d", errorName(p.err), p.base)
			c.safety.onResponse(p)
		}
	}
	c.produces = slices.DeleteFunc(c.produces, func(p traceProduce) bool { return p.times > 0 })
}

func describeReplica(p *Partition) string {
	var log []string
	for offset := range p.Log().EndOffset() {
		log = append(log, fmt.Sprint(p.Log().EpochAt(offset)))
	}
	log = slices.Insert(log, int(p.HighWatermark()), "|")
	s := p.State()
	if p.IsLeader() {
		return fmt.Sprintf("%v leads epoch=%d isr=%v", log, s.LeaderEpoch, s.ISR)
	}
	return fmt.Sprintf("%v follows %d epoch=%d", log, s.Leader, s.LeaderEpoch)
}
