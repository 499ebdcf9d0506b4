// Command failover measures for how long the producers of Java and librdkafka stop when their partition's
// leader is killed or frozen. Three combined nodes have a topic with three replicas and a minimum of two.
// Each producer writes one record after another with acks=all, and the figure is its longest write.
// If the leader was the active controller, a client also tries to create a topic, every 0.5 s at the latest.
// Everything has its default settings, unless -quick gives it the timeouts of docs/guide/production.md.
// The producers need Java, KAFKA_LIBS and Python's confluent-kafka, also with -only ottla.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/clients"
)

var (
	faults  = flag.String("faults", "kill,freeze,kill-controller,freeze-controller", "what hits the leader; in the last two, it is also the active controller")
	rounds  = flag.Int("rounds", 3, "how often each fault is measured")
	isQuick = flag.Bool("quick", false, "use the short timeouts of -nodes, -java and -librdkafka")

	quickNodes = flag.String("nodes", "broker.session.timeout.ms=1500,broker.heartbeat.interval.ms=300,"+
		"controller.quorum.fetch.timeout.ms=1000,controller.quorum.election.timeout.ms=500", "the nodes' settings with -quick")
	quickClients = map[clients.Library]*string{
		clients.Java:       flag.String("java", "request.timeout.ms=2000,socket.connection.setup.timeout.ms=1000", "Java's settings with -quick"),
		clients.Librdkafka: flag.String("librdkafka", "socket.timeout.ms=2000,socket.connection.setup.timeout.ms=1000", "librdkafka's settings with -quick"),
	}
)

type run struct {
	beside.Cluster
	programs clients.Programs
	out      *beside.Figures
}

func main() { beside.Main(measure) }

func measure(dir string, k *beside.Kind, out *beside.Figures) error {
	r := &run{
		Cluster:  beside.Cluster{Dir: dir, Kind: k, Settings: []string{"min.insync.replicas=2"}},
		programs: clients.Programs{Dir: dir, KafkaLibs: flag.Lookup("kafka-libs").Value.String()}, out: out,
	}
	if *isQuick {
		r.Settings = append(r.Settings, strings.Split(*quickNodes, ",")...)
	}
	defer r.Stop()
	if err := r.Launch(context.Background(), beside.Combined(3)...); err != nil {
		return err
	}
	for round := range *rounds {
		for fault := range strings.SplitSeq(*faults, ",") {
			if err := r.failOver(fault, fmt.Sprint(fault, "-", round)); err != nil {
				return fmt.Errorf("%s: %w", fault, err)
			}
		}
	}
	return nil
}

func (r *run) failOver(fault, topic string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	how, isController := strings.CutSuffix(fault, "-controller")
	signal, isKnown := map[string]syscall.Signal{"kill": syscall.SIGKILL, "freeze": syscall.SIGSTOP}[how]
	if !isKnown {
		return errors.New("there is no such fault")
	}
	leader, err := r.createTopic(ctx, topic, isController)
	if err != nil {
		return err
	}
	var hasHit atomic.Bool
	var writing errgroup.Group
	libraries := []clients.Library{clients.Java, clients.Librdkafka}
	longest := make([]time.Duration, len(libraries))
	for i, library := range libraries {
		producer, err := r.startProducer(ctx, library, topic)
		if err != nil {
			return err
		}
		defer producer.Close()
		writing.Go(func() (err error) {
			longest[i], err = longestWrite(ctx, producer, &hasHit)
			return err
		})
	}
	time.Sleep(time.Second + rand.N(2*time.Second)) // anywhere between two heartbeats
	errSignal := leader.Signal(signal)
	hasHit.Store(true)
	if isController {
		survivor := beside.Quorum{Broker: r.Brokers[next(leader.ID)-1], Timeout: 500 * time.Millisecond}
		took, err := survivor.NextTopic("after-"+topic, 2*time.Minute)
		if err != nil {
			return err
		}
		r.out.Add(fault+": until a topic is created", "s", took.Seconds())
	}
	if err := errors.Join(errSignal, writing.Wait()); err != nil {
		return err
	}
	for i, library := range libraries {
		r.out.Add(fmt.Sprintf("%s: longest write of %s", fault, library), "s", longest[i].Seconds())
	}
	if signal == syscall.SIGSTOP {
		return leader.Signal(syscall.SIGCONT)
	}
	leader.End(signal)
	return leader.Start()
}

func next(id int32) int32 { return id%3 + 1 }

// createTopic waits until all brokers are back, and returns the leader of a new topic.
func (r *run) createTopic(ctx context.Context, name string, onController bool) (*beside.Node, error) {
	time.Sleep(2 * time.Second) // for a thawed node to learn what it has missed
	client, err := r.Client()
	if err := errors.Join(err, r.AwaitBrokers(ctx)); err != nil {
		return nil, err
	}
	defer client.Close()
	first, _, err := beside.QuorumLeader(ctx, client)
	if err != nil {
		return nil, err
	}
	if !onController {
		first = next(first)
	}
	topic := beside.Topic{Name: name, Partitions: 1, On: [][]int32{{first, next(first), next(next(first))}}}
	if err := topic.Create(ctx, client); err != nil {
		return nil, err
	}
	return r.Brokers[first-1], beside.Until(ctx, "three replicas in sync behind their first", 10*time.Millisecond, func() bool {
		md, err := beside.Metadata(ctx, client, name)
		if err != nil || len(md.Topics[0].Partitions) == 0 {
			return false
		}
		p := md.Topics[0].Partitions[0]
		return p.Leader == first && len(p.ISR) == 3
	})
}

// startProducer returns after the first write.
func (r *run) startProducer(ctx context.Context, library clients.Library, topic string) (*clients.Client, error) {
	var servers, settings []string
	for _, b := range r.Brokers {
		servers = append(servers, b.Addr)
	}
	if *isQuick {
		settings = strings.Split(*quickClients[library], ",")
	}
	line, err := r.programs.Command(library, strings.Join(servers, ","), topic, settings...)
	if err != nil {
		return nil, err
	}
	producer, err := clients.Start(exec.CommandContext(ctx, line[0], line[1:]...))
	if err != nil {
		return nil, err
	}
	return producer, producer.Do(ctx, "write")
}

// longestWrite writes until several writes in a row have begun after the fault, and succeeded.
func longestWrite(ctx context.Context, producer *clients.Client, hasHit *atomic.Bool) (longest time.Duration, _ error) {
	for after := 0; after < 10; time.Sleep(10 * time.Millisecond) {
		if hasHit.Load() {
			after++
		}
		began := time.Now()
		if err := producer.Do(ctx, "write"); err != nil {
			return 0, err
		}
		longest = max(longest, time.Since(began))
	}
	return longest, nil
}
