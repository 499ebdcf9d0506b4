package console

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

// BenchmarkSortedPages loads pages of a cluster with 20,000 topics and 10,000 groups, each of which reads two of them.
func BenchmarkSortedPages(b *testing.B) {
	const topics, groups = 20_000, 10_000
	const committers = 50
	c := startCluster(b, cluster.Options{Brokers: 3, IsTemporary: true})
	v, client := openConsole(b, c, "127.0.0.1:0"), manualClient(b, c)
	admin := kadm.NewClient(client)
	var names []string
	for i := range topics {
		names = append(names, fmt.Sprintf("topic-%05d", i))
	}
	for some := range slices.Chunk(names, 2000) {
		created, err := admin.CreateTopics(b.Context(), 1, 1, nil, some...)
		shop.Check(b, err)
		shop.Check(b, created.Error())
	}
	produceTo(b, client, names[topics-1], 0, 1000)
	var committing sync.WaitGroup
	for first := range committers {
		committing.Go(func() {
			for i := first; i < groups; i += committers {
				var offsets kadm.Offsets
				offsets.AddOffset(names[i], 0, 0, -1)
				offsets.AddOffset(names[groups+i], 0, 0, -1)
				if err := admin.CommitAllOffsets(b.Context(), fmt.Sprintf("group-%05d", i), offsets); err != nil {
					b.Error(err)
				}
			}
		})
	}
	committing.Wait()
	v.await("/groups.json?sort=-lag", `"Entries":[{"ID":"group-09999"`, `"Total":10000`)
	for _, path := range []string{
		"/topics", "/topics?sort=-size", "/topics?sort=-produce", "/topics?sort=-size&page=400", "/topics/topic-19999",
		"/groups", "/groups?sort=-lag", "/groups?sort=-lag&page=200", "/group?id=group-09999", "/",
	} {
		b.Run(path, func(b *testing.B) {
			v.t = b
			slowest := time.Duration(0)
			for b.Loop() {
				began := time.Now()
				r := v.expect(http.StatusOK, path, nil)
				slowest = max(slowest, time.Since(began))
				if strings.Contains(r.body, "is incomplete") {
					b.Errorf("%s is incomplete", path)
				}
			}
			b.ReportMetric(slowest.Seconds()*1000, "slowest-ms")
		})
	}
}
