package tiered_test

import (
	"testing"

	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A follower's power cut leaves a hole, which the leader then has only in remote storage. The follower must not keep
// its later segments, or the producer state that it has rebuilt from them.
func TestHoleBelowTheLeadersLocalLog(t *testing.T) {
	playTiered(t, 1, []string{"ottla.log.scrub.enable=false"}, func(r *tierRun) {
		r.Create(3)
		r.Alter("local.retention.bytes=1000000")
		for id := range int64(4) {
			r.Fill(id+1, 25)
		}
		follower := r.ReplicaThat(false)
		hole, err := CutPowerWithHole(follower, r.Log(follower), 1)
		r.Must(err)
		r.Alter("local.retention.bytes=1")
		r.Await("the leader's local log starts above the hole", func() bool { return r.Log(r.Leading()).LocalStartOffset() > hole })
		r.Cluster.Start(follower)
		r.Settle()
		r.Expect(follower.Node.Tier().Stats().Topics[WorkloadTopic].Rebuilt.Count == 1, "the follower has not rebuilt its state")
		r.Check()
	})
}
