package sim_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// The leader has lost a segment unnoticed, and its follower has missed a deletion. The follower copies the
// log, but its old one has the only copy of some keys.
func TestOldLogWithTheKeysOfALostSegmentStays(t *testing.T) {
	t.Run("neighboring keys", func(t *testing.T) {
		r := newPairRun(t)
		kept := r.loseSegmentAndMissDeletion(r.segmentFile(r.leader, 2), pairKeys)
		r.expect(r.keysIn(r.leader) < pairKeys-2, "the leader has lost nothing")
		got := bytes.Count(kept, []byte("\x0avalue"))
		r.expect(got == pairKeys, "the stray logs have %d of %d keys", got, pairKeys)
	})
	t.Run("one key", func(t *testing.T) {
		r, value := newPairRun(t), strings.Repeat("x", 900) // it fills a segment
		r.do(func(a *Actor) { r.put(a, "lone", value, false) })
		segments := r.logOf(r.leader).Segments()
		lost := strings.TrimSuffix(segments[len(segments)-1].Path(".log"), ".log")
		r.do(func(a *Actor) { r.put(a, "next", "value", false) })
		r.expect(bytes.Contains(r.loseSegmentAndMissDeletion(lost, 0), []byte(value)), "no stray log has the key")
	})
}

// loseSegmentAndMissDeletion removes a segment of the leader while the follower is down. The follower
// misses some overwritten records, and then a deletion. The result is what its stray logs hold in the end.
func (r *pairRun) loseSegmentAndMissDeletion(lost string, overwritten int) (kept []byte) {
	r.t.Helper()
	r.must(r.Shutdown(r.follower))
	r.whileDown(r.leader, func() {
		fs := r.leader.Machine.FS()
		r.must(errors.Join(fs.Remove(lost+".log"), fs.Remove(lost+".index"), fs.Remove(lost+".timeindex")))
	})
	r.awaitLeader(r.leader)
	r.do(func(a *Actor) {
		for i := range overwritten {
			r.put(a, "traffic", fmt.Sprint(i), false)
		}
		r.put(a, "key0", "", false)
	})
	r.traffic(3 * time.Second)
	r.Restart(r.follower)
	r.awaitInSync()
	r.expect(r.raised(condition.RecopyingReplica) == 1, "the follower has not copied its log again")
	for _, name := range r.follower.Machine.Disk().Files() {
		if strings.Contains(name, "-stray/") && strings.HasSuffix(name, ".log") {
			data, err := r.follower.Machine.Disk().ReadFile(name)
			r.must(err)
			kept = append(kept, data...)
		}
	}
	return kept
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
		m.Machine = m.Machine.Restart()
		r.editFile(m, paths[i], func(b []byte) []byte { clear(b[batchStart(b, 1):batchStart(b, 3)]); return b })
	}
	for _, m := range members {
		r.Start(m)
	}
	for i, m := range members {
		r.await("the advice of "+m.Name, func() bool {
			return m.Running && strings.Contains(fmt.Sprint(m.Node.Conditions().All()), "ottla.log.repair.discard.segments="+segments[i])
		})
	}
	r.must(r.SetClusterDefault("ottla.log.repair.discard.segments", strings.Join(segments, ",")))
	r.await("the repairs", func() bool { return !slices.ContainsFunc(members, r.isDamaged) })
	r.awaitInSync()
	for _, m := range members {
		got, err := r.readTable(m)
		r.must(err)
		r.expect(r.keysIn(m) == pairKeys, "%s has %d of %d keys: %v", m.Name, r.keysIn(m), pairKeys, got)
	}
}
