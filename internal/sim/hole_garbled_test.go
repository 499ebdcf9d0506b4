package sim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/storage/segment"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A power cut raises the offset of a follower's last batch from 1 to 5, which no CRC covers. The leader has gone on
// in the same epoch, so a fetch at offset 6 would not diverge.
func TestHoleBeforeAGarbledOffset(t *testing.T) {
	r := newHoleRun(t, 1, "compact", 2, noScrub)
	r.do(func(a *Actor) {
		r.put(a, "pad", strings.Repeat("x", 431), false)
		r.put(a, "key", "old", false)
	})
	path := r.segmentFile(r.follower, 0) + ".log"
	r.must(r.logOf(r.follower).Flush())
	r.follower.Running = false
	r.follower.Machine.Crash()
	r.follower.Machine = r.follower.Machine.Restart()
	r.editFile(r.follower, path, func(b []byte) []byte {
		position := batchStart(b, 1)
		r.expect(segment.MayHaveTornOffset(int64(position)), "no sector ends in the header at %d", position)
		b[position+7] = 5
		return b
	})
	r.must(ForgetRecoveryPoints(r.follower))
	r.RunFor(15 * time.Second)
	r.do(func(a *Actor) {
		r.put(a, "key", "new", false)
		for i := range 6 {
			r.put(a, fmt.Sprint("key", i), "value", false)
		}
	})
	r.want = r.serves(r.leader)
	r.start(r.follower)
	r.expectWholeFollower()
}
