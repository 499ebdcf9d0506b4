package mirror_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A mirror's log has the gaps of its source, so nothing but the follower's own note can tell that a power cut has added one.
func TestFollowerOfAMirrorFetchesAHoleAgain(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode("log.cleaner.backoff.ms=200"),
		Layout{Controllers: 1, Brokers: 2, Settings: []string{"default.replication.factor=2", "log.cleaner.enable=false", "log.roll.ms=200"}})
	r.Must(r.Src.CreateTopic("t", 1, 1, EagerCompaction...))
	for i := range 20 {
		if i == 12 {
			r.Must(r.create(r.spec("t")))
		}
		r.Produce(r.Src, "t", fmt.Sprintf("key%d=%s", i, strings.Repeat("v", 100)))
		r.Produce(r.Src, "t", fmt.Sprint("traffic=", i))
		r.RunFor(300 * time.Millisecond)
	}
	r.Await(func() error { return r.sameTable("t") })
	r.RunFor(time.Second)
	leader, p, err := LeaderReplica(r.Dst, "t", 0)
	r.Must(err)
	follower := r.Dst.Broker(3 - leader.ID)
	want := p.Log().Size()
	r.Expect(len(p.Log().Segments()) > 3, "the mirror has %d segments", len(p.Log().Segments()))

	_, err = CutPowerWithHole(follower, OnlineReplica(follower, "t").Log(), 1)
	r.Must(err)
	r.Dst.Start(follower)
	r.Expect(r.RunUntil(time.Minute, func() bool { return r.Dst.AllRunning() && r.Dst.AllInSync() }), "the follower is not in sync")
	r.RunFor(time.Second)
	log := OnlineReplica(follower, "t").Log()
	r.Expect(log.Size() == want && log.EndOffset() == p.Log().EndOffset(), "the follower has %d bytes of %d", log.Size(), want)
}
