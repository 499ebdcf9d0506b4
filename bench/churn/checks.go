package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

// checkCopies reads the ledger from the source, from the mirror and from a restore of the backup.
func (r *run) checkCopies(ctx context.Context) error {
	const restored = "restored"
	time.Sleep(5 * time.Second) // five intervals of the backup
	if err := r.atDestination("backup", "restore", "--store", r.store(), "--topics", ledgerTopic, "--rename", ledgerTopic+"="+restored); err != nil {
		return err
	}
	return errors.Join(r.checkLedger(ctx, &r.source, ledgerTopic), r.checkLedger(ctx, &r.destination, ledgerTopic), r.checkLedger(ctx, &r.destination, restored))
}

func (r *run) checkLedger(ctx context.Context, c *beside.Cluster, topic string) error {
	client, err := c.Client(kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	records, err := poll(ctx, client, r.acknowledged)
	if err != nil {
		return fmt.Errorf("%s at the %s: %w", topic, c.Kind.Name, err)
	}
	for _, got := range records {
		if want := fmt.Sprint(got.Offset*ledgerPartitions + int64(got.Partition)); string(got.Value) != want {
			return fmt.Errorf("%s-%d at the %s has %q at offset %d, want %s", topic, got.Partition, c.Kind.Name, got.Value, got.Offset, want)
		}
	}
	fmt.Printf("%s at the %s has each record once, in order\n", topic, c.Kind.Name)
	return nil
}

// resources are the metrics that must return to their level. The margins cover what depends on the
// partitions that a node has at the moment, and on which controller is active.
var resources = [...]struct {
	metric string
	margin float64
}{{"go_memstats_heap_alloc_bytes", 4 << 20}, {"go_goroutines", 25}, {"process_open_fds", 25}}

type usage [len(resources)]float64

func (r *run) nodes() []*beside.Node { return slices.Concat(r.source.Nodes(), r.destination.Nodes()) }

func (r *run) usages() (all []usage, _ error) {
	for _, n := range r.nodes() {
		var page []byte
		var err error
		// A sync.Pool keeps its buffers through one collection.
		for _, path := range []string{"/debug/pprof/heap?gc=1", "/debug/pprof/heap?gc=1", "/metrics"} {
			if page, err = beside.Get(n.HTTP, path); err != nil {
				return nil, err
			}
		}
		var u usage
		for i, resource := range resources {
			_, rest, _ := strings.Cut(string(page), "\n"+resource.metric+" ")
			if _, err := fmt.Sscan(rest, &u[i]); err != nil {
				return nil, fmt.Errorf("read %s of node %d: %w", resource.metric, n.ID, err)
			}
		}
		all = append(all, u)
	}
	return all, nil
}

// awaitLevel waits until no node uses more than before, and prints the last comparison.
func (r *run) awaitLevel(ctx context.Context, before []usage) error {
	var table strings.Builder
	err := beside.Retry(ctx, 5*time.Second, func() error {
		table.Reset()
		after, err := r.usages()
		for i, u := range after {
			name := filepath.Base(r.nodes()[i].Data)
			fmt.Fprintf(&table, "%-14s", name)
			for k, resource := range resources {
				fmt.Fprintf(&table, "  %s %.0f to %.0f", resource.metric, before[i][k], u[k])
				if u[k] > before[i][k]+resource.margin {
					err = errors.Join(err, fmt.Errorf("%s of %s has not returned to its level", resource.metric, name))
				}
			}
			fmt.Fprintln(&table)
		}
		return err
	})
	fmt.Print(table.String())
	return err
}
