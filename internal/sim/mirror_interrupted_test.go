package sim

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// sealDuringAnAppend starts a failover, which has to wait for an append of offset 3 that release lets run.
func (r *mirrorRun) sealDuringAnAppend() (release func()) {
	release = r.dst.broker(1).machine.HoldJobs("append mirrored records")
	r.produce(r.src, "t", "d=1")
	r.RunFor(time.Second)
	_, err := r.attempt(mirrorapi.Promotion{Force: true})
	r.refused(err, "are being written")
	return release
}

func TestFailoverAwaitsAnAppendInFlight(t *testing.T) {
	r := newMirroredTopic(t, nil)
	release := r.sealDuringAnAppend()
	_, err := r.tryProduce(r.dst, "t", r.batchOf("early=1"))
	r.refused(err, "POLICY_VIOLATION")
	release()
	report := r.promote(mirrorapi.Promotion{Force: true}).Partitions[0]
	r.expect(report.End == 4, "the report is %+v", report)
	r.must(r.sameRecords("t"))
}

// The operator calls the cutover off after the seal, and the clients go on at the source.
func TestPromotionAfterAnInterruptionChecksTheSourceAgain(t *testing.T) {
	for _, resumes := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		r.sealDuringAnAppend()()
		r.produce(r.src, "t", "e=1")
		r.commit(r.src, "g", "t", 5, 0)
		if resumes {
			r.must(r.do(protocol.MirrorResume))
			r.awaitSame("t")
		}
		r.expect(!r.promote(mirrorapi.Promotion{}).Forced, "the promotion was a failover")
		r.must(r.sameRecords("t"))
		r.expect(r.committed("g", "t").CommittedOffset == 5, "the group's last offset was not copied")
	}
}

func TestFailoverWithoutALeaderWatchesTheOtherPartitions(t *testing.T) {
	r := newMirrorRun(t, 1, oneNode(), Layout{Controllers: 1, Brokers: 2})
	r.must(r.src.createTopic("t", 2, 1))
	r.produce(r.src, "t", "a=1")
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	other, _, err := leaderReplica(r.dst, "t", 1)
	r.must(err)
	r.must(r.dst.Shutdown(other))
	r.expect(r.promote(mirrorapi.Promotion{Force: true}).Partitions[1].End < 0, "t-1 had a leader")
	r.dst.Restart(other)
	r.RunFor(15 * time.Second)
	r.expect(r.hasCondition(condition.MirrorSourceWritten) != nil, "a condition without a write")
	r.produce(r.src, "t", "late=1")
	r.await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
}
