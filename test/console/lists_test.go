package console

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/test/console/shop"
)

type pager struct {
	Page, Pages    int
	Previous, Next string
}

// followHeadings fails for a column that has a title, but no link to a page that is sorted by it.
func (v visitor) followHeadings(path string) {
	v.t.Helper()
	for _, heading := range regexp.MustCompile(`(?s)<th[ >].*?</th>`).FindAllString(v.await(path), -1) {
		link := regexp.MustCompile(`<a href="([^"#]*)[^>]*>([^<]+)`).FindStringSubmatch(heading)
		if link == nil {
			if !strings.HasSuffix(heading, "></th>") {
				v.t.Errorf("%s cannot be sorted by %s", path, heading)
			}
			continue
		}
		sorted := regexp.MustCompile(`aria-sort="\w+"><a [^>]*>` + regexp.QuoteMeta(link[2]) + `<`)
		if r := v.expect(http.StatusOK, html.UnescapeString(link[1]), nil); !sorted.MatchString(r.body) {
			v.t.Errorf("%s is not sorted by %s", link[1], link[2])
		}
	}
}

func produceTo(t testing.TB, client *kgo.Client, topic string, partition int32, count int) {
	t.Helper()
	shop.Produce(t, client, count, func(int) *kgo.Record {
		return &kgo.Record{Topic: topic, Partition: partition, Value: make([]byte, 100)}
	})
}

func manualClient(t testing.TB, c *cluster.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	return shop.Client(t, c.BootstrapServers(), append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func TestListsAreSortedBeforeTheyArePaged(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2})
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprintf("t%02d", i))
	}
	_, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, names...)
	shop.Check(t, err)
	shop.CreateTopic(t, client, "wide", 60)
	produceTo(t, client, "t58", 0, 900)
	produceTo(t, client, "t07", 0, 500)
	produceTo(t, client, "wide", 57, 10)
	for i := range 110 {
		shop.Commit(t, client, fmt.Sprintf("g%03d", i), "t58", int64(500+i*37%110))
	}

	type topics struct {
		Topics []struct{ Name string }
		Pager  pager
	}
	largest := data[topics](v, "/topics.json?q=t&sort=-size", `"Topics":[{"Name":"t58"`)
	if largest.Pager.Pages != 2 || !slices.ContainsFunc(largest.Topics[:3], func(t struct{ Name string }) bool { return t.Name == "t07" }) {
		t.Errorf("the largest topics are %+v", largest)
	}
	v.await("/topics/wide.json?sort=-end", `"Partitions":[{"Index":57,`)
	v.await("/topics?sort=-name&page=2", "51 to 62 of 62", ">Previous<", ">t00<")
	v.await("/search?q=58", ">t58<", ">g058<")

	type groups struct {
		Entries []struct{ Lag int }
		Pager   pager
	}
	var lags []int
	var last pager
	for path := "/groups.json?sort=-lag"; path != ""; path = last.Next {
		page := data[groups](v, path, `"Total":110`)
		for _, g := range page.Entries {
			lags = append(lags, g.Lag)
		}
		last = page.Pager
	}
	for i, lag := range lags {
		if lag != 400-i || len(lags) != 110 {
			t.Fatalf("the pages have the lags %v", lags)
		}
	}
	if second := data[groups](v, last.Previous); second.Pager.Page != 2 || second.Entries[0].Lag != 350 {
		t.Errorf("before the last page comes %+v", second)
	}
	v.await("/groups.json?page=999", `"Page":3,"Pages":3`, `"ID":"g109"`)
	v.await("/topics/t58", "110 groups", "1 to 50 of 110")
	v.await("/topics/t07", "0 groups")
	v.refuses(http.StatusBadRequest, "/topics?sort=weight", "Use one of name, state, size")
	v.refuses(http.StatusBadRequest, "/topics/t58?groups.page=0", "Use a number from 1")
	v.refuses(http.StatusBadRequest, "/?minutes=7", "Use 5, 15, 30 or 60")
}

func TestOlderRecordsOfACompactedPartition(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1}, "log.cleaner.backoff.ms=50")
	v, client := openConsole(t, c, "127.0.0.1:0"), manualClient(t, c)
	shop.CreateTopic(t, client, "stock", 1, "cleanup.policy=compact", "segment.ms=10", "min.cleanable.dirty.ratio=0")
	shop.Produce(t, client, 6000, func(n int) *kgo.Record { // each hundredth key stays
		r := &kgo.Record{Topic: "stock", Key: []byte("hot"), Value: []byte("v")}
		if n%100 == 0 {
			r.Key = fmt.Append(nil, n)
		}
		return r
	})
	type records struct {
		Records []struct{ Offset int }
		Older   string
	}
	shop.Eventually(t, func() error {
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "stock", Key: []byte("hot"), Value: []byte("v")}).FirstErr())
		if page := data[records](v, "/topics/stock/0/records.json?offset=5901"); page.Records[0].Offset < 6000 {
			return fmt.Errorf("offset %d is not compacted", page.Records[0].Offset)
		}
		return nil
	})
	var got, want []int
	for path := "/topics/stock/0/records.json"; path != "" && len(got) < 100; {
		page := data[records](v, path)
		if page.Older != "" && len(page.Records) != 25 {
			t.Errorf("%s has %d records", path, len(page.Records))
		}
		for _, r := range slices.Backward(page.Records) {
			if r.Offset < 6000 {
				got = append(got, r.Offset)
			}
		}
		path = page.Older
	}
	for offset := 5900; offset >= 0; offset -= 100 {
		want = append(want, offset)
	}
	if !slices.Equal(got, want) {
		t.Errorf("Newest and then Older give the offsets %v", got)
	}
}
