package sim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// awaitWrite fails unless an acks=1 write succeeds within the limit.
func (r *electionRun) awaitWrite(limit time.Duration) {
	r.t.Helper()
	hasLeader := func() bool {
		m := r.ActiveController()
		if m == nil || m.Node.Image().Topics.Partition(WorkloadTopic, 0) == nil {
			return false
		}
		p := m.Node.Image().Topics.Partition(WorkloadTopic, 0)
		return p.HasLeader() && r.Broker(p.Leader).Running
	}
	if !r.RunUntil(limit, hasLeader) {
		r.must(fmt.Errorf("no leader runs after %s: %v", limit, r.state()))
	}
	r.RunFor(100 * time.Millisecond)
	r.appendToLeader(1)
}

// newLoneLeaderRun returns a partition whose only other replica has been shut down.
func newLoneLeaderRun(t *testing.T) (r *electionRun, leader, away *Member) {
	t.Helper()
	r = newElectionRun(t, Layout{Controllers: 1, Brokers: 2, Settings: []string{"min.insync.replicas=1"}})
	leader, away = r.replicas[0], r.replicas[1]
	r.must(r.produce(10))
	r.must(r.Shutdown(away))
	return r, leader, away
}

func TestAKilledLeaderLeadsAgainAtOnce(t *testing.T) {
	r, leader, away := newLoneLeaderRun(t)
	for range 2 {
		r.must(r.produce(10))
		r.Kill(leader)
		r.Restart(leader)
		r.RunUntil(time.Second, func() bool { return leader.Node != nil && leader.Node.Replicas() != nil })
		r.RunFor(time.Millisecond)
		r.Kill(leader) // again, while it starts
		r.Restart(leader)
		r.awaitWrite(time.Second)
	}
	r.start(away)
	r.awaitInSync()
	r.RunFor(time.Second)
	r.expectAcked()
}

// A broker that may have lost records waits for the other replica, however it came to lose them.
func TestAKilledLeaderWithoutProofWaits(t *testing.T) {
	eachFile := func(r *electionRun, m *Member, suffix string, change func(name string, data []byte) error) {
		for _, name := range m.Machine.Disk().Files() {
			if strings.Contains(name, "/"+WorkloadTopic+"-0/") && strings.HasSuffix(name, suffix) {
				data, err := m.Machine.Disk().ReadFile(name)
				r.must(err)
				r.must(change(name, data))
			}
		}
	}
	for name, lose := range map[string]func(r *electionRun, m, backup *Member){
		"the machine reboots": func(_ *electionRun, m, _ *Member) { m.Machine.Reboot() },
		"the last batch is cut off": func(r *electionRun, m, _ *Member) {
			eachFile(r, m, ".log", func(name string, data []byte) error {
				return m.Machine.Disk().WriteFile(name, data[:batchStart(data, 1)], 0o644)
			})
		},
		"the log is removed": func(r *electionRun, m, _ *Member) {
			m.Machine = m.Machine.Restart()
			m.Machine.Do("remove the log", func() {
				for _, dir := range m.Config.LogDirs {
					r.must(m.Machine.FS().RemoveAll(dir + "/" + WorkloadTopic + "-0"))
				}
			})
			r.RunFor(time.Millisecond)
		},
		"the disk goes back in time": func(_ *electionRun, m, backup *Member) { backup.Machine.Disk().Copy(m.Machine) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newElectionRun(t, Layout{Controllers: 1, Brokers: 2, Settings: []string{"min.insync.replicas=1"}})
			leader, away := r.replicas[0], r.replicas[1]
			backup, err := r.Clone(leader)
			r.must(err)
			r.must(r.produce(10))
			r.must(r.Shutdown(away))
			r.Kill(leader)
			lose(r, leader, backup)
			r.start(leader)
			r.Kill(leader) // the next process must not forget the loss
			r.start(leader)
			if r.RunFor(time.Second); r.state().Leader != image.NoLeader {
				t.Fatalf("the partition has a leader: %v", r.state())
			}
			r.start(away)
			r.awaitInSync()
			r.RunFor(time.Second)
			r.expectAcked()
		})
	}
}

func TestTwoOfThreeKilledBrokersReturn(t *testing.T) {
	for _, combined := range []bool{true, false} {
		for minISR := 1; minISR <= 2; minISR++ {
			for missing := range 3 {
				t.Run(fmt.Sprintf("combined %t, min ISR %d, without replica %d", combined, minISR, missing), func(t *testing.T) {
					l := Layout{Controllers: 1, Brokers: 3, Settings: []string{fmt.Sprint("min.insync.replicas=", minISR)}}
					if combined {
						l.Controllers, l.Combined = 3, true
					}
					r := newElectionRun(t, l)
					for _, m := range r.replicas {
						r.Kill(m)
					}
					for i, m := range r.replicas {
						if i != missing {
							r.Restart(m)
						}
					}
					r.awaitWrite(3 * session)
					r.start(r.replicas[missing])
					r.awaitInSync()
					r.RunFor(time.Second)
					r.expectAcked()
				})
			}
		}
	}
}
