package sim_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// longestID returns a group id or transactional id of the greatest length that the protocol has.
func longestID(last string) string { return strings.Repeat("i", math.MaxInt16-len(last)) + last }

// TestLongNameSeeds plays the composed seeds with the longest names of a topic and a group.
func TestLongNameSeeds(t *testing.T) {
	draw := func(seed uint64, rand *envsim.Rand) composedPlan {
		p := drawStreamingPlan(seed, rand)
		p.hasLongNames = true
		return p
	}
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 3)
	for seed := first; seed < first+n; seed++ {
		r, err := newComposedRun(uint64(seed), Number(t, "OTTLA_SIM_TRACE", 0), draw)
		if err == nil {
			err = r.playRounds()
		}
		r.close()
		if err != nil {
			r.Report(t.Output(), Number(t, "OTTLA_SIM_TRACE", 0))
			t.Errorf("seed %d: %.500s\nfaults: %v", seed, strings.ReplaceAll(err.Error(), LongestTopic, "TOPIC"), r.history)
		}
	}
}

// TestLongTransactionalIDSeeds counts in transactions, with the longest transactional ids and group ids.
func TestLongTransactionalIDSeeds(t *testing.T) {
	RunSeeds(t, []string{txn.StateTopic, group.OffsetsTopic}, func(r *WorkloadRun) func(*Actor) error {
		ids := []string{longestID("a"), longestID("b")}
		l := &Ledger{CommitSent: map[string]bool{}}
		for i, id := range ids {
			r.Spawn(fmt.Sprint("counter", i), func(a *Actor) { (&Counter{Actor: a, Ledger: l, ID: id, V2: i == 0}).Run() })
		}
		r.Faults = func() {
			for range 3 {
				r.Storm.Step()
			}
			r.Storm.HealAll()
			earlier := len(l.Acknowledged)
			for _, id := range ids {
				isOwn := func(name string) bool { return strings.HasPrefix(name, id) }
				if !r.RunUntil(2*time.Minute, func() bool { return slices.ContainsFunc(l.Acknowledged[earlier:], isOwn) }) {
					r.Fail(errors.New("a producer has committed no transaction since the faults ended"))
				}
			}
		}
		return func(a *Actor) error {
			readers := make([]CommittedReader, WorkloadPartitions)
			for p := range readers {
				readers[p] = CommittedReader{Partition: int32(p), MaxBytes: 1 << 20, Open: map[int64]bool{}} // each record has an id of 32 kB
			}
			return l.Check(a, ids, readers)
		}
	})
}

func (r *tableRun) deleteTopic(name string) {
	r.t.Helper()
	resp, err := r.Request(r.Broker(1), &protocol.DeleteTopicsRequest{TopicNames: []string{name}, TimeoutMs: 3000}, 5)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.DeleteTopicsResponse).Responses[0].ErrorCode))
}

func (r *tableRun) expectOnlineDirectories(m *Member) {
	r.t.Helper()
	r.RunFor(time.Second)
	r.awaitInSync()
	for _, d := range m.Node.Logs().Directories() {
		r.must(d.Err)
	}
}

// The name of a deleted or a stray log is longer than its partition's, and must still fit.
func TestTopicWithALongNameIsDeletedWhileABrokerIsDown(t *testing.T) {
	for _, length := range []int{214, 215, len(LongestTopic)} {
		r, name := newTableRun(t, 1, nil), LongestTopic[:length]
		r.must(r.CreateTopic(name, 11, 3))
		r.RunFor(time.Second)
		m := r.Broker(3)
		strayLog := m.Node.Logs().Log(storage.TopicPartition{Topic: name}).Dir()
		r.whileDown(m, func() {
			r.deleteTopic(name)
			r.must(m.Machine.Disk().WriteFile(strayLog+"/partition.metadata", []byte("version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAA9w"), 0o644))
		})
		r.expectOnlineDirectories(m)
		r.expect(len(r.strays(m)) == 1, "the stray logs are %q", r.strays(m))
		r.whileDown(m, func() { r.must(r.CreateTopic(name, 1, 3)) })
		r.expectOnlineDirectories(m)
	}
}

// Some file systems, such as eCryptfs, take only shorter names. That fails single logs, and no directory.
func TestRefusedNameIsNoFailedDisk(t *testing.T) {
	const limit = 143
	r := newTableRun(t, 1, nil)
	m, fits := r.Broker(3), LongestTopic[:limit-len("-0")]
	m.Machine.Disk().SetMaxNameBytes(limit)
	r.must(errors.Join(r.CreateTopic(fits, 1, 3), r.CreateTopic(fits+"x", 1, 3)))
	r.RunFor(time.Second)
	hasLog := func(topic string) bool { return m.Node.Logs().Log(replica.TopicPartition{Topic: topic}) != nil }
	r.expect(hasLog(fits) && !hasLog(fits+"x"), "the logs exist: %t, %t", hasLog(fits), hasLog(fits+"x"))
	r.deleteTopic(fits + "x")
	r.deleteTopic(fits) // the name of a deleted log does not fit
	r.expectOnlineDirectories(m)
	r.whileDown(m, func() {}) // nor does that of a stray log
	r.expectOnlineDirectories(m)
	warnings := strings.Join(r.warnings, "\n")
	r.expect(strings.Contains(warnings, "File system refuses the name") && !strings.Contains(warnings, "replace the disk"), "the warnings are %s", warnings)
}
