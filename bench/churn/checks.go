package main

import (
	"context"
	"errors"
	"fmt"
	"os"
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

// resources must return to their level. The margins cover what depends on the
// partitions that a node has at the moment, and on which controller is active.
var resources = [...]struct {
	name   string
	prefix string // of its line in the heap profile or in the metrics
	margin float64
}{{"heap", "# HeapAlloc =", 4 << 20}, {"goroutines", "go_goroutines", 25}, {"descriptors", "process_open_fds", 25}}

type usage [len(resources)]float64

func (r *run) nodes() []*beside.Node { return slices.Concat(r.source.Nodes(), r.destination.Nodes()) }

// usages also saves each node's heap profile with this suffix, for go tool pprof -base.
func (r *run) usages(suffix string) (all []usage, _ error) {
	for _, n := range r.nodes() {
		heap, err := profileHeap(n, n.Data+suffix)
		if err != nil {
			return nil, err
		}
		page, err := beside.Get(n.HTTP, "/metrics")
		if err != nil {
			return nil, err
		}
		var u usage
		for i, resource := range resources {
			_, rest, _ := strings.Cut(string(heap)+string(page), "\n"+resource.prefix+" ")
			if _, err := fmt.Sscan(rest, &u[i]); err != nil {
				return nil, fmt.Errorf("read %s of node %d: %w", resource.name, n.ID, err)
			}
		}
		all = append(all, u)
	}
	return all, nil
}

// profileHeap saves a heap profile, and returns a second one as text. That has the heap's size right after a
// collection; the metrics would also count the profiler's garbage. It takes two collections to empty a sync.Pool.
func profileHeap(n *beside.Node, path string) ([]byte, error) {
	profile, err := beside.Get(n.HTTP, "/debug/pprof/heap?gc=1")
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(path, profile, 0o600); err != nil {
		return nil, err
	}
	return beside.Get(n.HTTP, "/debug/pprof/heap?gc=1&debug=1")
}

// awaitLevel waits until no node uses more than before, and prints the last comparison.
func (r *run) awaitLevel(ctx context.Context, before []usage) error {
	var table strings.Builder
	err := beside.Retry(ctx, 5*time.Second, func() error {
		table.Reset()
		after, err := r.usages(".after.pprof")
		for i, u := range after {
			name := filepath.Base(r.nodes()[i].Data)
			fmt.Fprintf(&table, "%-14s", name)
			for k, resource := range resources {
				fmt.Fprintf(&table, "  %s %.0f to %.0f", resource.name, before[i][k], u[k])
				if u[k] > before[i][k]+resource.margin {
					err = errors.Join(err, fmt.Errorf("%s of %s has not returned to its level", resource.name, name))
				}
			}
			fmt.Fprintln(&table)
		}
		return err
	})
	fmt.Print(table.String())
	return err
}
