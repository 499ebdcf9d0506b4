package mirror_test

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// sealDuringAnAppend starts a failover, which has to wait for an append of offset 3 that release lets run.
func (r *mirrorRun) sealDuringAnAppend() (release func()) {
	release = r.Dst.Broker(1).Machine.HoldJobs("append mirrored records")
	r.Produce(r.Src, "t", "d=1")
	r.RunFor(time.Second)
	_, err := r.attempt(mirrorapi.Promotion{Force: true})
	r.Refused(err, "are being written")
	return release
}

func TestFailoverAwaitsAnAppendInFlight(t *testing.T) {
	r := newMirroredTopic(t, nil)
	release := r.sealDuringAnAppend()
	_, err := r.TryProduce(r.Dst, "t", r.BatchOf("early=1"))
	r.Refused(err, "POLICY_VIOLATION")
	release()
	report := r.promote(mirrorapi.Promotion{Force: true}).Partitions[0]
	r.Expect(report.End == 4, "the report is %+v", report)
	r.Must(r.sameRecords("t"))
}

// The operator calls the cutover off after the seal, and the clients go on at the source.
func TestPromotionAfterAnInterruptionChecksTheSourceAgain(t *testing.T) {
	for _, resumes := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		r.sealDuringAnAppend()()
		r.Produce(r.Src, "t", "e=1")
		r.Commit(r.Src, "g", "t", 5, 0)
		if resumes {
			r.Must(r.do(protocol.MirrorResume))
			r.awaitSame("t")
		}
		r.Expect(!r.promote(mirrorapi.Promotion{}).Forced, "the promotion was a failover")
		r.Must(r.sameRecords("t"))
		r.Expect(r.Committed("g", "t").CommittedOffset == 5, "the group's last offset was not copied")
	}
}

func TestFailoverWithoutALeaderWatchesTheOtherPartitions(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 2})
	r.Must(r.Src.CreateTopic("t", 2, 1))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	other, _, err := LeaderReplica(r.Dst, "t", 1)
	r.Must(err)
	r.Must(r.Dst.Shutdown(other))
	r.Expect(r.promote(mirrorapi.Promotion{Force: true}).Partitions[1].End < 0, "t-1 had a leader")
	r.Dst.Restart(other)
	r.RunFor(15 * time.Second)
	r.Expect(r.hasCondition(condition.MirrorSourceWritten) != nil, "a condition without a write")
	r.Produce(r.Src, "t", "late=1")
	r.Await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
}
