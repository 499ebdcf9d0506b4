package main

import (
	"errors"
	"math"
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/record"
)

// noOpIntervalMs is the default of metadata.max.idle.interval.ms.
const noOpIntervalMs = 500

// writeMetadata continues the most recent metadata log with idle hours, each of which ends with a snapshot.
func (r *run) writeMetadata() error {
	var newest *raftlog.Log
	var owner *beside.Node
	var all []*raftlog.Log
	for _, n := range r.cluster.Nodes() {
		dir := raftlog.Dir(n.Data)
		segments, err := raftlog.OpenSegments(offline, dir, raftlog.SegmentOptions{SegmentBytes: 1 << 30, SegmentMs: math.MaxInt64})
		if err != nil {
			return err
		}
		l, err := raftlog.Load(offline, dir, segments)
		if err != nil {
			return err
		}
		all = append(all, l)
		if newest == nil || l.End().AtLeast(newest.End()) {
			newest, owner = l, n
		}
	}
	err := appendIdleHours(newest, int64(r.metadataHours()))
	for _, l := range all {
		err = errors.Join(err, l.Close())
	}
	return errors.Join(err, r.replicate(owner, filepath.Base(newest.Dir())))
}

func appendIdleHours(l *raftlog.Log, hours int64) error {
	img, header, err := stateOf(l)
	noOp, encodeErr := metadata.AppendRecord(nil, metadata.NewNoOpRecord(), 0)
	if err := errors.Join(err, encodeErr); err != nil {
		return err
	}
	atMs := nowMs - hours*time.Hour.Milliseconds()
	for range hours {
		hour := batches{epoch: l.LastEpoch(), next: l.EndOffset()}
		for range time.Hour.Milliseconds() / noOpIntervalMs {
			atMs += noOpIntervalMs
			hour.addValue(atMs, noOp)
		}
		header.LastContainedLogTime = atMs
		w, err := snapshot.Create(offline.FS(), l.Dir(), snapshot.ID{EndOffset: hour.next, Epoch: hour.epoch}, header,
			snapshot.WriterOptions{MaxBatchBytes: 8 << 20, Clock: func() int64 { return atMs }})
		if err == nil {
			err = errors.Join(hour.err, l.AppendAsFollower(hour.bytes), img.Write(w, image.WriteOptions{}), w.Freeze(), w.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stateOf returns what a snapshot of a new cluster's log holds. The voters are still the initial ones.
func stateOf(l *raftlog.Log) (*image.Image, snapshot.Header, error) {
	bootstrap, err := snapshot.Open(offline.FS(), l.Dir(), snapshot.BootstrapID)
	if err != nil {
		return nil, snapshot.Header{}, err
	}
	defer bootstrap.Close()
	delta := image.NewDelta(image.Empty)
	err = l.ReadBatches(0, math.MaxInt32, func(raw record.Batch) error {
		b, _, err := codec.Decode(raw)
		for _, v := range b.Records {
			err = errors.Join(err, delta.Replay(v.Record))
		}
		return err
	})
	return delta.Apply(image.Provenance{}), bootstrap.Header(), err
}
