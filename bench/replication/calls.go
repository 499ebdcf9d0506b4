package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/ottla-io/ottla/bench/beside"
)

// countedSeconds is the length of the load whose system calls and allocations are counted.
const countedSeconds = 2

// calls counts the system calls and the allocations of the keyed traffic. The counts include the clients' connecting.
func (c *cluster) calls(ctx context.Context, s size, out *beside.Figures) error {
	if err := c.warmUp(ctx, s); err != nil {
		return err
	}
	for _, rate := range []int{lightRate, keyedRate} {
		out.Turn()
		name, records := fmt.Sprintf("30 partitions, %d/s: ", rate), float64(rate*(countedSeconds+1))
		before, beforeErr := c.allocations(ctx)
		calls, err := beside.CountSystemCalls(c.Nodes(), func() error {
			_, err := c.run(ctx, load{"keyed", rate, countedSeconds, 1})
			return err
		})
		if errors.Is(err, errors.ErrUnsupported) {
			fmt.Fprintf(os.Stderr, "  calls: skipped, because it needs Linux, root and tracefs: %v\n", err)
			return nil
		}
		after, afterErr := c.allocations(ctx)
		if err := errors.Join(beforeErr, err, afterErr); err != nil {
			return err
		}
		out.Add(name+"system calls per record", "", float64(calls)/records)
		if after > 0 {
			out.Add(name+"allocations per record", "", float64(after-before)/records)
		}
	}
	return nil
}

// allocations returns how many objects the brokers have allocated, or 0 for Kafka.
func (c *cluster) allocations(ctx context.Context) (sum uint64, err error) {
	for _, addr := range c.profileAddrs {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/debug/pprof/heap?debug=1", nil)
		if err != nil {
			return 0, err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		_, rest, _ := strings.Cut(string(text), "# Mallocs = ")
		var count uint64
		if _, scanErr := fmt.Sscan(rest, &count); err != nil || scanErr != nil {
			return 0, fmt.Errorf("read the heap profile of %s: %w", addr, errors.Join(err, scanErr))
		}
		sum += count
	}
	return sum, nil
}
