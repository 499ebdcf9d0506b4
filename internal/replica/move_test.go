package replica

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

// moving is broker 1 with the log directories /a and /b, whose ids begin with 1 and 2, and a controller that is told where replicas are.
type moving struct {
	world
	said   uuid.UUID // the directory of t-0
	told   []byte    // first bytes of the ids that the controller was told
	silent bool      // it does not answer
	rate   string    // "replica.alter.log.dirs.io.max.bytes.per.second"
	broken string    // nothing can be written below it
}

func newMoving(t testing.TB) *moving {
	s := sim.NewWorld(1, sim.Options{})
	w := &moving{world: world{sim: s, node: s.NewNode("n1"), testManager: &testManager{t: t}}, said: uuid.UUID{1}}
	w.begin()
	return w
}

// begin starts the broker: it loads the directories and then applies the metadata.
func (w *moving) begin() {
	w.t.Helper()
	entries, errs := config.ParseProperties("server.properties", []byte(testProperties+"log.retention.ms=-1\n"))
	cfg, err := config.New(entries)
	if err != nil || len(errs) > 0 {
		w.t.Fatal(err, errs)
	}
	o := logdir.ManagerOptionsFrom(cfg)
	o.Settings = func(string) config.Topic { return config.Topic{Layers: config.Layers{Node: cfg}} }
	o.Directories = []logdir.DirectoryOptions{{Path: "/a", ID: uuid.UUID{1}}, {Path: "/b", ID: uuid.UUID{2}}}
	o.OnOffline = func(_ uuid.UUID, logs, futures []storage.TopicPartition, _ error) { w.Offline(logs, futures) }
	var logs *logdir.Manager
	loaded := false
	w.do(func() {
		for _, d := range o.Directories {
			must(w.t, w.node.FS().MkdirAll(d.Path, 0o755))
		}
		must(w.t, w.node.FS().SyncDir("/"))
		logs, err = logdir.OpenManager(brokenEnv{w.node, &w.broken}, o)
		must(w.t, err)
		logs.Load(func(err error) {
			must(w.t, err)
			loaded = true
		})
	})
	w.sim.RunUntil(time.Minute, func() bool { return loaded })
	w.do(func() {
		logs.FinishMoves(func(TopicPartition) uuid.UUID { return w.said })
		c := FromNode(cfg)
		c.Assign = w.assign
		w.Manager, w.img = NewManager(w.node, c, logs), image.Empty
		version := metadata.NewFeatureLevelRecord()
		version.Name, version.FeatureLevel = metadata.FeatureMetadata, int16(metadata.V3_7_IV2)
		p := partitionRecord(1, 1)
		p.Directories[0] = w.said
		w.replay(version, brokerRecord(1), topicRecord("t", 1), p)
		w.limit(w.rate)
	})
}

// assign stands in for the controller, whose state outlives the broker.
func (w *moving) assign(_ uuid.UUID, _ int32, dir uuid.UUID, accepted func()) {
	w.told = append(w.told, dir[0])
	if w.silent {
		return
	}
	w.sim.After(10*time.Millisecond, "the controller notes a directory", func() {
		w.said = dir
		if accepted != nil && w.node.Alive() {
			w.node.Do("accepted", accepted)
		}
	})
}

func (w *moving) limit(rate string) {
	if rate != "" {
		r := metadata.NewConfigRecord()
		r.ResourceType, r.ResourceName, r.Name, r.Value = int8(image.ResourceBroker), "1", "replica.alter.log.dirs.io.max.bytes.per.second", &rate
		w.replay(r)
	}
}

// do runs a step on the broker; false if it died meanwhile.
func (w *moving) do(fn func()) bool {
	w.t.Helper()
	done := false
	w.node.Do("step", func() { fn(); done = true })
	w.sim.RunUntil(time.Minute, func() bool { return done || !w.node.Alive() })
	return done
}

// partition is t-0.
func (w *moving) partition() *Partition {
	w.t.Helper()
	p, err := w.Partition(TopicPartition{Topic: "t"})
	must(w.t, err)
	return p
}

func (w *moving) fill(batches int) {
	w.t.Helper()
	w.do(func() {
		for range batches {
			w.produce("t", AcksLeader, time.Second, 3)
		}
		must(w.t, w.partition().Log().Flush())
	})
}

// content is all that can be read of a log.
func content(t testing.TB, l Log) []byte {
	t.Helper()
	var all []byte
	for at := l.StartOffset(); at < l.EndOffset(); {
		s, err := l.Read(at, 1<<20, true, math.MaxInt64)
		must(t, err)
		b, err := s.Bytes()
		must(t, err)
		s.Release()
		all, at = append(all, b...), s.Next
	}
	return all
}

// folders are those of both directories, without random ids.
func (w *moving) folders() (out []string) {
	for _, dir := range []string{"/a", "/b"} {
		entries, err := w.node.FS().ReadDir(dir)
		must(w.t, err)
		for _, e := range entries {
			if e.IsDir() {
				name, rest, marked := strings.Cut(e.Name(), ".")
				if marked {
					name += rest[strings.IndexByte(rest, '-'):]
				}
				out = append(out, dir+"/"+name)
			}
		}
	}
	return out
}

func (w *moving) expectFolders(when string, want ...string) {
	w.t.Helper()
	w.do(func() {
		if got := w.folders(); !slices.Equal(got, want) {
			w.t.Errorf("%s: folders %v, expected %v", when, got, want)
		}
	})
}

// A replica moves while records are appended and deleted: nothing is lost, and the controller knows before it happens.
func TestAReplicaMovesBetweenDirectories(t *testing.T) {
	w := newMoving(t)
	w.fill(20)
	w.do(func() { must(t, w.partition().Log().AdvanceStart(10)) }) // in the middle of a batch
	w.silent = true
	w.do(func() { must(t, w.MoveTo(w.partition().Name(), "/b")) })
	w.fill(5)
	w.sim.RunFor(5 * time.Second)
	w.expectFolders("before the controller knows", "/a/t-0", "/b/t-0-future")
	if len(w.told) != 1 || w.told[0] != 2 {
		t.Fatalf("the controller was told %v", w.told)
	}
	w.do(func() {
		for _, d := range w.Directories() {
			if l := d.Logs[0]; l.Lag != 0 || l.Future != (d.Path == "/b") {
				t.Errorf("in %s: %+v", d.Path, l)
			}
		}
	})
	w.fill(1)
	w.silent = false
	var before []byte
	w.do(func() {
		before = content(t, w.partition().Log())
		must(t, w.MoveTo(w.partition().Name(), "/a")) // changed our mind
		must(t, w.MoveTo(w.partition().Name(), "/b")) // and again
	})
	w.sim.RunFor(5 * time.Second)
	w.expectFolders("at the end", "/a/t-0-delete", "/b/t-0", "/b/t-0-delete")
	w.sim.RunFor(2 * time.Minute)
	w.expectFolders("after a while", "/b/t-0")
	w.do(func() {
		p := w.partition()
		if l := p.Log(); l.StartOffset() != 10 || l.HighWatermark() != 78 || l.EndOffset() != 78 || !bytes.Equal(content(t, l), before) {
			t.Errorf("the log has offsets %d to %d, committed up to %d", l.StartOffset(), l.EndOffset(), l.HighWatermark())
		}
		if w.said != (uuid.UUID{2}) {
			t.Errorf("the controller thinks that it is in %s; it was told %v", w.said, w.told)
		}
	})
	w.fill(1)
	w.do(func() { w.partition().expectEnd(t, 81) })
}

func TestAMoveCheckpointsTheHighWatermarkBeforeItEnds(t *testing.T) {
	w := newMoving(t)
	tp := TopicPartition{Topic: "t"}
	for _, path := range []string{"/b", "/a", "/b"} { // all in one round of late checkpoints
		w.fill(5)
		w.do(func() { must(t, w.MoveTo(tp, path)) })
		w.sim.RunUntil(time.Second, func() bool { return w.logs.PathOf(tp, false) == path })
		offsets, err := checkpoint.ReadOffsets(w.node.FS(), path+"/"+layout.HighWatermarkCheckpoint)
		if want := w.partition().Log().EndOffset(); err != nil || offsets[tp] != want {
			t.Errorf("%s lists high watermark %d, not %d: %v", path, offsets[tp], want, err)
		}
	}
}

func (p *Partition) expectEnd(t testing.TB, end int64) {
	t.Helper()
	if got := p.Log().EndOffset(); got != end {
		t.Errorf("the log ends at %d, expected %d", got, end)
	}
}

// The log is truncated to another leader's, and grows again, while there is a copy that has more.
func TestFutureLogFollowsATruncation(t *testing.T) {
	w := newMoving(t)
	w.silent = true
	w.fill(4)
	w.do(func() { must(t, w.MoveTo(w.partition().Name(), "/b")) })
	w.sim.RunFor(time.Second)
	w.do(func() {
		l := w.partition().Log()
		must(t, l.TruncateTo(6))
		must(t, l.AppendAsFollower(slices.Concat(leaderBatch(6, 3, 2), leaderBatch(8, 3, 9))))
	})
	w.sim.RunFor(3 * time.Second)
	w.do(func() {
		if p := w.partition(); !bytes.Equal(content(t, p.Log()), content(t, p.log.future)) || p.log.future.EndOffset() != 17 {
			t.Errorf("the copy ends at %d", p.log.future.EndOffset())
		}
		l := w.partition().Log()
		must(t, l.TruncateFullyAndStartAt(100)) // far behind the leader's start
		must(t, l.AppendAsFollower(leaderBatch(100, 3, 1)))
	})
	w.sim.RunFor(3 * time.Second)
	w.do(func() {
		if f := w.partition().log.future; f.StartOffset() != 100 || f.EndOffset() != 101 {
			t.Errorf("the copy has offsets %d to %d", f.StartOffset(), f.EndOffset())
		}
	})
}

func TestMoveErrors(t *testing.T) {
	w := newMoving(t)
	w.do(func() {
		w.replay(brokerRecord(2), topicRecord("others", 2), partitionRecord(2, 2))
		for _, c := range []struct {
			topic, path string
			want        error
		}{
			{"t", "/c", kerr.LogDirNotFound}, {strings.Repeat("t", 214), "/b", kerr.InvalidTopicException}, {strings.Repeat("t", 213), "/b", kerr.UnknownTopicOrPartition},
			{"others", "/b", kerr.ReplicaNotAvailable}, {"t", "/a", nil},
		} {
			if err := w.MoveTo(TopicPartition{Topic: c.topic}, c.path); !errors.Is(err, c.want) {
				t.Errorf("move %.20s to %s: %v, expected %v", c.topic, c.path, err, c.want)
			}
		}
		// Where a replica that is not here yet was to go, it is made.
		reassigned := metadata.NewPartitionChangeRecord()
		reassigned.TopicId, reassigned.PartitionId, reassigned.Replicas = uuid.UUID{2, 1}, 0, []int32{2, 1}
		reassigned.Directories = []uuid.UUID{{7}, uuid.DirUnassigned}
		w.replay(reassigned)
		if path := w.logs.PathOf(TopicPartition{Topic: "others"}, false); path != "/b" {
			t.Errorf("it was made in %q", path)
		}
	})
	w.expectFolders("nothing moves", "/a/t-0", "/b/others-0")
}

// The throttle holds for the time of the whole move, and follows its setting.
func TestMovesAreThrottled(t *testing.T) {
	w := newMoving(t)
	w.fill(1000) // of 93 bytes or so
	var size int64
	w.do(func() {
		size = w.partition().Log().Size()
		w.limit("1000")
		must(t, w.MoveTo(w.partition().Name(), "/b"))
	})
	w.sim.RunFor(20 * time.Second)
	w.do(func() {
		if copied := w.partition().log.future.Size(); copied < 15_000 || copied > 22_000 {
			t.Errorf("%d bytes of %d were copied in 20 s", copied, size)
		}
		w.limit("10000000")
	})
	w.sim.RunFor(3 * time.Second)
	w.do(func() {
		if path := w.logs.PathOf(w.partition().Name(), false); path != "/b" {
			t.Errorf("it is still in %s", path)
		}
	})
}

// A batch above the rate is copied at once and delays the move by only a few seconds, so a raised
// rate takes effect soon.
func TestABatchLargerThanTheRateOfMoves(t *testing.T) {
	w := newMoving(t)
	w.do(func() {
		for range 3 {
			w.produce("t", AcksLeader, time.Second, 3000)
		}
		w.limit("1")
		must(t, w.MoveTo(w.partition().Name(), "/b"))
	})
	w.sim.RunFor(time.Minute)
	w.do(func() { w.limit("10000000") })
	w.sim.RunFor(15 * time.Second)
	w.do(func() {
		if path := w.logs.PathOf(w.partition().Name(), false); path != "/b" {
			t.Errorf("it is still in %s", path)
		}
	})
}

// The metadata may not know yet where a replica is when the controller is told where it is going to be. Nobody contradicts that meanwhile: what is
// said last counts, and the move would wait for ever.
func TestMoveReportsOneDirectoryAtATime(t *testing.T) {
	w := newMoving(t)
	w.do(func() {
		unknown := partitionRecord(1, 1)
		unknown.Directories[0] = uuid.DirUnassigned
		w.replay(unknown)
	})
	w.silent = true
	w.told = nil
	w.do(func() { must(t, w.MoveTo(w.partition().Name(), "/b")) })
	w.sim.RunFor(time.Second)
	w.do(func() { w.replay(change(1, 1, 1)) })
	w.sim.RunFor(time.Second)
	if !bytes.Equal(w.told, []byte{2}) {
		t.Errorf("the controller was told of the directories %v", w.told)
	}
}

// Deleting a topic also deletes its future log.
func TestADeletionDuringAMove(t *testing.T) {
	w := newMoving(t)
	w.silent = true
	w.fill(1)
	w.do(func() { must(t, w.MoveTo(w.partition().Name(), "/b")) })
	w.sim.RunFor(time.Second)
	w.do(func() { w.replay(removal(1)) })
	w.sim.RunFor(2 * time.Minute)
	w.expectFolders("afterwards")
}

// Power fails at each operation on the disk from the beginning of a move to its end. Nothing that was durable is lost, the replica is in one
// directory, and the move is finished or goes on.
func TestACrashAtEachOperationOfAMove(t *testing.T) {
	done := 0
	for operation := 1; ; operation++ {
		w := newMoving(t)
		w.fill(3)
		var before []byte
		w.do(func() { before = content(t, w.partition().Log()) })
		w.node.CrashAfter(operation)
		w.do(func() { _ = w.MoveTo(TopicPartition{Topic: "t"}, "/b") })
		w.sim.RunUntil(3*time.Second, func() bool { return !w.node.Alive() })
		if w.node.Alive() {
			if done < 20 {
				t.Errorf("only %d operations", done)
			}
			return
		}
		done++
		w.node = w.node.Restart()
		w.begin()
		look := func(when string) {
			w.do(func() {
				if l := w.partition().Log(); l == nil {
					t.Errorf("crash at operation %d: no log %s", operation, when)
				} else if got := content(t, l); !bytes.Equal(got, before) {
					t.Errorf("crash at operation %d: %d bytes of %d %s", operation, len(got), len(before), when)
				}
			})
		}
		look("at the next start")
		w.sim.RunFor(3 * time.Minute)
		look("after a while")
		var at string
		w.do(func() {
			at = fmt.Sprintf("%v %d %s", w.folders(), w.said[0], w.logs.PathOf(TopicPartition{Topic: "t"}, false))
		})
		if at != "[/a/t-0] 1 /a" && at != "[/b/t-0] 2 /b" {
			t.Errorf("crash at operation %d: %s", operation, at)
		}
		if t.Failed() {
			w.sim.Report(t.Output(), 40)
			return
		}
	}
}

// brokenEnv has a disk on which nothing can be written below a path any more, once there is one.
type brokenEnv struct {
	env.Env
	path *string
}

func (e brokenEnv) FS() env.FS { return brokenFS{e.Env.FS(), e.path} }

type brokenFS struct {
	env.FS
	path *string
}

func (f brokenFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	file, err := f.FS.Open(name, flag, perm)
	return brokenFile{file, f.path}, err
}

type brokenFile struct {
	env.File
	path *string
}

func (f brokenFile) WriteAt(b []byte, at int64) (int, error) {
	if *f.path != "" && strings.HasPrefix(f.Name(), *f.path) {
		return 0, errors.New("input/output error")
	}
	return f.File.WriteAt(b, at)
}

// While a replica moves one of the two directories fails. Without the new one it stays where it is; without the old one it is offline. Either
// way the controller, which knows of the new directory already, is told that it is in the old one.
func TestADirectoryFailsDuringAMove(t *testing.T) {
	for _, broken := range []string{"/b/", "/a/"} {
		w := newMoving(t)
		w.fill(3)
		w.do(func() {
			must(t, w.MoveTo(w.partition().Name(), "/b"))
			w.silent = true
		})
		w.sim.RunFor(time.Second)
		w.broken = broken
		w.do(func() { w.produce("t", AcksLeader, 0, 1) })
		w.silent = false
		w.sim.RunFor(5 * time.Second)
		w.do(func() {
			p := w.partition()
			if online := p.Log() != nil; online != (broken == "/b/") || p.log.future != nil {
				t.Errorf("%s failed: the replica is online: %t, and still moves: %t", broken, online, p.log.future != nil)
			}
			if w.said != (uuid.UUID{1}) {
				t.Errorf("%s failed: the controller was told %v", broken, w.told)
			}
		})
	}
}
