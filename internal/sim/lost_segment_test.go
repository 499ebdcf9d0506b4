package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// The leader has lost a segment unnoticed, and its follower has missed a deletion. The follower copies the
// log, but its old one has the only copy of some keys.
func TestOldLogWithTheKeysOfALostSegmentStays(t *testing.T) {
	r := newPairRun(t)
	lost := r.segmentFile(r.leader, 2)
	r.must(r.Shutdown(r.follower))
	r.whileDown(r.leader, func() {
		fs := r.leader.machine.FS()
		r.must(errors.Join(fs.Remove(lost+".log"), fs.Remove(lost+".index"), fs.Remove(lost+".timeindex")))
	})
	r.awaitLeader(r.leader)
	r.do(func(a *actor) { r.put(a, "key0", "", false) })
	r.traffic(3 * time.Second)
	r.Restart(r.follower)
	r.awaitInSync()
	r.expect(r.raised(condition.RecopyingReplica) == 1 && r.keysIn(r.leader) < pairKeys-2, "the leader has lost nothing")
	var kept []byte
	for _, name := range r.follower.machine.Disk().Files() {
		if strings.Contains(name, "-stray/") && strings.HasSuffix(name, ".log") {
			data, err := r.follower.machine.Disk().ReadFile(name)
			r.must(err)
			kept = append(kept, data...)
		}
	}
	if got := bytes.Count(kept, []byte("\x0avalue")); got != pairKeys {
		t.Errorf("the stray logs have %d of %d keys", got, pairKeys)
	}
}

// Both replicas are damaged, in different compacted ranges, so neither log can replace the other. The operator
// names the two segments, as the conditions say, and each replica takes its range from the other.
func TestReplicasThatAreDamagedInDifferentRanges(t *testing.T) {
	r := newPairRun(t)
	members, segments := []*Member{r.follower, r.leader}, []string{}
	var paths []string
	for i, m := range members {
		s := r.logOf(m).Segments()[1+2*i]
		paths, segments = append(paths, s.Path(".log")), append(segments, fmt.Sprint(r.topic, "-0:", s.Base))
	}
	for i, m := range members {
		r.must(r.Shutdown(m))
		m.machine = m.machine.Restart()
		r.editFile(m, paths[i], func(b []byte) []byte { clear(b[batchStart(b, 1):batchStart(b, 3)]); return b })
	}
	for _, m := range members {
		r.Start(m)
	}
	for i, m := range members {
		r.await("the advice of "+m.name, func() bool {
			return m.running && strings.Contains(fmt.Sprint(m.node.Conditions().All()), "ottla.log.repair.discard.segments="+segments[i])
		})
	}
	r.must(r.setClusterDefault("ottla.log.repair.discard.segments", strings.Join(segments, ",")))
	r.await("the repairs", func() bool { return !slices.ContainsFunc(members, r.isDamaged) })
	r.awaitInSync()
	for _, m := range members {
		got, err := r.readTable(m)
		r.must(err)
		r.expect(r.keysIn(m) == pairKeys, "%s has %d of %d keys: %v", m.name, r.keysIn(m), pairKeys, got)
	}
}
