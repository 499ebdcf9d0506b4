package sim_test

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// electionWait is how long the controller of a leaderlessRun waits for a missing replica.
const electionWait = 4 * time.Second

// leaderlessRun is a cluster with one partition, t-0, that has a replica on each broker. Broker 1 leads first.
// Its methods change the brokers' disks while they are down. Each record has a key of its own.
type leaderlessRun struct {
	*streamRun
	keys     int      // the number of records that were sent
	warnings []string // of all nodes
}

func newLeaderlessRun(t *testing.T, seed uint64, brokers int, settings ...string) *leaderlessRun {
	t.Helper()
	r := new(leaderlessRun)
	l := Layout{Controllers: 1, Brokers: brokers, Settings: append([]string{
		"min.insync.replicas=1", "auto.leader.rebalance.enable=false", "log.segment.delete.delay.ms=100",
		"log.retention.check.interval.ms=5000", "log.initial.task.delay.ms=0", fmt.Sprint("ottla.unclean.recovery.timeout.ms=", electionWait.Milliseconds()),
	}, settings...)}
	c, err := NewClusterOf(seed, envsim.Options{OnLog: r.onLog, TraceLength: Number(t, "OTTLA_SIM_TRACE", 0)}, l)
	r.streamRun = &streamRun{c, t}
	r.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			r.Report(t.Output(), Number(t, "OTTLA_SIM_TRACE", 0))
		}
	})
	r.must(c.StartAll())
	r.create("t", []int32{1, 2, 3}[:brokers], "internal.segment.bytes", "1800", "retention.ms", "-1") // ten records in a segment
	return r
}

func (r *leaderlessRun) onLog(line slog.Record) {
	if line.Level >= slog.LevelWarn {
		r.warnings = append(r.warnings, fmt.Sprint(line.Message, AttrsOf(line)))
	}
}

func (r *leaderlessRun) warned(text string) bool {
	return slices.ContainsFunc(r.warnings, func(line string) bool { return strings.Contains(line, text) })
}

func (r *leaderlessRun) state() *image.Partition {
	return r.Members[0].Node.Image().Topics.Partition("t", 0)
}

// log returns the log of a running broker, or nil.
func (r *leaderlessRun) log(id int32) replica.Log {
	if m := r.Broker(id); !m.Running || !m.Machine.Alive() || r.replica(id, "t") == nil {
		return nil
	}
	return r.replica(id, "t").Log()
}

func (r *leaderlessRun) awaitLeader() int32 {
	r.t.Helper()
	r.await("an election", time.Minute, func() bool {
		id := r.state().Leader
		return id != image.NoLeader && r.log(id) != nil && r.replica(id, "t").IsLeader()
	})
	return r.state().Leader
}

// awaitISR waits until the running brokers, and no others, are in sync.
func (r *leaderlessRun) awaitISR() {
	r.t.Helper()
	r.await("the ISR of the running brokers", time.Minute, func() bool {
		return !slices.ContainsFunc(r.Brokers(), func(m *Member) bool { return m.Running != slices.Contains(r.state().ISR, m.ID) })
	})
	r.awaitLeader()
}

// produce writes records, and returns the keys of those that were acknowledged. It stops at the first error.
func (r *leaderlessRun) produce(records int, acks int16) (acknowledged []string) {
	leader := r.Broker(r.awaitLeader())
	for range records {
		key := fmt.Sprintf("k%04d", r.keys)
		r.keys++
		b := record.NewBuilder(0, record.None)
		b.Append(r.Client.Now().UnixMilli(), []byte(key), make([]byte, 100))
		batch, err := b.Build()
		r.must(err)
		resp, err := r.Request(leader, &protocol.ProduceRequest{Acks: acks, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
			{Name: "t", PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
		}}, 9)
		if err != nil || resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode != kerr.None {
			break
		}
		acknowledged = append(acknowledged, key)
	}
	return acknowledged
}

func (r *leaderlessRun) deleteBelow(offset int64) error {
	resp, err := r.Request(r.Broker(r.awaitLeader()), &protocol.DeleteRecordsRequest{TimeoutMs: 3000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
		Name: "t", Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: offset}},
	}}}, 2)
	if err != nil {
		return err
	}
	return kerr.FromCode(resp.(*protocol.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
}

// served returns what a consumer gets from a broker.
func (r *leaderlessRun) served(id int32) contents {
	r.t.Helper()
	found := contents{}
	for offset := r.log(id).StartOffset(); ; {
		req := FetchRequest("t", 0, offset)
		req.MaxWaitMs = 0
		resp, err := r.Request(r.Broker(id), req, 12)
		r.must(err)
		part := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
		r.must(kerr.FromCode(part.ErrorCode))
		if len(part.Records) == 0 {
			return found
		}
		offset, _ = found.addBatches(part.Records)
	}
}

func (r *leaderlessRun) start(ids ...int32) {
	r.t.Helper()
	for _, id := range ids {
		r.Restart(r.Broker(id))
	}
	r.await("a start", time.Minute, func() bool {
		return !slices.ContainsFunc(ids, func(id int32) bool { return !r.Broker(id).Running && r.Broker(id).Machine.Alive() })
	})
	r.RunFor(100 * time.Millisecond)
}

// reboot stops brokers without a shutdown. Their disks keep everything.
func (r *leaderlessRun) reboot(ids ...int32) {
	for _, id := range ids {
		r.Kill(r.Broker(id))
		r.Broker(id).Machine.Reboot()
	}
}

// segments lists a broker's segment files in the directories whose names start with prefix.
func (r *leaderlessRun) segments(id int32, prefix string) []string {
	return slices.DeleteFunc(r.Broker(id).Machine.Disk().Files(), func(name string) bool {
		dir := path.Base(path.Dir(name))
		return !strings.HasPrefix(dir, prefix) || strings.HasSuffix(dir, "-delete") || !strings.HasSuffix(name, ".log")
	})
}

// The starts of the names of the partition's directory, and of those with records that were set aside.
const inLog, setAside = "t-0", "truncated.t-0."

// stored returns the records in those files.
func (r *leaderlessRun) stored(id int32, prefix string) contents {
	found := contents{}
	for _, name := range r.segments(id, prefix) {
		data, err := r.Broker(id).Machine.Disk().ReadFile(name)
		r.must(err)
		found.addBatches(data)
	}
	return found
}

// loseFrom removes the records from an offset on, as a power cut does.
func (r *leaderlessRun) loseFrom(offset int64, ids ...int32) {
	for _, id := range ids {
		disk := r.Broker(id).Machine.Disk()
		for i, name := range r.segments(id, inLog) {
			if base, _ := layout.ParseOffsetName(path.Base(name), layout.LogSuffix); i > 0 && base > offset {
				r.removeSegment(id, name)
				continue
			}
			data, err := disk.ReadFile(name)
			r.must(err)
			rest := data
			for b, next, err := record.Next(rest); err == nil && b.BaseOffset() < offset; b, next, err = record.Next(rest) {
				rest = next
			}
			r.must(disk.WriteFile(name, data[:len(data)-len(rest)], 0o644))
		}
	}
}

func (r *leaderlessRun) removeSegment(id int32, name string) {
	disk := r.Broker(id).Machine.Disk()
	for _, file := range disk.Files() {
		if strings.HasPrefix(file, strings.TrimSuffix(name, "log")) {
			r.must(disk.RemoveFile(file))
		}
	}
}

// byHand changes the files of a broker that is down, and then formats its empty log directories.
func (r *leaderlessRun) byHand(id int32, change func(fsys env.FS) error) {
	m, done := r.Broker(id), false
	m.Machine = m.Machine.Restart()
	m.Machine.Do("change files", func() {
		r.must(change(m.Machine.FS()))
		_, err := format.Format(m.Machine.FS(), m.Machine.Rand(), format.Options{
			Config: m.Config, ClusterID: ClusterID, Now: m.Machine.Now(), IgnoreFormatted: true, NoInitialControllers: true,
		})
		r.must(err)
		done = true
	})
	r.await("the change of files", time.Second, func() bool { return done })
	r.reboot(id)
}

func (r *leaderlessRun) replaceDirs(id int32, dirs ...string) {
	r.byHand(id, func(fsys env.FS) (err error) {
		for _, dir := range dirs {
			err = errors.Join(err, fsys.RemoveAll(dir), fsys.MkdirAll(dir, 0o755))
		}
		return err
	})
}

func (r *leaderlessRun) emptyDisks(id int32) { r.replaceDirs(id, FirstDir, SecondDir) }

func (r *leaderlessRun) removeLog(id int32) {
	r.byHand(id, func(fsys env.FS) error {
		return errors.Join(fsys.RemoveAll(path.Join(FirstDir, inLog)), fsys.RemoveAll(path.Join(SecondDir, inLog)))
	})
}

// moveLog moves a running broker's replica to its other directory.
func (r *leaderlessRun) moveLog(id int32) {
	r.t.Helper()
	target := FirstDir
	if strings.HasPrefix(r.log(id).Dir(), FirstDir) {
		target = SecondDir
	}
	_, err := r.Request(r.Broker(id), &protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
		Path: target, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: "t", Partitions: []int32{0}}},
	}}}, 2)
	r.must(err)
	r.await("the move", time.Minute, func() bool { return strings.HasPrefix(r.log(id).Dir(), target) })
	r.RunFor(time.Second)
}

func (r *leaderlessRun) has(id int32, kind condition.Kind) bool {
	active, _ := r.Broker(id).Node.Conditions().Count(kind)
	return active > 0
}

// wantOffsets checks that found has the records that were written at the offsets from first to before end, and no others.
func (r *leaderlessRun) wantOffsets(what string, found contents, first, end int64) {
	r.t.Helper()
	want := contents{}
	for offset := first; offset < end; offset++ {
		want[recordID{key: fmt.Sprintf("k%04d", offset)}] = offset
	}
	if !maps.Equal(found, want) {
		r.t.Fatalf("%s: got the offsets %v, want those of %d to %d", what, slices.Sorted(maps.Values(found)), first, end-1)
	}
}
