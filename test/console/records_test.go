package console

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/observe/search"
	"github.com/ottla-io/ottla/test/console/shop"
)

type recordList struct {
	Records []struct {
		Key         struct{ Text string }
		Transaction string
	}
	Older string
}

// keys follows a listing to its end.
func (v visitor) keys(path string) (keys []string) {
	v.t.Helper()
	for path != "" {
		page := data[recordList](v, path, `"Gaps":null`)
		for _, r := range page.Records {
			keys = append(keys, r.Key.Text)
		}
		path = page.Older
	}
	return keys
}

func (v visitor) refuses(status int, path, message string) {
	v.t.Helper()
	if r := v.expect(status, path, nil); !strings.Contains(r.body, message) {
		v.t.Errorf("%s lacks %q:\n%s", path, message, r.body)
	}
}

func TestFindRecords(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 3}, "default.replication.factor=1", "min.insync.replicas=1")
	v, client := openConsole(t, c, "127.0.0.1:0"), shop.Client(t, c.BootstrapServers(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	shop.CreateTopic(t, client, "orders", 4, "retention.ms=-1") // the last partition stays empty
	v.await("/topics/orders/records", "No records. New ones", "data-live")
	var records []*kgo.Record
	var all []string
	for n := range 130 {
		all = slices.Insert(all, 0, fmt.Sprint("k", n))
		records = append(records, &kgo.Record{
			Topic: "orders", Partition: int32(n % 3), Timestamp: time.Unix(int64(n), 0), Key: []byte(all[0]),
			Value: fmt.Appendf(nil, "%2000s<%d>", "", n), Headers: []kgo.RecordHeader{{Key: fmt.Sprint("name", n), Value: fmt.Append(nil, "trace", n)}},
		})
	}
	shop.Check(t, client.ProduceSync(t.Context(), records...).FirstErr())
	for query, want := range map[string][]string{
		"": all, "q=trace": all, "q=k77": {"k77"}, "q=%3C5%3E": {"k5"}, "q=name78": {"k78"}, "q=trace79": {"k79"}, "q=k77&partition=0": nil,
		"time=1970-01-01+00:01:40": all[29:], "time=1970-01-01+00:01": all[10:],
		"time=1970-01-01T00:00:01.000": {"k1", "k0"}, "time=1960-01-01": nil, "partition=1&offset=1": {"k4", "k1"}, "partition=3": nil,
	} {
		if got := v.keys("/topics/orders/records.json?" + query); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", query, got, want)
		}
	}
	v.await("/topics/orders/records?q=%3C5%3E", "<mark>&lt;5&gt;</mark>")
	v.await("/topics/orders/records?q=absent", "No match", "130 records", "4 partitions", "reached the start", "white space")
	for text, want := range map[string]string{
		"1970-01-01": "01 23:59:59.999", "1970-01-01+00:01": "01 00:01:59.999", "1970-01-01T01:00:05%2B01:00": "01 00:00:05.999",
		"1970-01-01+00:00:05.250": "01 00:00:05.250", "1970-01-01T00:00:05": "01 00:00:05.999",
	} {
		v.await("/topics/orders/records?time="+text, "Up to 1970-01-"+want+" UTC.")
	}
	v.await("/topics/orders/records?time=1798761750", "Up to 2027-01-01 00:02:30.999 UTC.")
	v.await("/topics/orders/records?key=k1", "has no effect")
	v.lacks("/topics/orders/records?q=absent", "data-live")
	v.await("/topics/orders/records?partition=0&offset=99", "Offset 99 does not exist yet")
	for query, message := range map[string]string{
		"offset=-1": "whole number", "time=soon": "write 12:04", "time=1204": "write 12:04", "time=1&offset=1": "not both", "partition=4": "partitions 0 to 3",
		"cursor=BAE": "cursor is incomplete", "q=" + strings.Repeat("x", 1025): "limit is 1024",
	} {
		v.refuses(http.StatusBadRequest, "/topics/orders/records?"+query, message)
	}

	left, leave := context.WithCancel(t.Context())
	leave()
	s := search.Scan{Topic: "orders", MaxBytes: 1, Positions: []search.Position{{}}}
	if s, err := c.Nodes[0].Inspector().Scan(left, 1, s, time.Now().Add(time.Hour)); err == nil || s.Ended() {
		t.Errorf("a scan without a viewer got to %+v, %v", s, err)
	}

	topic := c.Nodes[0].Inspector().Node().Image().Topics.ByName("orders")
	lost := int32(1)
	if topic.Partition(lost).Leader == 1 { // the only voter
		lost = 2
	}
	v.lab("kill", topic.Partition(lost).Leader)
	v.await("/topics/orders/records?q=absent", "Could not read partition", "in the records that were searched")
	v.await(fmt.Sprint("/topics/orders/records?partition=", lost), fmt.Sprint("Could not read partition ", lost))
	v.refuses(http.StatusServiceUnavailable, fmt.Sprintf("/topics/orders/%d/records/0", lost), "Could not read")
}

func TestRecordsUnderMinISRAreMentioned(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 2}, "default.replication.factor=2", "min.insync.replicas=2")
	v := openConsole(t, c, "127.0.0.1:0")
	client := shop.Client(t, c.BootstrapServers(), kgo.DefaultProduceTopic("t"), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	shop.CreateTopic(t, client, "t", 1)
	v.lab("stop", 2)
	v.await("/topics/t/0", "under min ISR")
	v.lacks("/topics/t/records", "wait for replication")
	shop.Check(t, client.ProduceSync(t.Context(), kgo.StringRecord("needle")).FirstErr())
	v.await("/topics/t/records?q=needle", "partition 0 wait for replication", "in the records that were searched")
	v.refuses(http.StatusNotFound, "/topics/t/0/records/0", "waits for replication")
}

func TestOneRecord(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1})
	v := openConsole(t, c, "127.0.0.1:0")
	client := shop.Client(t, c.BootstrapServers(), kgo.DefaultProduceTopic("t"), kgo.ProducerBatchMaxBytes(5e6), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	shop.CreateTopic(t, client, "t", 1)
	markup, deep, large := []byte(shop.Markup), strings.Repeat("[", 5000)+strings.Repeat("]", 5000), strings.Repeat("€uro!", 400_000)
	shop.Check(t, client.ProduceSync(t.Context(),
		kgo.StringRecord(`{"z":12345678901234567890,"a":1.10,"z":"\u00e9"}`), kgo.StringRecord("\x1b[1m\xff\u202e"), kgo.StringRecord(deep), kgo.StringRecord(large),
		&kgo.Record{Key: markup, Value: markup, Headers: []kgo.RecordHeader{{Key: shop.Markup, Value: markup}}}, &kgo.Record{Key: []byte{}},
	).FirstErr())
	const base = "/topics/t/0/records/"
	for path, want := range map[string]string{
		"0.json": "{\n  \"z\": 12345678901234567890,\n  \"a\": 1.10,\n  \"z\": \"é\"\n}", "1.json?view=text": `\x1b[1m\xff\u202e`, "2.json": deep,
	} {
		if got := data[struct{ Value struct{ Text string } }](v, base+path).Value.Text; got != want {
			t.Errorf("%s: %.200q, want %.200q", path, got, want)
		}
	}
	v.await(base+"1", "1b 5b 31 6d ff")
	v.await(base+"3", "of 2,800,000 bytes", "zstd", "epoch 0")
	v.await(base+"5", "tombstone", ">empty<")
	v.await("/topics/t/records", "tombstone", `\x1b[1m\xff\u202e`)
	for _, path := range []string{base + "4", "/topics/t/records", "/topics/t/records?q=" + url.QueryEscape(shop.Markup)} {
		v.await(path, html.EscapeString(shop.Markup))
		v.lacks(path, "<img src=x", "<script>")
	}
	for path, want := range map[string]string{"3/value": large, "4/key": shop.Markup, "4/header-0": shop.Markup, "5/key": ""} {
		r := v.expect(http.StatusOK, base+path, nil)
		if r.body != want || r.header.Get("Content-Type") != "application/octet-stream" || !strings.HasPrefix(r.header.Get("Content-Disposition"), "attachment;") {
			t.Errorf("%s: %d bytes with %v", path, len(r.body), r.header)
		}
	}
	v.refuses(http.StatusNotFound, base+"6", "the high watermark is 6")
	v.refuses(http.StatusNotFound, base+"5/value", "is null")
	v.refuses(http.StatusNotFound, base+"4/header-1", "does not exist")
	v.refuses(http.StatusBadRequest, base+"x", "whole number")

	shop.Commit(t, client, "ahead", "t", 2)
	shop.Commit(t, client, "behind", "t", 1)
	v.await(base+"1.json", `[{"Group":"ahead","Offset":2,"Passed":true},{"Group":"behind","Offset":1,"Passed":false}]`)
	v.await(base+"1", ">passed<", ">not yet<")
}

func TestASearchUpToATimeNamesWhatItHasNotRead(t *testing.T) {
	t.Parallel()
	c := startCluster(t, cluster.Options{Brokers: 1})
	v, client := openConsole(t, c, "127.0.0.1:0"), shop.Client(t, c.BootstrapServers())
	shop.CreateTopic(t, client, "orders", 1, "retention.ms=-1")
	for n, ms := range []int64{1000, 9000, 2000, 9000} {
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Timestamp: time.UnixMilli(ms), Key: fmt.Append(nil, "k", n)}).FirstErr())
	}
	const path = "/topics/orders/records.json?q=k&time=1970-01-01T00:00:05.000"
	late := data[struct{ Late string }](v, path, "the offsets 1 to 3 of partition 0").Late
	if got := slices.Concat(v.keys(path), v.keys(late)); !slices.Equal(got, []string{"k0", "k2"}) {
		t.Errorf("the two searches find %v", got)
	}
	v.await("/topics/orders/records?q=k2&time=1970-01-01T00:00:05.000", "Search them")
	v.lacks("/topics/orders/records?q=k2&time=1970-01-01T00:00:05.000", "reached the start")
	v.await("/topics/orders/records?q=k2&time=1970-01-01T00:00:09", "reached the start")
	v.refuses(http.StatusBadRequest, "/topics/orders/records?late=1", "give late=1 and a time")
}
