package sim_test

import (
	"fmt"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A leader appends a record that no follower gets, truncates it as a follower, and then leads again.
func TestALeaderThatReturnsServesWhatItHasCopied(t *testing.T) {
	r := newTableRun(t, 1, nil)
	old, first, second := r.roles()
	r.do(func(a *Actor) { r.put(a, "key", "first", false) })
	for _, m := range []*Member{first, second} {
		r.Cut(old.Name, m.Name)
		r.Cut(m.Name, old.Name)
	}
	r.Cut(old.Name, r.Controllers()[0].Name)
	r.do(func(a *Actor) { r.put(a, "key", "second", false) })
	r.expect(r.logOf(old).EndOffset() > 1, "the old leader has not appended the write")
	r.HealAll()
	r.awaitInSync()
	for leader, _, _ := r.roles(); leader != old; leader, _, _ = r.roles() {
		r.must(r.Shutdown(leader))
		r.Restart(leader)
		r.awaitInSync()
	}
	stored := r.logOf(old).EpochAt(1)
	resp, err := r.Request(old, FetchRequest(WorkloadTopic, 0, 1), 12)
	r.must(err)
	if got := SplitBatches(resp.(*protocol.FetchResponse).Responses[0].Partitions[0].Records)[0].LeaderEpoch(); got != stored {
		r.must(fmt.Errorf("offset 1 is served with leader epoch %d, and stored with %d", got, stored))
	}
}
