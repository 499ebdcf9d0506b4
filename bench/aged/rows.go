package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/coordinator"
)

// cpu returns the CPU time of the nodes that run.
func (r *run) cpu() (sum time.Duration) {
	for _, n := range r.cluster.Nodes() {
		if n.Running() {
			used, _ := n.PreciseCPU() // the next request notices a node that has exited
			sum += used
		}
	}
	return sum
}

// timed reports the duration of an operation that succeeds.
func (r *run) timed(name string, operation func() error) error {
	began := time.Now()
	if err := operation(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.report(name, time.Since(began))
	return nil
}

func (r *run) startNode(ctx context.Context) error {
	defer r.cluster.Shutdown()
	err := r.timed("single node: start", func() error { return r.cluster.Launch(ctx) })
	r.report("single node: start, CPU time", r.cpu())
	return err
}

func (r *run) startCluster(ctx context.Context) error {
	began := time.Now()
	if err := errors.Join(r.cluster.Launch(ctx), r.connect()); err != nil {
		return err
	}
	defer r.profile("start", 3*time.Second)()
	if err := r.awaitCoordinators(ctx); err != nil {
		return err
	}
	r.report("start until the coordinators serve", time.Since(began))
	if r.isTiered() {
		if err := beside.Retry(ctx, 20*time.Millisecond, func() error { return r.checkRemoteTier(ctx) }); err != nil {
			return err
		}
		r.report("start until the remote tier serves", time.Since(began))
	}
	r.settle()
	r.report("start, CPU time", r.cpu())
	err := r.balanceLeaders(ctx)
	r.settle()
	return err
}

// settle waits until the nodes use less than a third of a core, for at most 20 s.
func (r *run) settle() {
	const interval = 500 * time.Millisecond
	for range 40 {
		before := r.cpu()
		time.Sleep(interval)
		if r.cpu()-before < interval/3 {
			return
		}
	}
}

// balanceLeaders gives each node its third of the partitions, whichever node has started first.
func (r *run) balanceLeaders(ctx context.Context) error {
	err := beside.Retry(ctx, 200*time.Millisecond, func() error {
		md, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, r.client)
		if err != nil {
			return err
		}
		for _, t := range md.Topics {
			for _, p := range t.Partitions {
				if p.Leader != p.Replicas[0] || len(p.ISR) < len(p.Replicas) {
					_, err := r.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
					return errors.Join(err, fmt.Errorf("%s-%d has the leader %d and the ISR %v", *t.Topic, p.Partition, p.Leader, p.ISR))
				}
			}
		}
		return nil
	})
	return errors.Join(err, r.awaitCoordinators(ctx))
}

// awaitCoordinators waits until the last group and the last transactional id of each partition are loaded.
func (r *run) awaitCoordinators(ctx context.Context) error {
	last := map[int32]string{}
	for i := max(r.ids()-1000, 0); i < r.ids(); i++ {
		last[coordinator.PartitionFor(idName(i), internalPartitions)] = idName(i)
	}
	return beside.Retry(ctx, 20*time.Millisecond, func() error {
		md, err := beside.Metadata(ctx, r.client, offsetsTopic, transactionsTopic)
		if err != nil {
			return err
		}
		for _, t := range md.Topics {
			if len(t.Partitions) == 0 {
				return fmt.Errorf("%s has no partitions", *t.Topic)
			}
			byLeader := map[int32][]string{}
			for _, p := range t.Partitions {
				if id, ok := last[p.Partition]; ok {
					byLeader[p.Leader] = append(byLeader[p.Leader], id)
				}
			}
			for leader, ids := range byLeader {
				err = errors.Join(err, checkLoaded(ctx, r.client.Broker(int(leader)), *t.Topic, ids))
			}
		}
		return err
	})
}

// checkLoaded asks a coordinator directly, so that the client's caches and backoff do not count.
func checkLoaded(ctx context.Context, broker *kgo.Broker, topic string, ids []string) error {
	if topic == transactionsTopic {
		resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: ids}).RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		for _, t := range resp.TransactionStates {
			if t.ProducerID < firstProducerID {
				return fmt.Errorf("transactional id %s is not loaded: %w", t.TransactionalID, beside.Refused(t.ErrorCode))
			}
		}
		return nil
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	for _, id := range ids {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if len(g.Topics) != 1 || len(g.Topics[0].Partitions) != offsetsPerGroup {
			return fmt.Errorf("group %s is not loaded: %w", g.Group, beside.Refused(g.ErrorCode))
		}
	}
	return nil
}

// checkRemoteTier fails unless the leaders know all remote segments.
func (r *run) checkRemoteTier(ctx context.Context) error {
	starts, startErr := r.admin.ListStartOffsets(ctx, tieredTopic)
	ends, err := r.admin.ListLatestRemoteOffsets(ctx, tieredTopic)
	for p := range int32(tieredPartitions) {
		if start, end := starts[tieredTopic][p].Offset, ends[tieredTopic][p].Offset; start != 0 || end+1 != int64(r.remoteSegments()) {
			return errors.Join(fmt.Errorf("partition %d has the remote offsets %d to %d", p, start, end), startErr, err)
		}
	}
	return nil
}

// idle measures all clusters at the same time.
func (r *run) idle(context.Context) error {
	defer r.profile("idle", *idleTime)()
	began, before := time.Now(), r.cpu()
	r.out.Turn()
	time.Sleep(*idleTime - time.Since(began))
	r.report("idle minute, CPU time", time.Duration(float64(r.cpu()-before)/time.Since(began).Minutes()))
	for _, n := range r.cluster.Nodes() {
		mb, err := n.ResidentMB()
		if err != nil {
			return err
		}
		r.out.Add("resident memory of a node", "MB", mb)
	}
	return r.saveHeapProfile()
}

// saveHeapProfile writes the first node's live heap, if -profiles asks for it.
func (r *run) saveHeapProfile() error {
	if *profiles == "" || isKafka(r.kind) {
		return nil
	}
	data, err := beside.Get(r.cluster.Brokers[0].HTTP, "/debug/pprof/heap?gc=1")
	return errors.Join(err, os.WriteFile(filepath.Join(*profiles, r.kind.Name+"-heap.pprof"), data, 0o644))
}

func (r *run) pages(context.Context) error {
	if isKafka(r.kind) {
		return nil
	}
	defer r.profile("pages", 3*time.Second)()
	n := r.cluster.Brokers[0]
	for _, path := range []string{"/metrics", "/overview", "/topics/" + tieredTopic, "/topics/" + producersTopic + "/0", "/groups", "/transactions"} {
		addr := n.Console
		if path == "/metrics" {
			addr = n.HTTP
		}
		for range 5 {
			err := r.timed("GET "+path, func() error {
				_, err := beside.Get(addr, path)
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// topics runs twice. The first round warms the JVM up.
func (r *run) topics(ctx context.Context) error {
	const count = 20
	round := func(prefix string) error {
		for i := range count {
			t := beside.Topic{Name: fmt.Sprint(prefix, i), Partitions: 1, Replicas: 3}
			if err := t.Create(ctx, r.client); err != nil {
				return err
			}
			if _, err := r.admin.DeleteTopic(ctx, t.Name); err != nil {
				return err
			}
		}
		return r.awaitCoordinators(ctx) // they have then handled the deletions
	}
	if err := r.underLoad(ctx, "", func() error { return round("warm") }); err != nil {
		return err
	}
	return r.underLoad(ctx, "topics", func() error {
		began, before := time.Now(), r.cpu()
		err := round("measured")
		r.report("create and delete a topic", time.Since(began)/count)
		r.report("create and delete a topic, CPU time", (r.cpu()-before)/count)
		return err
	})
}

// retention expires all generated segments of the partition that the load writes to, except the active one.
func (r *run) retention(ctx context.Context) error {
	return r.underLoad(ctx, "retention", func() error {
		if _, err := r.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("1800000")}}, segmentsTopic); err != nil {
			return err
		}
		last := fmt.Sprintf("%s-0/%020d.log", segmentsTopic, r.localSegments()-2)
		return beside.Until(ctx, "the deletion of the segments", 50*time.Millisecond, func() bool {
			return !slices.ContainsFunc(r.cluster.Brokers, func(n *beside.Node) bool {
				_, err := os.Stat(filepath.Join(n.Data, last))
				return err == nil
			})
		})
	})
}

// underLoad runs work while one client produces and another commits, each with pauses of 10 ms. It
// reports their longest waits, unless name is empty.
func (r *run) underLoad(ctx context.Context, name string, work func() error) error {
	var isDone atomic.Bool
	var clients errgroup.Group
	repeat := func(longest *time.Duration, request func() error) {
		clients.Go(func() error {
			for ; !isDone.Load(); time.Sleep(10 * time.Millisecond) {
				began := time.Now()
				if err := request(); err != nil {
					return err
				}
				*longest = max(*longest, time.Since(began))
			}
			return nil
		})
	}
	var produce, commit time.Duration
	var offsets kadm.Offsets
	offsets.AddOffset(consumedTopic, 0, 0, -1)
	repeat(&produce, func() error { return r.client.ProduceSync(ctx, &kgo.Record{Topic: segmentsTopic}).FirstErr() })
	repeat(&commit, func() error { return r.admin.CommitAllOffsets(ctx, idName(0), offsets) })
	err := work()
	isDone.Store(true)
	if err := errors.Join(err, clients.Wait()); err != nil || name == "" {
		return err
	}
	r.report(name+": longest produce", produce)
	r.report(name+": longest commit", commit)
	return nil
}

func (r *run) join(ctx context.Context) error {
	if err := r.cluster.Add(beside.Member{ID: 4, Broker: beside.FreePort}); err != nil {
		return err
	}
	return r.timed("a new broker joins", func() error { return r.cluster.Launch(ctx) })
}

// failover kills the active controller, which also coordinates a third of the groups.
func (r *run) failover(ctx context.Context) error {
	defer r.stop()
	leader, _, err := beside.QuorumLeader(ctx, r.client)
	if err != nil {
		return err
	}
	return r.timed("failover until the coordinators serve", func() error {
		r.cluster.Controllers[leader-1].End(syscall.SIGKILL)
		return r.awaitCoordinators(ctx)
	})
}

// profile starts a CPU profile of the first node if -profiles asks for it, and returns the wait for its end.
func (r *run) profile(name string, d time.Duration) (wait func()) {
	var saving sync.WaitGroup
	if *profiles != "" && !isKafka(r.kind) {
		saving.Go(func() {
			data, err := beside.Get(r.cluster.Brokers[0].HTTP, fmt.Sprint("/debug/pprof/profile?seconds=", int(d.Seconds())))
			if err := errors.Join(err, os.WriteFile(filepath.Join(*profiles, r.kind.Name+"-"+name+".pprof"), data, 0o644)); err != nil {
				fmt.Fprintln(os.Stderr, "  profile:", err)
			}
		})
	}
	return saving.Wait
}
