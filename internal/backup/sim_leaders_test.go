package backup_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// replicatedBackup is a running backup of topic t, which has one record and a replica on each broker.
type replicatedBackup struct {
	*backupRun
	leader    *Member
	followers []*Member
}

func newReplicatedBackup(t *testing.T, brokers, minISR int) *replicatedBackup {
	r := &replicatedBackup{backupRun: newBackupRun(t, 1, Layout{Controllers: 1, Brokers: brokers}, OneNode())}
	r.Must(r.Src.CreateTopic("t", 1, int16(brokers), fmt.Sprint("min.insync.replicas=", minISR)))
	r.Produce(r.Src, "t", "a=1")
	r.leader, _, _ = LeaderReplica(r.Src, "t", 0)
	r.followers = slices.DeleteFunc(r.Src.Brokers(), func(m *Member) bool { return m == r.leader })
	r.writer = r.launchBackup(false /* once */)
	r.RunFor(3 * time.Second)
	return r
}

func (r *replicatedBackup) hideFromBackup(brokers ...*Member) {
	for _, m := range brokers {
		r.Refuse(r.writer.machine.Name(), m.Name)
		r.Reset(r.writer.machine.Name(), m.Name)
	}
}

// wholeCheckpoints writes a second record. It counts the whole checkpoints of the next 30 s, which must have it.
func (r *replicatedBackup) wholeCheckpoints() (count int) {
	r.Produce(r.Src, "t", "b=1")
	committedMs := r.nowMs()
	r.RunFor(30 * time.Second)
	for _, c := range r.checkpoints() {
		if t := c.State.Topics["t"]; c.FromMs > committedMs && t.Lacks == "" {
			r.Expect(c.State.Partition(t, 0).Current.End == 2, "checkpoint %d passes for whole, and lacks a committed record", c.Number)
			count++
		}
	}
	return count
}

// The leader is cut off from its cluster, and still responds to the backup with its old high watermark.
func TestBackupDistrustsADeposedLeader(t *testing.T) {
	for _, c := range []struct{ brokers, minISR, hidden int }{{2, 1, 0}, {2, 1, 1}, {3, 2, 1}, {3, 2, 2}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			r := newReplicatedBackup(t, c.brokers, c.minISR)
			r.hideFromBackup(r.followers[:c.hidden]...)
			others := []string{r.Src.Controllers()[0].Name}
			for _, m := range r.followers {
				others = append(others, m.Name)
			}
			r.Partition([]string{r.leader.Name}, others)
			r.RunFor(20 * time.Second)
			r.wholeCheckpoints()

			r.HealAll()
			for _, m := range r.followers {
				r.Admit(r.writer.machine.Name(), m.Name)
			}
			r.RunFor(30 * time.Second)
			r.expectRestored(r.restoring(0, "", "t"), "0:a=1 1:b=1")
		})
	}
}

// The leader is the only broker in its own metadata when it is cut off, and its fenced follower returns and takes over.
func TestBackupAsksAFencedBrokerForASuccessor(t *testing.T) {
	r := newReplicatedBackup(t, 2, 1)
	r.options.Bootstrap = []string{r.leader.Addr}
	r.writer.kill()
	r.writer = r.launchBackup(false /* once */)
	r.RunFor(3 * time.Second)
	r.AlterConfig(r.Src, 2, "t", "unclean.leader.election.enable", "true")
	successor := r.followers[0]
	r.Must(r.Src.Shutdown(successor))
	r.RunFor(10 * time.Second)
	r.Partition([]string{r.leader.Name}, []string{r.Src.Controllers()[0].Name, successor.Name})
	r.Src.Restart(successor)
	r.RunFor(30 * time.Second)
	r.Expect(r.wholeCheckpoints() == 0, "a checkpoint of the deposed leader is whole")
}

func TestBackupGoesOnWithoutADeadFollower(t *testing.T) {
	r := newReplicatedBackup(t, 2, 1)
	r.followers[0].Machine.Crash()
	r.RunFor(40 * time.Second)
	r.Expect(r.wholeCheckpoints() >= 10, "the backup does not go on")
}

// One replica alone cannot commit records.
func TestBackupGoesOnWithoutAnUnreachableFollower(t *testing.T) {
	r := newReplicatedBackup(t, 3, 2)
	r.hideFromBackup(r.followers[0])
	r.Expect(r.wholeCheckpoints() >= 5, "the backup does not go on")
}
