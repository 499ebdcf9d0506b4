package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/record"
)

// compact writes the same batches into the logs of both, which are not cleaned until a setting says so, and measures how long that takes.
func compact(ctx context.Context, dir string, k *beside.Kind, s size, out *beside.Figures) error {
	n, err := newNode(ctx, dir, k, "log.cleaner.backoff.ms=50")
	if err != nil {
		return err
	}
	defer n.end()
	for _, codec := range []record.Compression{record.None, record.LZ4} {
		what := fmt.Sprintf("compaction, 200 B records, compression %s", codec)
		for round := range s.rounds {
			out.Turn()
			name := fmt.Sprintf("%s-%d", codec, round)
			if err := n.dirty(ctx, name, codec, s.megabytes); err != nil {
				return err
			}
			took, cpu, mb, err := n.clean(ctx, name)
			if err != nil {
				return err
			}
			out.Add(what, "MB/s", mb/took.Seconds())
			out.Add(what+": processor", "s/GB", cpu.Seconds()/mb*1000)
		}
	}
	return nil
}

// dirty makes a topic in which each key is there several times.
func (n *node) dirty(ctx context.Context, name string, codec record.Compression, megabytes int) error {
	err := n.create(ctx, name, 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": "33554432", "min.cleanable.dirty.ratio": "1"})
	if err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(1, 2))
	const recordBytes, perBatch = 220, 70 // batches of the size that producers make by default
	records := megabytes * 1_000_000 / recordBytes
	value, builder := make([]byte, 200), record.NewBuilder(0, codec)
	for range records / perBatch {
		builder.Reset(0, codec)
		for range perBatch {
			for i := range value { // half of it is the same everywhere
				value[i] = "orders-completed"[i%16]
				if i%32 < 16 {
					value[i] = 'a' + byte(random.IntN(26))
				}
			}
			builder.Append(time.Now().UnixMilli(), fmt.Appendf(nil, "key-%08d", random.IntN(records/4)), value)
		}
		batch, err := builder.Build()
		if err == nil {
			err = n.produce(ctx, name, 1, batch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// clean lets the cleaner begin and waits until it has noted that it is done. mb is what it had to read.
func (n *node) clean(ctx context.Context, name string) (took, cpu time.Duration, mb float64, err error) {
	segments, err := filepath.Glob(filepath.Join(n.Data, name+"-0", "*.log"))
	if err != nil || len(segments) < 2 {
		return 0, 0, 0, errors.Join(err, errors.New("nothing to clean"))
	}
	slices.Sort(segments)
	for _, path := range segments[:len(segments)-1] {
		info, err := os.Stat(path)
		if err != nil {
			return 0, 0, 0, err
		}
		mb += float64(info.Size()) / 1e6
	}
	before, err := n.CPU()
	if err != nil {
		return 0, 0, 0, err
	}
	begin := time.Now()
	if err := n.allow(ctx, name); err != nil {
		return 0, 0, 0, err
	}
	err = until(ctx, "a clean log", func() (bool, error) {
		data, err := os.ReadFile(filepath.Join(n.Data, "cleaner-offset-checkpoint"))
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return strings.Contains(string(data), "\n"+name+" 0 "), err
	})
	if err != nil {
		return 0, 0, 0, err
	}
	took = time.Since(begin)
	after, err := n.CPU()
	return took, after - before, mb, err
}

// allow lets a log be cleaned that is a little dirty.
func (n *node) allow(ctx context.Context, name string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, name
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	ratio := "0.01"
	c.Name, c.Value = "min.cleanable.dirty.ratio", &ratio
	r.Configs = append(r.Configs, c)
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, n.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}
