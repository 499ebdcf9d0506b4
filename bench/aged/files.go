package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/producer"
)

var (
	offline env.Env = unsyncedEnv{real.New(real.Options{})}
	nowMs           = time.Now().UnixMilli()
)

// unsyncedEnv leaves out each fsync. The generator syncs once, at its end.
type (
	unsyncedEnv  struct{ env.Env }
	unsyncedFS   struct{ env.FS }
	unsyncedFile struct{ env.File }
)

func (e unsyncedEnv) FS() env.FS        { return unsyncedFS{e.Env.FS()} }
func (unsyncedFS) SyncDir(string) error { return nil }
func (unsyncedFile) Sync() error        { return nil }

func (u unsyncedFS) Open(name string, flags int, mode fs.FileMode) (env.File, error) {
	f, err := u.FS.Open(name, flags, mode)
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

// batches is the content of one log.
type batches struct {
	remoteTo     int64 // the offsets below it are only in the remote tier
	segmentBytes int   // 0 for a single segment
	epoch        int32

	next    int64
	builder *record.Builder
	bytes   []byte
	err     error
}

func (all *batches) add(fill func(*record.Builder)) {
	if all.builder == nil {
		all.builder = record.NewBuilder(0, record.None)
	}
	b := all.builder
	b.Reset(all.next, record.None)
	b.SetLeaderEpoch(all.epoch)
	fill(b)
	all.next = b.NextOffset()
	if all.err == nil {
		all.bytes, all.err = b.AppendTo(all.bytes)
	}
}

func (all *batches) addValue(atMs int64, value []byte) {
	all.add(func(b *record.Builder) { b.Append(atMs, nil, value) })
}

// writeTopic replaces the logs of a topic on all nodes.
func (r *run) writeTopic(topic string, partitions ...batches) error {
	first := r.cluster.Brokers[0]
	for i, content := range partitions {
		name := fmt.Sprint(topic, "-", i)
		if err := errors.Join(content.writeLog(filepath.Join(first.Data, name)), r.replicate(first, name)); err != nil {
			return fmt.Errorf("generate %s: %w", name, err)
		}
	}
	return nil
}

func (all *batches) writeLog(dir string) error {
	l, err := storage.OpenLog(offline, storage.LogOptions{Dir: dir, Config: storage.LogConfig{
		SegmentBytes: cmp.Or(all.segmentBytes, 1<<30), SegmentMs: math.MaxInt64, IndexBytes: 1 << 20, IndexInterval: 4096,
		FlushMessages: math.MaxInt64, FlushMs: math.MaxInt64, MaxMessageBytes: math.MaxInt32, ProducerExpiry: 24 * time.Hour,
		DeleteDelay: time.Hour,
	}})
	if err != nil {
		return err
	}
	if all.remoteTo > 0 {
		err = l.RestartAfter(storage.Prefix{End: all.remoteTo, Epochs: []checkpoint.EpochStart{{}}, Snapshot: producer.NewState(0).EncodeSnapshot()})
	}
	if all.segmentBytes > 0 {
		err = errors.Join(err, codec.Each(all.bytes, func(b record.Batch) error { return l.AppendAsFollower(b) }))
	} else if len(all.bytes) > 0 {
		err = errors.Join(err, l.AppendAsFollower(all.bytes))
	}
	return errors.Join(all.err, err, l.Close())
}

// replicate copies one of a node's logs to the other nodes. Each keeps its own quorum-state.
func (r *run) replicate(from *beside.Node, name string) error {
	for _, n := range r.cluster.Nodes() {
		if n == from {
			continue
		}
		dir := filepath.Join(n.Data, name)
		statePath := filepath.Join(dir, "quorum-state")
		state, _ := os.ReadFile(statePath)
		err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(filepath.Join(from.Data, name))))
		if err == nil && state != nil {
			err = os.WriteFile(statePath, state, 0o644)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
