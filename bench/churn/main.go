// Command churn keeps a cluster with TLS, a mirror, a backup and the balancer busy with topics, groups
// and connections that come and go, and with controller failovers. It fails if a record is lost, or if
// a node's heap, goroutines or file descriptors do not return to their level.
//
// It is a check, which .ci/search runs. Three controllers and four brokers have TLS, the fsyncs of
// ottla init, the balancer, a mirror and a backup. Each round creates a topic, freezes the active
// controller, waits for a move, reads the topic in a new group, and deletes both. A producer writes
// throughout. The source, the mirror and a restore must then have each of its records. Each node must be
// within 4 MiB of live heap, 25 goroutines and 25 file descriptors of its level after four rounds.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	duration = flag.Duration("duration", time.Hour, "how long the churn lasts, after its warm-up")
	binary   = flag.String("ottla", "", "the binary of Ottla; it is built if there is none")
)

// warmUpRounds open the connections between the nodes and fill their caches, before the level is taken.
const warmUpRounds = 4

// run never restarts a process, because that would hide a leak.
type run struct {
	dir                 string
	ottla               *beside.Kind
	source, destination beside.Cluster
	backup              *beside.Node
	client              *kgo.Client // of the source

	rounds       int
	acknowledged int // records in ledgerTopic
}

func main() {
	flag.Parse()
	dir, err := os.MkdirTemp("", "ottla-churn")
	if err == nil {
		err = (&run{dir: dir}).execute(context.Background())
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "churn: %v\nThe logs, the data and the heap profiles are in %s.\n", err, dir)
		os.Exit(1)
	}
	_ = os.RemoveAll(dir)
}

func (r *run) execute(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, *duration+15*time.Minute)
	defer cancel()
	defer r.stop()
	if err := r.start(ctx); err != nil {
		return err
	}
	if err := r.churn(ctx, func() bool { return r.rounds < warmUpRounds }); err != nil {
		return err
	}
	time.Sleep(2 * time.Second) // for the deletion of the last topic's files
	before, err := r.usages(".before.pprof")
	if err != nil {
		return err
	}
	began := time.Now()
	if err := r.churn(ctx, func() bool { return time.Since(began) < *duration }); err != nil {
		return err
	}
	fmt.Printf("%d rounds, each with a failover and a balancing; %d records\n", r.rounds, r.acknowledged)
	return errors.Join(r.awaitLevel(ctx, before), r.checkCopies(ctx))
}

func (r *run) start(ctx context.Context) (err error) {
	r.ottla = beside.OttlaBinary(*binary)
	if *binary == "" {
		if r.ottla, err = beside.Ottla(r.dir); err != nil {
			return err
		}
	}
	fsyncs, err := r.ottla.InitFsyncs(r.dir)
	if err != nil {
		return err
	}
	r.source = beside.Cluster{Dir: r.dir, Kind: r.ottla.Variant("source", fsyncs...), Settings: []string{
		"min.insync.replicas=2", "offsets.topic.num.partitions=4", "group.initial.rebalance.delay.ms=0", "log.segment.delete.delay.ms=100",
		"ottla.balancer.enable=true", "ottla.balancer.interval.ms=200", "ottla.balancer.max.disk.percent=100",
		"producer.id.expiration.ms=60000", "producer.id.expiration.check.interval.ms=10000",
	}}
	r.destination = beside.Cluster{Dir: r.dir, Kind: r.ottla.Variant("destination", fsyncs...), Settings: []string{"offsets.topic.replication.factor=1"}}
	r.destination.Kind.Cluster = "AAAAAAAAAAAAAAAAAAAAAg"
	clientFile, err := r.source.UseTLS()
	if err == nil {
		err = errors.Join(launch(ctx, &r.source, beside.Separate(3, 4)), launch(ctx, &r.destination, beside.Combined(1)))
	}
	if err == nil {
		r.client, err = r.source.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	}
	if err == nil {
		err = beside.Topic{Name: ledgerTopic, Partitions: ledgerPartitions, Replicas: 3}.Create(ctx, r.client)
	}
	if err == nil {
		err = createOffsetsTopic(ctx, &r.destination)
	}
	if err != nil {
		return err
	}
	source := r.source.Brokers[0].Addr
	r.backup = beside.NewProcess(r.ottla.Tool("backup", "run", "--bootstrap-server", source, "--command-config", clientFile,
		"--store", r.store(), "--interval", "1s").Args...)
	r.backup.Log = filepath.Join(r.dir, "backup.log")
	return errors.Join(r.backup.Start(),
		r.atDestination("mirror", "create", "--mirror", "churn", "--source", source, "--source-config", clientFile, "--topics", ledgerTopic))
}

func launch(ctx context.Context, c *beside.Cluster, members []beside.Member) error {
	for i := range members {
		members[i].HTTP = beside.FreePort
		members[i].Log = filepath.Join(c.Dir, fmt.Sprintf("%s-%d.log", c.Kind.Name, members[i].ID))
	}
	return c.Launch(ctx, members...)
}

// createOffsetsTopic makes the group coordinators part of the level. The mirror would start them whenever it
// first sees a group.
func createOffsetsTopic(ctx context.Context, c *beside.Cluster) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	return beside.Retry(ctx, 100*time.Millisecond, func() error {
		return kadm.NewClient(client).FindGroupCoordinators(ctx, "any").Error()
	})
}

func (r *run) stop() {
	if r.backup != nil {
		r.backup.End(syscall.SIGKILL)
	}
	if r.client != nil {
		r.client.Close()
	}
	r.destination.Stop()
	r.source.Stop()
}

func (r *run) store() string { return "file://" + filepath.Join(r.dir, "store") }

// atDestination runs a tool against the mirror's cluster.
func (r *run) atDestination(args ...string) error {
	out, err := r.ottla.Tool(append(args, "--bootstrap-server", r.destination.Brokers[0].Addr)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ottla %s %s: %w\n%s", args[0], args[1], err, out)
	}
	return nil
}
