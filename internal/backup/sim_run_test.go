package backup_test

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/backup"
	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/restore"
	"github.com/ottla-io/ottla/internal/backup/upkeep"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

var fastCleaner = []string{"log.cleaner.backoff.ms=2000", "log.cleaner.min.cleanable.ratio=0", "log.cleaner.dedupe.buffer.size=2097152"}

// backupRun backs up src, and restores into dst.
type backupRun struct {
	*MirrorRun
	options   backup.Options
	writer    *process
	status    backup.Status
	processes int
	// wrapStore, if set, changes the store of each new process.
	wrapStore func(env.ObjectStore) env.ObjectStore
}

// process is a command on a machine of its own.
type process struct {
	machine *envsim.Node
	task    *task.Task
	isDone  bool
	err     error
}

func (p *process) kill() {
	p.machine.Kill()
	p.task.Abandon()
}

func newBackupRun(t *testing.T, seed uint64, src, dst Layout) *backupRun {
	r := &backupRun{MirrorRun: NewMirrorRun(t, seed, src, dst)}
	all := regexp.MustCompile(".*")
	r.options = backup.Options{
		Bootstrap: brokerAddresses(r.Src), ClientID: "backup", Topics: all, Groups: all, Interval: 2 * time.Second, FullCopyInterval: time.Hour,
		OnStatus: func(s backup.Status) { r.status = s },
	}
	return r
}

func brokerAddresses(c *Cluster) (all []string) {
	for _, m := range c.Brokers() {
		all = append(all, m.Addr)
	}
	return all
}

func (r *backupRun) nowMs() int64 { return r.Src.Client.Now().UnixMilli() }

func (r *backupRun) launch(name string, fn func(*archive.Archive) error) *process {
	r.processes++
	p := &process{machine: r.NewNode(fmt.Sprint(name, r.processes))}
	store, _ := p.machine.OpenObjectStore(env.ObjectStoreOptions{})
	if r.wrapStore != nil {
		store = r.wrapStore(store)
	}
	p.task = task.Start(p.machine, name, func(t *task.Task) error { return fn(&archive.Archive{Task: t, Store: store}) },
		func(err error) { p.isDone, p.err = true, err })
	r.T.Cleanup(p.kill)
	return p
}

func (r *backupRun) finish(p *process) error {
	r.T.Helper()
	r.Expect(r.RunUntil(10*time.Minute, func() bool { return p.isDone }), "%s does not end", p.machine.Name())
	return p.err
}

func (r *backupRun) launchBackup(once bool) *process {
	o := r.options
	return r.launch("backup", func(a *archive.Archive) error {
		o.Store, o.Once = a.Store, once
		return backup.Run(a.Task, o)
	})
}

// backUp writes a checkpoint that lacks nothing, and returns its time.
func (r *backupRun) backUp() int64 {
	r.T.Helper()
	r.RunFor(100 * time.Millisecond)
	r.Must(r.finish(r.launchBackup(true /* once */)))
	r.RunFor(100 * time.Millisecond)
	return r.status.Last.TimeMs
}

// restoring returns the options that restore topics under names with a suffix.
func (r *backupRun) restoring(atMs int64, suffix string, topics ...string) restore.Options {
	o := restore.Options{
		Bootstrap: brokerAddresses(r.Dst), AtMs: atMs, AtText: fmt.Sprint(atMs), Topics: regexp.MustCompile("^(" + strings.Join(topics, "|") + ")$"),
		Groups: regexp.MustCompile(".*"), Rename: map[string]string{}, Patience: time.Minute,
		OnPlan: func(*restore.Plan) {}, OnProgress: func(int64, int64, []string) {}, OnNote: func(string) {},
	}
	for _, topic := range topics {
		o.Rename[topic] = topic + suffix
	}
	return o
}

func (r *backupRun) launchRestore(o restore.Options, plan **restore.Plan) *process {
	host := fmt.Sprint("restore", r.processes+1)
	return r.launch("restore", func(a *archive.Archive) (err error) {
		o.Store, o.Listen, o.Advertise = a.Store, host+":9092", config.HostPort{Host: host, Port: 9092}
		o.Scratch.MaxBytes = 500 // a longer restore also has to read checkpoints again
		if o.Scratch.File, err = a.Task.Env.FS().Open("/scratch", os.O_CREATE|os.O_RDWR, 0o600); err != nil {
			return err
		}
		*plan, err = restore.Run(a.Task, o)
		return err
	})
}

func (r *backupRun) restore(o restore.Options) (plan *restore.Plan, err error) {
	r.T.Helper()
	err = r.finish(r.launchRestore(o, &plan))
	return plan, err
}

func (r *backupRun) launchExpiry(cutoffMs int64) *process {
	return r.launch("expire", func(a *archive.Archive) error {
		_, err := upkeep.Expire(a, cutoffMs, false /* dryRun */, nil /* confirm */)
		return err
	})
}

func (r *backupRun) verify() (problems string) {
	r.T.Helper()
	r.Must(r.finish(r.launch("verify", func(a *archive.Archive) error {
		report, err := upkeep.Verify(a, func(int64, int64) {})
		problems = strings.Join(report.Problems, "\n")
		return err
	})))
	return problems
}

// checkpoints returns those that have not expired.
func (r *backupRun) checkpoints() (all []*archive.Checkpoint) {
	r.Must(r.finish(r.launch("list", func(a *archive.Archive) error {
		numbers, err := a.Range()
		for n := int64(1); err == nil && n <= numbers.Last; n++ {
			if n < numbers.First && !slices.Contains(numbers.Kept, n) {
				continue
			}
			var c *archive.Checkpoint
			c, err = a.Load(n)
			all = append(all, c)
		}
		return err
	})))
	return all
}

func (r *backupRun) objects(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.Bucket().Objects)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
}

// entry is a record that a read_committed consumer gets.
type entry struct {
	offset      int64
	key, value  string
	isTombstone bool
}

// entriesOf returns what a read_committed consumer gets from an offset on, and the offset at which it stops.
func entriesOf(log replica.Log, offset int64) (entries []entry, next int64, _ error) {
	end := min(log.LastStableOffset(), log.HighWatermark())
	offset = max(offset, log.StartOffset())
	for from := offset; offset < end; {
		region, err := log.Read(offset, math.MaxInt32, true, end)
		if err != nil {
			return entries, offset, err
		}
		b, err := region.Bytes()
		if region.Release(); err != nil || len(b) == 0 {
			return entries, offset, err
		}
		aborted := log.AbortedIn(offset, end)
		for batch, rest, err := record.Next(b); err == nil; batch, rest, err = record.Next(rest) {
			isVisible := !batch.IsControl()
			for _, t := range aborted {
				isVisible = isVisible && (t.ProducerID != batch.ProducerID() || batch.BaseOffset() < t.First || batch.BaseOffset() > t.Last)
			}
			var rec record.Record
			for it := batch.Iter(new(record.Decompressor)); isVisible && it.Next(&rec); {
				if rec.Offset >= from {
					entries = append(entries, entry{rec.Offset, string(rec.Key), string(rec.Value), rec.Value == nil})
				}
			}
			offset = batch.NextOffset()
		}
	}
	return entries, offset, nil
}

// lastValues returns the entries that compaction keeps for good.
func lastValues(entries []entry) []entry {
	last := map[string]int64{}
	for _, e := range entries {
		last[e.key] = e.offset
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e entry) bool { return e.isTombstone || last[e.key] != e.offset })
}

// consume reads a whole partition, which must have no open transaction.
func (r *backupRun) consume(c *Cluster, topic string, index int32) (entries []entry, start, end int64) {
	r.T.Helper()
	r.Await(func() error {
		_, p, err := LeaderReplica(c, topic, index)
		if err != nil || p.Log() == nil {
			return errors.Join(err, errors.New("no log"))
		}
		if entries, end, err = entriesOf(p.Log(), 0); err == nil && end != p.Log().EndOffset() {
			err = fmt.Errorf("a consumer of %s-%d stops at offset %d of %d", topic, index, end, p.Log().EndOffset())
		}
		start = p.Log().StartOffset()
		return err
	})
	return entries, start, end
}

// expectRestored restores topic t, and compares it with a text of the form "offset:key=value ...".
func (r *backupRun) expectRestored(o restore.Options, want string) {
	r.T.Helper()
	plan, err := r.restore(o)
	r.Must(err)
	entries, _, _ := r.consume(r.Dst, plan.Topics[0].Name, 0)
	if plan.Topics[0].IsCompacted() {
		entries = lastValues(entries)
	}
	var got []string
	for _, e := range entries {
		got = append(got, fmt.Sprintf("%d:%s=%s", e.offset, e.key, e.value))
	}
	r.Expect(strings.Join(got, " ") == want, "%s has %q, want %q", plan.Topics[0].Name, strings.Join(got, " "), want)
}
