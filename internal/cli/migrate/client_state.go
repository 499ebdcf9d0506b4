package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// nearLimit is the part of a limit from which the alert OttlaClientStateNearLimit fires.
const nearLimit = 0.8

// checkClientState compares the state in the node's log directories with the limits that Ottla would have.
// partitions are those of the cluster, by topic.
func (c *checker) checkClientState(partitions map[string][]kmsg.MetadataResponseTopicPartition) {
	if c.storedClusterID == "" || !c.cfg.HasRole(config.RoleBroker) {
		return
	}
	cfg := c.cfg
	if c.stored != nil {
		cfg = c.stored.Settings.Effective()
	}
	usage := budget.Usage{Memory: c.memory, Replicas: budget.ReplicasOf(cfg.Long)}
	for k := range budget.KindCount {
		usage.Configured[k] = cfg.Long(k.Setting())
	}
	fsys := real.New(real.Options{}).FS()
	oldestProducer := time.Now().Add(-duration.Millis(cfg.Int("producer.id.expiration.ms")))
	var followed []budget.Partition
	for tp, dir := range logsIn(fsys, c.cfg.LogDirs) {
		usage.Used[budget.Producers] += producerBytes(fsys, dir, oldestProducer)
		kind := budget.Kind(slices.Index(budget.CoordinatorTopics[:], tp.Topic))
		i := slices.IndexFunc(partitions[tp.Topic], func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == tp.Partition })
		if kind < 0 || i < 0 {
			continue
		}
		bytes, err := coordinatorBytes(fsys, dir, kind)
		if err != nil {
			c.add(warn, "the memory for the %s in %s is estimated too low: %v", kind, dir, err)
		}
		// The preferred leaders count, because the current ones change with every restart.
		replicas := partitions[tp.Topic][i].Replicas
		if replicas[0] == c.cfg.NodeID {
			usage.Used[kind] += bytes
		} else {
			followed = append(followed, budget.Partition{Kind: kind, Leader: replicas[0], Replicas: replicas, InSync: replicas, Bytes: bytes})
		}
	}
	for k := range budget.KindCount {
		c.judgeClientState(k, usage, usage.AfterWorstFailover(followed, c.cfg.NodeID, k))
	}
}

// judgeClientState blocks also if only a failover reaches the limit, because a migration stops each broker in turn.
func (r *report) judgeClientState(k budget.Kind, now, afterFailover budget.Usage) {
	when := ""
	if afterFailover != now {
		when = " while another broker is down"
	}
	finding := fmt.Sprintf("the stored %s would take %d bytes%s, and with %d MiB of memory Ottla refuses new ones from %d",
		k, afterFailover.Used[k], when, now.Memory>>20, afterFailover.Limit(k))
	remedy := fmt.Sprintf("give it more memory and pass that as --memory-mib, or set %s", k.Setting())
	if fullness := afterFailover.Fullness(k); fullness >= 1 {
		r.add(block, "%s; %s", finding, remedy)
	} else if fullness > nearLimit {
		r.add(warn, "%s; %s", finding, remedy)
	}
}

// logsIn returns the directory of each partition. checkDirectories reports what cannot be listed.
func logsIn(fsys env.FS, logDirs []string) map[layout.TopicPartition]string {
	logs := map[layout.TopicPartition]string{}
	for _, logDir := range logDirs {
		entries, _ := fsys.ReadDir(logDir)
		for _, e := range entries {
			if tp, ok := layout.ParsePartitionDir(e.Name()); ok {
				logs[tp] = filepath.Join(logDir, e.Name())
			}
		}
	}
	return logs
}

// filesIn returns a log's files of one kind, in the order of their offsets.
func filesIn(fsys env.FS, dir, suffix string) (paths []string, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if _, ok := layout.ParseOffsetName(e.Name(), suffix); ok {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

// producerBytes estimates a log's producers from its latest snapshot, unless that is older than oldest.
// It misses those that have begun to write since.
func producerBytes(fsys env.FS, dir string, oldest time.Time) int64 {
	snapshots, _ := filesIn(fsys, dir, layout.SnapshotSuffix) // the running broker may delete the log
	if len(snapshots) == 0 {
		return 0
	}
	info, err := fsys.Stat(snapshots[len(snapshots)-1])
	if err != nil || info.ModTime().Before(oldest) {
		return 0
	}
	return producer.SnapshotBytes(info.Size())
}

type estimate interface {
	Replay(key, value []byte) error
	Bytes() int64
}

// coordinatorBytes replays a coordinator's log. After an error, it returns what it could read.
func coordinatorBytes(fsys env.FS, dir string, k budget.Kind) (bytes int64, err error) {
	const attempts = 3 // the running broker's cleaner replaces segments
	for range attempts {
		var e estimate = group.NewEstimate()
		if k == budget.Transactions {
			e = txn.NewEstimate()
		}
		var segments []string
		segments, err = filesIn(fsys, dir, layout.LogSuffix)
		for i, path := range segments {
			err = cmp.Or(err, replaySegment(fsys, path, e, i == len(segments)-1))
		}
		bytes = e.Bytes()
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return bytes, err
}

func replaySegment(fsys env.FS, path string, e estimate, isActive bool) error {
	f, err := fsys.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	dec := record.GetDecompressor()
	defer dec.Release()
	var replayErr error
	err = segment.ScanBatches(f, size, func(b record.Batch, _ int64) bool {
		if b.IsControl() {
			return true
		}
		var r record.Record
		it := b.Iter(dec)
		for replayErr == nil && it.Next(&r) {
			replayErr = e.Replay(r.Key, r.Value)
		}
		replayErr = cmp.Or(replayErr, it.Err())
		return replayErr == nil
	})
	if _, isCut := errors.AsType[*layout.DamageError](err); isCut && isActive {
		return nil // an append is under way, or the file is preallocated
	}
	return cmp.Or(err, replayErr)
}
