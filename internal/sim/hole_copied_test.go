package sim_test

import (
	"testing"
	"time"

	. "github.com/ottla-io/ottla/test/simtest"
)

// The leader keeps a hole, and a second replica copies it and then leads. Only the third has the records of that
// hole. They lie above a hole of its own, at which it must not truncate.
func TestHoleThatTheLeaderHasCopied(t *testing.T) {
	for _, policy := range []string{"delete", "compact"} {
		t.Run(policy, func(t *testing.T) {
			r := newHoleRun(t, 1, policy, 3)
			copier := r.members[1]
			r.must(r.Shutdown(copier))
			r.do(func(a *Actor) {
				for i := range holeKeys {
					r.write(a, i, false)
				}
			})
			r.cutPower(r.follower, 1)
			r.RunFor(15 * time.Second)
			r.cutPower(r.leader, 3)
			r.Start(r.leader)
			r.Restart(copier)
			r.RunFor(6 * time.Minute) // the election and the repair give up on the third replica
			r.await("the copy", func() bool { return len(r.NewestImage().Topics.Partition(r.topic, 0).ISR) == 2 })
			r.must(r.Shutdown(r.leader))
			r.awaitLeader(copier)
			r.start(r.follower)
			r.RunFor(10 * time.Second)
			r.Restart(r.leader)
			r.awaitInSync()
			r.RunFor(time.Minute)
			r.expect(r.storedKeys(r.members...) == holeKeys, "only %d keys are left", r.storedKeys(r.members...))
		})
	}
}
