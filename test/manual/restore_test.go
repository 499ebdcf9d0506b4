package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/support/thorough"
)

const restoring = "Restore from volume snapshots"

// TestRestoreFromVolumeSnapshots copies the volumes of a busy cluster two seconds apart, and starts the copies in each order.
func TestRestoreFromVolumeSnapshots(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	w := newWalkthrough(t, false)
	w.setUp()
	acked := w.snapshotUnderLoad()
	for _, order := range [][]int{{3, 1, 2}, {3, 2, 1}, {1, 3, 2}, {2, 3, 1}, {1, 2, 3}, {2, 1, 3}} {
		w.lose(1, 2, 3)
		for _, id := range order {
			w.copyDirectory(w.path(id, "snapshot"), w.path(id, "data"))
			w.await(id, w.block(restoring, 0), `^\d{10} \d{20} `)
		}
		last := order[2]
		w.start(order[0])
		w.start(order[1])
		w.run(order[0], ready)
		w.start(last)
		if last == 3 { // the quorum has formed without the newest copy
			w.awaitExit(last, "lacks committed metadata (")
			w.run(last, w.block(restoring, 1))
		}
		for _, id := range order {
			w.compare(restoring, 2, w.await(id, w.block(restoring, 2), ""))
		}
		w.await(1, w.block("Check replication", 0), `^$`)
		w.expectRecords(order, acked)
	}
}

func (w *walkthrough) client(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(w.localize(1, "kafka-1:9092")))...)
	check(w.t, err)
	return client
}

func (w *walkthrough) copyDirectory(from, to string) {
	if out, err := exec.CommandContext(w.t.Context(), "cp", "-a", from, to).CombinedOutput(); err != nil {
		w.t.Fatalf("%v: %s", err, out)
	}
}

// snapshotUnderLoad writes numbered records and creates topics meanwhile. It returns how many records were
// acknowledged before the first snapshot.
func (w *walkthrough) snapshotUnderLoad() (acked int64) {
	w.run(1, "ottla topics --bootstrap-server kafka-1:9092 --create --if-not-exists --topic load --partitions 6")
	client := w.client(kgo.DefaultProduceTopic("load"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(0))
	ctx, stop := context.WithCancel(w.t.Context())
	var count atomic.Int64
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for client.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(count.Load()))).FirstErr() == nil {
			count.Add(1)
		}
	}()
	for id := 1; id <= 3; id++ {
		_, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, nil, fmt.Sprint("before-snapshot-", id))
		check(w.t, err)
		for began, from := time.Now(), count.Load(); count.Load() < from+100 || time.Since(began) < 2*time.Second; time.Sleep(10 * time.Millisecond) {
			if time.Since(began) > patience {
				w.t.Fatal("the producer has stopped")
			}
		}
		if id == 1 {
			acked = count.Load()
		}
		check(w.t, w.servers[id].Process.Signal(syscall.SIGSTOP)) // a snapshot is of one moment
		w.copyDirectory(w.path(id, "data"), w.path(id, "snapshot"))
		check(w.t, w.servers[id].Process.Signal(syscall.SIGCONT))
	}
	stop()
	client.Close()
	<-stopped
	return acked
}

func (w *walkthrough) awaitExit(id int, reason string) {
	cmd := w.servers[id]
	delete(w.servers, id)
	timer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	exit := cmd.Wait()
	log, err := os.ReadFile(w.path(id, "server.log"))
	check(w.t, err)
	if !strings.Contains(string(log), reason) {
		w.t.Fatalf("kafka-%d has ended with %v, and not with %q", id, exit, reason)
	}
}

func (w *walkthrough) expectRecords(order []int, acked int64) {
	client := w.client(kgo.ConsumeTopics("load"))
	defer client.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	missing := map[string]bool{}
	for i := range acked {
		missing[fmt.Sprint(i)] = true
	}
	for len(missing) > 0 && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(missing, string(r.Value)) })
	}
	topics, err := kadm.NewClient(client).ListTopics(w.t.Context())
	check(w.t, err)
	hasNewest := slices.Contains(topics.Names(), "before-snapshot-3")
	if len(missing) > 0 || hasNewest != (order[2] != 3) {
		w.t.Fatalf("start order %v: %d of %d records are missing, and the topics are %v", order, len(missing), acked, topics.Names())
	}
	check(w.t, client.ProduceSync(ctx, &kgo.Record{Topic: "load"}).FirstErr())
	w.t.Logf("start order %v: all %d records are back", order, acked)
	check(w.t, os.RemoveAll(w.path(order[2], "metadata-given-up")))
}
