// Command failover measures for how long the clients of Java, librdkafka, franz-go and sarama stop when their
// partition's leader is killed or frozen. Three combined nodes have a topic with three replicas and a minimum of two.
// Each producer writes one record after another with acks=all, and the figure is its longest write. A consumer's
// figure is its longest wait for a record, while a further producer with short timeouts keeps writing.
// If the leader was the active controller, a client also tries to create a topic, every 0.5 s at the latest.
// Everything has its default settings, unless -quick gives it the timeouts of docs/guide/fast-failover.md.
// The clients need Java, KAFKA_LIBS and Python's confluent-kafka, also with -only ottla.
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

const quickFranzGo = "RequestTimeoutOverhead=1s,ProduceRequestTimeout=1s,FetchMaxWait=500ms,DialTimeout=1s,MetadataMinAge=500ms"

var (
	faults  = flag.String("faults", "kill,freeze,kill-controller,freeze-controller", "what hits the leader; in the last two, it is also the active controller")
	rounds  = flag.Int("rounds", 3, "how often each fault is measured")
	isQuick = flag.Bool("quick", false, "use the short timeouts of -nodes and of each library's flag")
	isPlain = flag.Bool("default-clients", false, "with -quick, leave the clients their default timeouts")

	quickNodes = flag.String("nodes", "broker.session.timeout.ms=1500,broker.heartbeat.interval.ms=300,"+
		"controller.quorum.fetch.timeout.ms=1000,controller.quorum.election.timeout.ms=500", "the nodes' settings with -quick")
	quickClients = map[clients.Library]*string{
		clients.Java:       flag.String("java", "request.timeout.ms=2000,socket.connection.setup.timeout.ms=1000", "Java's settings with -quick"),
		clients.Librdkafka: flag.String("librdkafka", "socket.timeout.ms=2000,socket.connection.setup.timeout.ms=1000", "librdkafka's settings with -quick"),
		clients.FranzGo:    flag.String("franz-go", quickFranzGo, "franz-go's options with -quick"),
		clients.Sarama:     flag.String("sarama", "Net.ReadTimeout=2s,Net.DialTimeout=1s", "sarama's settings with -quick"),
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
	leader, err := r.CreateFailoverTopic(ctx, topic, isController)
	if err != nil {
		return err
	}
	stopFeeding, err := r.feed(ctx, topic)
	if err != nil {
		return err
	}
	defer stopFeeding()
	var hasHit atomic.Bool
	var working errgroup.Group
	all := roles()
	longest := make([]time.Duration, len(all))
	for i, role := range all {
		client, err := r.start(ctx, role, topic, role.settings())
		if err != nil {
			return err
		}
		defer client.Close()
		working.Go(func() (err error) {
			longest[i], err = client.LongestStep(ctx, role.step, &hasHit)
			return err
		})
	}
	time.Sleep(time.Second + rand.N(2*time.Second)) // anywhere between two heartbeats
	errSignal := leader.Signal(signal)
	hasHit.Store(true)
	if isController {
		survivor := beside.Quorum{Broker: r.Brokers[leader.ID%3], Timeout: 500 * time.Millisecond}
		took, err := survivor.NextTopic("after-"+topic, 2*time.Minute)
		if err != nil {
			return err
		}
		r.out.Add(fault+": until a topic is created", "s", took.Seconds())
	}
	if err := errors.Join(errSignal, working.Wait()); err != nil {
		return err
	}
	for i, role := range all {
		r.out.Add(fmt.Sprintf("%s: longest %s of %s", fault, role.step, role.library), "s", longest[i].Seconds())
	}
	if signal == syscall.SIGSTOP {
		return leader.Signal(syscall.SIGCONT)
	}
	leader.End(signal)
	return leader.Start()
}

// role is a library's producer or consumer.
type role struct {
	library clients.Library
	step    string
}

func roles() (all []role) {
	for _, library := range []clients.Library{clients.Java, clients.Librdkafka, clients.FranzGo, clients.Sarama} {
		all = append(all, role{library, "write"}, role{library, "read"})
	}
	return all
}

func (r role) settings() []string {
	if !*isQuick || *isPlain {
		return nil
	}
	return strings.Split(*quickClients[r.library], ",")
}

// start returns after the client's first step.
func (r *run) start(ctx context.Context, role role, topic string, settings []string) (*clients.Client, error) {
	var servers []string
	for _, b := range r.Brokers {
		servers = append(servers, b.Addr)
	}
	line, err := r.programs.Command(role.library, strings.Join(servers, ","), topic, settings...)
	if err != nil {
		return nil, err
	}
	client, err := clients.Start(exec.CommandContext(ctx, line[0], line[1:]...))
	if err != nil {
		return nil, err
	}
	return client, client.Do(ctx, role.step)
}

// feed keeps writing with short timeouts, so that no consumer waits for a slow producer.
func (r *run) feed(ctx context.Context, topic string) (stop func(), _ error) {
	producer, err := r.start(ctx, role{clients.FranzGo, "write"}, topic, strings.Split(quickFranzGo, ","))
	if err != nil {
		return nil, err
	}
	go func() {
		for producer.Do(ctx, "write") == nil {
			time.Sleep(20 * time.Millisecond)
		}
	}()
	return producer.Close, nil
}
