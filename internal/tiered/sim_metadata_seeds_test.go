package tiered_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestTieredMetadataLossSeeds takes the log away from the only replica of __remote_log_metadata, and
// later gives it its old disk back. Before and after that, the tiered partition's leader restarts,
// changes and takes more records. Its retention is unlimited, so no record may be deleted.
func TestTieredMetadataLossSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 4)
	settings := []string{"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1"}
	for seed := first; seed < first+n; seed++ {
		playSeed(t, seed, settings, (*tierRun).metadataLossStory)
	}
}

func (r *tierRun) metadataLossStory() {
	r.Create(3, "min.insync.replicas=1")
	r.Await("the metadata has a leader", func() bool { return r.MetadataReplica(true) != nil })
	holder := r.MetadataReplica(true)
	var replicas []int32 // not on the holder, whose old disk would take their records back too
	for _, m := range r.Brokers() {
		if m != holder && (len(replicas) == 0 || r.Workload.Chance(0.7)) {
			replicas = append(replicas, m.ID)
		}
	}
	r.Reassign(replicas...)
	r.Await("the partition has left the holder", func() bool { return r.Log(holder) == nil && r.Leading() != nil })
	r.Fill(2, 20+r.Workload.IntN(40))
	r.Settle()
	records, tieredTo := len(r.Acked), r.Log(r.Leading()).LocalStartOffset()

	r.Unwatched = true // the watch relies on the metadata
	r.Must(r.Shutdown(holder))
	old, err := r.Clone(holder)
	r.Must(err)
	for _, name := range holder.Machine.Disk().Files() {
		if strings.Contains(name, "/"+metalog.Topic+"-0/") {
			r.Must(holder.Machine.Disk().RemoveFile(name))
		}
	}
	r.Restart(holder)
	r.disturbLeader(holder, 1+r.Crashes.IntN(4))

	r.Must(r.Shutdown(holder))
	old.Machine.Disk().Copy(holder.Machine)
	r.Restart(holder)
	r.disturbLeader(holder, r.Crashes.IntN(3))
	r.RunFor(10 * time.Second)
	r.checkNothingDeleted()
	if len(r.Acked) == records {
		r.Check()
	} else { // the old disk lacks the commits of later uploads
		r.readUpTo(tieredTo)
	}
}

// disturbLeader takes some random steps, and checks after each that no record is deleted.
func (r *tierRun) disturbLeader(holder *Member, steps int) {
	awaitRecovery := func() {
		r.Await("all replicas are in sync", func() bool { return r.AllRunning() && r.AllInSync() && r.Leading() != nil })
	}
	awaitRecovery()
	for range steps {
		switch leader := r.Leading(); r.Crashes.IntN(5) {
		case 0:
			r.Must(r.Shutdown(leader))
			r.Restart(leader)
		case 1:
			r.Kill(leader)
			r.RunFor(time.Duration(r.Crashes.IntN(12_000)) * time.Millisecond)
			r.Restart(leader)
		case 2: // no replica remembers the segments
			replicas := slices.DeleteFunc(r.Brokers(), func(m *Member) bool { return m == holder })
			for _, m := range replicas {
				r.Must(r.Shutdown(m))
			}
			for _, m := range replicas {
				r.Restart(m)
			}
		case 3:
			r.Fill(2*int64(len(r.Acked)), 1+r.Workload.IntN(20))
		case 4:
			r.Must(r.Shutdown(holder))
			r.Restart(holder)
		}
		awaitRecovery()
		r.RunFor(time.Duration(r.Crashes.IntN(5000)) * time.Millisecond)
		awaitRecovery()
		r.checkNothingDeleted()
	}
}

// checkNothingDeleted checks, without the metadata, that every log still starts at 0, and that the
// store has each acknowledged record that the leader's disk lacks.
func (r *tierRun) checkNothingDeleted() {
	for _, m := range r.Brokers() {
		if log := r.Log(m); log != nil {
			r.Expect(log.StartOffset() == 0, "the log start offset of %s has moved to %d", m.Name, log.StartOffset())
		}
	}
	stored := map[string]bool{}
	for key, data := range r.Bucket().Objects {
		if strings.HasSuffix(key, ".log") {
			for _, b := range SplitBatches(data) {
				stored[fmt.Sprint(b.BaseOffset(), "=", string(FirstValue(b)))] = true
			}
		}
	}
	for offset := range r.Log(r.Leading()).LocalStartOffset() {
		value, isAcked := r.Acked[offset]
		r.Expect(!isAcked || stored[fmt.Sprint(offset, "=", value)], "offset %d is within retention, and no tier has it", offset)
	}
}

// readUpTo reads the records below end from the leader.
func (r *tierRun) readUpTo(end int64) {
	for offset, deadline := int64(0), r.Now()+time.Minute; offset < end; r.RunFor(RetryBackoff) {
		p := r.Fetch(r.Leading(), offset)
		batches := SplitBatches(p.Records)
		r.Must(r.CheckBatches(offset, batches))
		r.Expect(r.Now() < deadline, "the leader cannot read offset %d: %v", offset, kerr.FromCode(p.ErrorCode))
		offset += int64(len(batches))
	}
}
