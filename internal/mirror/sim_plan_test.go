package mirror_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

func (r *mirrorRun) findings() string { return fmt.Sprint(r.plan(mirrorapi.Cutover{}).Findings) }

func (r *mirrorRun) expectFinding(text string, want bool) {
	r.T.Helper()
	all := r.findings()
	r.Expect(strings.Contains(all, text) == want, "want %q to be %t in %s", text, want, all)
}

func TestPromotionAwaitsALostRemoteTier(t *testing.T) {
	r := newTieredMirror(t)
	r.expectSameValues(0, 20) // fills the cache
	r.expectFinding("tiered records", false)
	r.expectFinding("[retention]", false)
	for end := int64(40); end <= 60; end += 20 {
		r.fillSource(20)
		r.awaitRemote(r.Dst, end)
	}
	objects := r.Bucket().Objects
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(objects)), func(key string) bool { return !strings.HasPrefix(key, "mirror/") })
	r.Expect(len(keys) >= 9, "no segment lies between two others: %v", keys)
	for _, key := range keys {
		body := objects[key]
		delete(objects, key)
		r.expectFinding(key, true)
		objects[key] = body
	}
	maps.DeleteFunc(r.Bucket().Objects, func(key string, _ []byte) bool { return strings.HasPrefix(key, "mirror/") })
	r.staysRefused(mirrorapi.Promotion{}, "cannot read the tiered records of t-0")
	r.expectFinding("ottla topics --delete --topic t", true)
	r.DeleteTopic(r.Dst, "t")
	r.RunFor(10 * time.Second)
	r.awaitRemote(r.Dst, 60)
	r.promote(mirrorapi.Promotion{})
	r.expectSameValues(0, 60)
}

func TestPromotionAfterAClientHasRecreatedAnEarlierWave(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.promote(mirrorapi.Promotion{Topics: []string{"t"}})
	r.DeleteTopic(r.Src, "t")
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.RunFor(time.Second)
	r.expectFindings(mirrorapi.Cutover{}, "without records")
	r.DeleteTopic(r.Src, "t")
	r.RunFor(time.Second)
	r.expectFinding("re-created", false)
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.RunFor(time.Second)
	r.Produce(r.Src, "t", "late=1")
	r.expectFindings(mirrorapi.Cutover{}, "!--exclude")
	r.Must(r.alterMirror(mirrorapi.Spec{Exclude: new("t")}))
	r.promote(mirrorapi.Promotion{})
}

func TestPromotionWarnsOfWhatStaysBehind(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 3}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 3))
	r.Must(r.Src.CreateTopic("__connect_offsets", 1, 3))
	r.Produce(r.Src, "t", "a=1", "b=1")
	r.Commit(r.Src, "g", "t", 1, 0)
	r.Must(r.create(r.spec(".*")))
	r.RunFor(20 * time.Second)
	r.Commit(r.Src, "g", "t", 2, 0)
	r.expectFinding("has recently committed", true)
	r.expectFinding("--topic t --replication-factor 3", true)
	r.expectFinding("--topic __connect_offsets --replication-factor 3", true) // only a copied topic has this finding
	r.expectFinding("__consumer_offsets", false)
	r.RunFor(20 * time.Second)
	r.expectFinding("has recently committed", false)
	r.promote(mirrorapi.Promotion{})
}
