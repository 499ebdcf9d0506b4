package sim

import (
	"fmt"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
)

// A leader appends a record that no follower gets, truncates it as a follower, and then leads again.
func TestALeaderThatReturnsServesWhatItHasCopied(t *testing.T) {
	r := newTableRun(t, 1, nil)
	old, first, second := r.roles()
	r.do(func(a *actor) { r.put(a, "key", "first", false) })
	for _, m := range []*Member{first, second} {
		r.Cut(old.name, m.name)
		r.Cut(m.name, old.name)
	}
	r.Cut(old.name, r.Controllers()[0].name)
	r.do(func(a *actor) { r.put(a, "key", "second", false) })
	r.expect(r.logOf(old).EndOffset() > 1, "the old leader has not appended the write")
	r.HealAll()
	r.awaitInSync()
	for leader, _, _ := r.roles(); leader != old; leader, _, _ = r.roles() {
		r.must(r.Shutdown(leader))
		r.Restart(leader)
		r.awaitInSync()
	}
	stored := r.logOf(old).EpochAt(1)
	resp, err := r.request(old, fetchRequest(workloadTopic, 0, 1), 12)
	r.must(err)
	if got := splitBatches(resp.(*protocol.FetchResponse).Responses[0].Partitions[0].Records)[0].LeaderEpoch(); got != stored {
		r.must(fmt.Errorf("offset 1 is served with leader epoch %d, and stored with %d", got, stored))
	}
}
