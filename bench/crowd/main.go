// Command crowd measures what thousands of clients that arrive together cost one node of Ottla and of
// Apache Kafka 4.4.0.
//
// The node is a broker and the leader of three controllers. The other two are Ottla's for both systems,
// unless -only kafka is set. Ottla gets -memory as GOMEMLIMIT, and Kafka three quarters of that as its
// heap. Each load gets a new cluster, and runs with a tenth of its clients and then with all of them. A
// client is a goroutine with a connection of its own, and fails after 30 s without a response.
//
//	go run ./bench/crowd -only ottla -loads metadata -clients 400 -rounds 1    # without Kafka
//
// These are the -loads, with their numbers of clients:
//
//   - metadata (2,000): Each asks once for all of 2,000 topics with ten partitions and three replicas,
//     with a receive buffer of 64 KiB.
//   - fetch (5,000): Each makes ten fetches that wait 200 ms on four idle partitions, and asks for a
//     session until it has one.
//   - consumer, classic (2,000): A group of that protocol starts on 2,000 partitions. Then its members
//     are replaced in four waves, each once all have their share. Members heartbeat every 500 ms.
//   - pattern (2,000): The same as consumer, by a regular expression that matches 20,000 topics.
//   - login (5,000): Each connects with TLS 1.3 (X25519, ECDSA P-256), logs in with SCRAM-SHA-256, and
//     asks for one topic.
//
// For all loads:
//
//   - Partitions of metadata and of the groups are on three stub brokers that only register and
//     heartbeat, because Kafka needs an open file for each of its own.
//   - The bystander is another process. Every 20 ms it writes one record, and asks the controller's
//     listener to describe the quorum. It shares the cores with the crowd.
//   - Elections and fencings are counted from the epoch of the quorum, and from the leader epochs of a
//     partition on the node and of one on the stubs.
//   - The output names each figure by its load and its number of clients, such as metadata, 200.
//   - Kafka warms up with small crowds for metadata and pattern, because their large crowds overwhelm
//     it. The large crowd of pattern keeps it busy for many minutes, so use -only ottla or -clients 200
//     there.
//   - Peak RSS starts from what the node has when a crowd arrives, which includes what earlier crowds
//     have left.
//   - Kafka first serves crowds for at least 20 s, but still compiles during the small crowds, whose
//     ratios therefore flatter Ottla.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	loadNames = flag.String("loads", "metadata,fetch,consumer,pattern,classic,login", "what to measure")
	clients   = flag.Int("clients", 0, "the size of the large crowd, if it is not the load's own; the small one has a tenth")
	memoryMiB = flag.Int("memory", 768, "Ottla's GOMEMLIMIT in MiB; Kafka gets three quarters of it as its heap")
	slots     = flag.Int("slots", 1000, "max.incremental.fetch.session.cache.slots")
	rounds    = flag.Int("rounds", 3, "how often each crowd is measured")
	warmUp    = flag.Duration("warm-up", 20*time.Second, "how long Kafka serves crowds before it is measured; Ottla serves one small crowd")
	profiles  = flag.String("profiles", "", "a directory for the nodes' logs, and for a CPU profile of Ottla under large crowds")
)

// patience is the Java client's request timeout. A client that waits longer has failed.
const patience = 30 * time.Second

// load is one kind of crowd.
type load struct {
	name    string
	clients int
	// overwhelms says that a large crowd can break Kafka, which therefore warms up with small ones.
	overwhelms bool
	// prepare runs once on a new cluster.
	prepare func(ctx context.Context, r *run) error
	// gather does what is not measured, such as connecting, and returns the measured part.
	gather func(ctx context.Context, r *run, c *crowd) (arrive func() error, err error)
}

var loads = []load{
	{name: "metadata", clients: 2000, overwhelms: true, prepare: prepareMetadata, gather: gatherMetadata},
	{name: "fetch", clients: 5000, prepare: prepareFetch, gather: gatherFetch},
	{name: "consumer", clients: 2000, prepare: prepareGroup, gather: rolling(groupPartitions, consumerByName)},
	{name: "pattern", clients: 2000, overwhelms: true, prepare: preparePattern, gather: rolling(patternTopics, consumerByPattern)},
	{name: "classic", clients: 2000, prepare: prepareGroup, gather: rolling(groupPartitions, classicMember)},
	{name: "login", clients: 5000, prepare: prepareLogin, gather: gatherLogin},
}

func main() {
	if len(os.Args) == 4 && os.Args[1] == bystanderCommand {
		runBystander(os.Args[2], os.Args[3])
		return
	}
	var voters *beside.Kind
	beside.MainWithVariants(func(kinds []*beside.Kind) []*beside.Kind {
		voters = kinds[0]
		return kinds
	}, func(dir string, k *beside.Kind, out *beside.Figures) error {
		var failures []error
		for name := range strings.SplitSeq(*loadNames, ",") {
			i := slices.IndexFunc(loads, func(l load) bool { return l.name == name })
			if i < 0 {
				return fmt.Errorf("there is no load %q; -help lists them", name)
			}
			r := &run{load: loads[i], out: out}
			r.Dir = filepath.Join(dir, k.Name)
			r.Kind = k.Variant(k.Name)
			err := r.measureLoad(context.Background(), voters)
			r.stop()
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", name, err))
			}
			out.Turn()
		}
		return errors.Join(failures...)
	})
}

// measureLoad starts a cluster, warms it up, and measures the small and the large crowd.
func (r *run) measureLoad(ctx context.Context, voters *beside.Kind) error {
	large := r.load.clients
	if *clients > 0 {
		large = *clients
	}
	if err := r.launch(ctx, voters); err != nil {
		return err
	}
	if err := r.load.prepare(ctx, r); err != nil {
		return err
	}
	if err := r.warmUp(ctx, large); err != nil {
		return err
	}
	epochs, err := r.epochs(ctx)
	if err != nil {
		return err
	}
	for _, size := range []int{large / 10, large} {
		for range *rounds {
			r.out.Turn()
			result, err := r.serve(ctx, size)
			if err != nil {
				return err
			}
			result.report(r.out, fmt.Sprintf("%s, %d: ", r.load.name, size))
		}
	}
	after, err := r.epochs(ctx)
	if err != nil {
		return fmt.Errorf("the node has not recovered from the crowd: %w", err)
	}
	r.out.Add(r.load.name+": elections", "", float64(after.quorum-epochs.quorum))
	r.out.Add(r.load.name+": leader changes by fencing", "", float64(after.partitions-epochs.partitions))
	return r.profile(ctx, large)
}

func (r *run) warmUp(ctx context.Context, large int) error {
	if _, err := r.serve(ctx, large/10); err != nil || !r.isKafka() {
		return err
	}
	if r.load.overwhelms {
		return r.serveFor(ctx, large/10, *warmUp)
	}
	return r.serveFor(ctx, large, *warmUp)
}

func (r *run) serveFor(ctx context.Context, size int, d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); {
		res, err := r.serve(ctx, size)
		if err != nil {
			return err
		}
		fmt.Fprintf(os.Stderr, "    %s, unmeasured crowd of %d: %s of CPU time in %s\n",
			r.Kind.Name, size, res.cpu.Round(time.Millisecond), res.elapsed.Round(time.Millisecond))
	}
	return nil
}

// profile saves a CPU profile of further large crowds, if -profiles asks for it.
func (r *run) profile(ctx context.Context, large int) error {
	if *profiles == "" || r.isKafka() {
		return nil
	}
	const duration = 8 * time.Second
	r.out.Turn()
	saved := make(chan error, 1)
	go func() {
		data, err := beside.Get(r.node.HTTP, fmt.Sprint("/debug/pprof/profile?seconds=", duration.Seconds()))
		saved <- errors.Join(err, os.WriteFile(filepath.Join(*profiles, r.Kind.Name+"-"+r.load.name+".pprof"), data, 0o644))
	}()
	return errors.Join(r.serveFor(ctx, large, duration), <-saved)
}

// result is what one crowd has cost.
type result struct {
	cpu, elapsed time.Duration
	peakMB       float64
	failed       int64
	waits        waits
}

// serve measures one crowd.
func (r *run) serve(ctx context.Context, size int) (res result, err error) {
	r.crowds++
	c := &crowd{size: size, name: fmt.Sprint("crowd-", r.crowds), addr: r.node.Addr}
	defer c.leave()
	arrive, err := r.load.gather(ctx, r, c)
	if err != nil {
		return res, err
	}
	_, errWaits := r.bystander.longestWaits()
	errPeak := r.node.ResetPeakResident()
	before, errCPU := r.node.PreciseCPU()
	began := time.Now()
	if err := errors.Join(errWaits, errPeak, errCPU, arrive()); err != nil {
		return res, errors.Join(err, c.firstFailure())
	}
	res.elapsed = time.Since(began)
	after, errCPU := r.node.PreciseCPU()
	res.cpu = after - before
	res.peakMB, errPeak = r.node.PeakResidentMB()
	res.waits, errWaits = r.bystander.longestWaits()
	res.failed = c.failed.Load()
	if res.failed > 0 {
		fmt.Fprintf(os.Stderr, "  %s: %d clients failed, the first with: %v\n", r.Kind.Name, res.failed, c.firstFailure())
	}
	return res, errors.Join(errWaits, errPeak, errCPU)
}

func (res result) report(out *beside.Figures, prefix string) {
	out.Add(prefix+"CPU time", "ms", res.cpu.Seconds()*1000)
	out.Add(prefix+"duration", "ms", res.elapsed.Seconds()*1000)
	out.Add(prefix+"peak RSS", "MB", res.peakMB)
	out.Add(prefix+"failed clients", "", float64(res.failed))
	out.Add(prefix+"longest write of a bystander", "ms", res.waits.write.Seconds()*1000)
	out.Add(prefix+"longest wait for the quorum", "ms", res.waits.quorum.Seconds()*1000)
}
