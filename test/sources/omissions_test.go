package sources

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/protocol"
)

func withoutIdleGroups(_ protocol.Request, resp protocol.Response) {
	if r, ok := resp.(*protocol.ListGroupsResponse); ok {
		r.Groups = nil
	}
}

func (w *world) commit(group string, offset int64) {
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, offset, -1)
	must(w.t, kadm.NewClient(w.producer).CommitAllOffsets(w.t.Context(), group, offsets))
}

func (w *world) expectCommitted(group string, want int64) {
	w.t.Helper()
	offsets, err := kadm.NewClient(w.client(w.destination)).FetchOffsets(w.t.Context(), group)
	if err != nil || offsets["t"][0].At != want {
		w.t.Fatalf("group %s has %v with error %v, want offset %d", group, offsets, err, want)
	}
}

func TestANamedGroupIsCopiedAlthoughItIsNotListed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.produce(0, "a", "b")
	w.commit("shop.eu", 1)
	w.expect("create --topics t --groups shop.eu|absent --source "+w.proxy(traits{rewrite: withoutIdleGroups}), 0)
	w.expect(promote, 0)
	w.expectCommitted("shop.eu", 1)
}

func TestBackupHasNamedAndKnownGroupsThatAreNotListed(t *testing.T) {
	b := newBackedUp(t)
	addr := b.proxy(traits{rewrite: withoutIdleGroups})
	b.produce(0, "a", "b")
	b.commit("shop", 1)
	b.backup("run --once --groups shop", addr, 0, "1 groups")
	b.commit("shop", 2)
	b.backup("run --once", addr, 0, "1 groups")
	b.restore()
	b.expectCommitted("shop", 2)
}

// slowTailAfterALaterTimestamp returns a source that withholds its last record until the second check for hidden offsets.
func (w *world) slowTailAfterALaterTimestamp() (addr string) {
	const earliestLocal = -4
	now := time.Now()
	w.produceAt("a", now.Add(time.Minute))
	w.produceAt("b", now)
	w.produceAt("slow", now.Add(time.Second))
	var probes atomic.Int32
	return w.proxy(traits{rewrite: func(req protocol.Request, resp protocol.Response) {
		if r, ok := req.(*protocol.ListOffsetsRequest); ok && r.Topics[0].Partitions[0].Timestamp == earliestLocal {
			probes.Add(1)
		}
		if probes.Load() < 2 {
			withoutValue("slow")(req, resp)
		}
	}})
}

func TestALaterTimestampHidesNoSlowRecord(t *testing.T) {
	b := newBackedUp(t)
	b.backup("run --once", b.slowTailAfterALaterTimestamp(), 0, "has 1 topics")
	b.backup("verify", b.source.BootstrapServers(), 0, "Compared 3 records")

	w := newWorld(t, 1)
	w.expect("create --topics t --source "+w.slowTailAfterALaterTimestamp(), 0)
	w.expect(promote, 0)
	w.expectRecords("0=a 1=b 2=slow")
}
