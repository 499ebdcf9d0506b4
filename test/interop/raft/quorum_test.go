//go:build interop

package raft

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

func TestMain(m *testing.M) { servertest.Main(m) }

// voter is a controller and its process.
type voter struct {
	*servertest.Cluster
	kafka  bool // run by Apache Kafka
	server *servertest.Server
}

func (v *voter) launch(t *testing.T) {
	if v.kafka {
		v.server = v.LaunchKafka(t)
	} else {
		v.server = v.Launch(t)
	}
}

// quorum is the controllers 101 to 103, a broker of ours, and Kafka's tools.
type quorum struct {
	t      *testing.T
	jvm    *servertest.JVM
	voters []*voter
	broker *servertest.Cluster
	topics int
	begin  time.Time
	// log is every committed batch that any controller had when sameLogs looked.
	log map[int64]string
}

// startQuorum starts a quorum in which the controllers with some ids are Kafka's. It writes snapshots all the time, and keeps nothing that is
// older than them.
func startQuorum(t *testing.T, jvm *servertest.JVM, kafka ...int32) *quorum {
	t.Helper()
	cs, bs := servertest.Nodes(t, 3, 1, "metadata.log.max.record.bytes.between.snapshots=2000", "metadata.max.retention.bytes=2000")
	q := &quorum{t: t, jvm: jvm, broker: bs[0], begin: time.Now(), log: map[int64]string{}}
	for _, c := range cs {
		c.Heap = "256m"
		v := &voter{Cluster: c, kafka: slices.Contains(kafka, c.ID)}
		v.Format(t)
		v.launch(t)
		q.voters = append(q.voters, v)
	}
	q.broker.Format(t)
	server := q.broker.Launch(t)
	for _, v := range q.voters {
		v.server.WaitFor(t, servertest.Started)
	}
	server.WaitFor(t, servertest.Started)
	return q
}

// leader is the controller that leads, as Kafka's tool learns it from the broker.
func (q *quorum) leader() *voter {
	q.t.Helper()
	var leader *voter
	waitFor(q.t, "a leader", time.Minute, func() bool {
		answer := q.jvm.Run(q.t, quorumTool, "--bootstrap-server", q.broker.Bootstrap, "describe", "--status")
		leader = q.named(answer.Out)
		return leader != nil
	})
	return leader
}

const quorumTool = "org.apache.kafka.tools.MetadataQuorumCommand"

var leaderLine = regexp.MustCompile(`(?m)^LeaderId: +(\d+)$`)

func (q *quorum) named(status string) *voter {
	if m := leaderLine.FindStringSubmatch(status); m != nil {
		for _, v := range q.voters {
			if fmt.Sprint(v.ID) == m[1] {
				return v
			}
		}
	}
	return nil
}

// create makes a topic.
func (q *quorum) create() {
	q.t.Helper()
	q.topics++
	waitFor(q.t, "a topic is made", time.Minute, func() bool {
		out, err := servertest.Ottla(q.t, "topics", "--bootstrap-server", q.broker.Bootstrap, "--create", "--if-not-exists", "--topic", fmt.Sprintf("t%d", q.topics))
		if err != nil {
			q.t.Logf("create a topic: %s", out)
		}
		return err == nil
	})
}

// lead has a controller lead, by killing the leader. The third one lacks something that is committed, and so cannot.
func (q *quorum) lead(next *voter) {
	q.t.Helper()
	old := q.leader()
	if old == next {
		return
	}
	third := q.voters[slices.IndexFunc(q.voters, func(v *voter) bool { return v != old && v != next })]
	third.server.Signal(syscall.SIGSTOP)
	q.create() // this may be on its way to the third
	q.create() // this is not
	old.server.Kill()
	third.server.Signal(syscall.SIGCONT)
	if now := q.leader(); now != next {
		q.t.Fatalf("%d leads, only %d has everything", now.ID, next.ID)
	}
	q.create()
	old.launch(q.t)
	old.server.WaitFor(q.t, servertest.Started)
}

// run runs Kafka's tool, which must succeed. It refuses to talk to a controller that has begun and not read yet which version the metadata has.
func (q *quorum) run(args ...string) string {
	q.t.Helper()
	var answer servertest.Output
	waitFor(q.t, "the controller knows the version of the metadata", time.Minute, func() bool {
		answer = q.jvm.Run(q.t, quorumTool, args...)
		text := answer.Out + answer.Err // Kafka's refusal, or Ottla's
		return !strings.Contains(text, "There is no finalized MetadataVersion") && !strings.Contains(text, "has not loaded the cluster's metadata")
	})
	if answer.Code != 0 {
		q.t.Fatalf("%s: %s%s", strings.Join(args, " "), answer.Out, answer.Err)
	}
	return answer.Out
}

// replace gives a follower an empty disk: the replica that it was leaves the voters, it gets the leader's snapshot and the rest of the log, and
// becomes a voter again.
func (q *quorum) replace(v *voter) {
	t := q.t
	t.Helper()
	leader := q.leader()
	for hasFirstSnapshot(leader) { // until the log begins behind it
		q.create()
	}
	v.server.Kill()
	controllers := "--bootstrap-controller=" + leader.Bootstrap
	q.run(controllers, "remove-controller", "--controller-id", fmt.Sprint(v.ID), "--controller-directory-id", v.DirectoryID(t))
	id := v.FormatAnew(t)
	v.launch(t)
	v.server.WaitFor(t, servertest.Started)
	var first int64
	waitFor(t, "it fetches", time.Minute, func() bool {
		first = firstOffset(t, v)
		return first >= 0
	})
	if first == 0 {
		t.Errorf("the log of %d begins at 0: it got no snapshot", v.ID)
	}
	waitFor(t, "it becomes a voter", time.Minute, func() bool { // it may lag behind at first
		answer := q.jvm.Run(t, quorumTool, controllers, "--command-config", v.Properties, "add-controller")
		if answer.Code != 0 && !strings.Contains(answer.Err, "lagging behind") && !strings.Contains(answer.Err, "still behind") {
			t.Fatalf("add controller %d: %s", v.ID, answer.Err)
		}
		return answer.Code == 0
	})
	if status := q.run(controllers, "describe", "--status"); !regexp.MustCompile(`CurrentVoters:.*"` + id + `"`).MatchString(status) {
		t.Errorf("%d is no voter after it was added:\n%s", v.ID, status)
	}
}

// hasFirstSnapshot reports whether a controller still has the snapshot that its folder was formatted with.
func hasFirstSnapshot(v *voter) bool {
	_, err := os.Stat(snapshot.Path(raftlog.Dir(v.Data), raft.SnapshotID{}))
	return err == nil
}

// firstOffset is where the log of a controller begins; -1 if there is nothing in it.
func firstOffset(t *testing.T, v *voter) int64 {
	t.Helper()
	batches, err := beside.Batches(v.Data)
	if err != nil && !errors.Is(err, beside.ErrNoSegment) {
		t.Fatal(err)
	}
	first := int64(-1)
	for offset := range batches {
		if first < 0 || offset < first {
			first = offset
		}
	}
	return first
}

// Controllers of both kinds make one quorum: each kind leads, is killed, and, while the other leads, loses its disk, gets the leader's snapshot,
// and is removed from the voters and added again. All have the same log.
func TestQuorumOfBothKinds(t *testing.T) {
	jvm := servertest.StartJVM(t)
	for _, kafka := range [][]int32{{101}, {101, 102}} {
		t.Run(fmt.Sprintf("%d of Kafka", len(kafka)), func(t *testing.T) {
			q := startQuorum(t, jvm, kafka...)
			theirs, ours := q.voters[0], q.voters[2]
			q.under(ours, theirs)
			q.under(theirs, ours)
			q.lead(ours)
			q.sameLogs()
			q.leave(ours)
			ours.launch(t)
			ours.server.WaitFor(t, servertest.Started)
			q.leave(q.leader()) // one of Kafka, where there are two
		})
	}
}

// leave has the leader stop in order: it tells the others, who elect one of them.
func (q *quorum) leave(leader *voter) {
	q.t.Helper()
	begin := time.Now()
	leader.server.Stop(q.t)
	next := q.leader()
	if next == leader {
		q.t.Fatalf("%d leads, and is gone", leader.ID)
	}
	q.create()
	q.t.Logf("%d stopped in order, and %d led: %s until the next topic", leader.ID, next.ID, time.Since(begin).Round(time.Millisecond))
}

// under has one controller lead and another one replaced.
func (q *quorum) under(leader, follower *voter) {
	t := q.t
	t.Helper()
	q.lead(leader)
	for _, v := range q.voters { // whoever is asked
		if said := q.named(q.run("--bootstrap-controller", v.Bootstrap, "describe", "--status")); said != leader {
			t.Errorf("controller %d says that %v leads, not %d", v.ID, said, leader.ID)
		}
	}
	q.sameLogs()
	q.replace(follower)
	q.create()
	q.sameLogs()
	t.Logf("%s: %d led, %d was replaced", time.Since(q.begin).Round(time.Second), leader.ID, follower.ID)
}

// sameLogs waits until all controllers have what is committed, and compares it, batch by batch.
func (q *quorum) sameLogs() {
	t := q.t
	t.Helper()
	var committed int64
	status := q.run("--bootstrap-server", q.broker.Bootstrap, "describe", "--status")
	if _, err := fmt.Sscan(regexp.MustCompile(`HighWatermark: +(\d+)`).FindStringSubmatch(status)[1], &committed); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "all have what is committed", time.Minute, func() bool {
		return !slices.ContainsFunc(q.voters, func(v *voter) bool { return lastOffset(t, v) < committed-1 })
	})
	same := 0
	for _, v := range q.voters {
		batches, err := beside.Batches(v.Data)
		if err != nil {
			t.Fatal(err)
		}
		for offset, b := range batches {
			known, ok := q.log[offset]
			switch {
			case offset >= committed:
			case !ok:
				q.log[offset] = b
			case known != b:
				t.Errorf("controller %d has another batch at offset %d", v.ID, offset)
			default:
				same++
			}
		}
	}
	t.Logf("%d batches below offset %d are the same as somebody else's", same, committed)
	if same == 0 {
		t.Error("the logs have nothing in common")
	}
}

// waitFor waits until something holds; other processes are part of it.
func waitFor(t *testing.T, what string, limit time.Duration, holds func() bool) {
	t.Helper()
	poll.Until(t, limit, what, holds)
}

// lastOffset is that of the last record of a controller.
func lastOffset(t *testing.T, v *voter) (last int64) {
	t.Helper()
	batches, err := beside.Batches(v.Data)
	if err != nil && !errors.Is(err, beside.ErrNoSegment) {
		t.Fatal(err)
	}
	for offset, b := range batches {
		last = max(last, offset+int64(uint32(b[23])<<24|uint32(b[24])<<16|uint32(b[25])<<8|uint32(b[26])))
	}
	return last
}
