package browser

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
)

func TestRecords(t *testing.T) {
	console, bootstrap := startCluster(t, t.TempDir())
	_, view := startBrowser(t, console)
	view.open("/topics")
	other := int32(3) // a broker that does not serve the console
	if strings.Contains(view.await(".source"), "Node 3 ") {
		other = 2
	}
	watchOrders(view, bootstrap)
	downloadLargeRecord(view, bootstrap, other)
	for codec := range shop.Codecs {
		findOneInAMillion(view, bootstrap, codec, other)
	}
}

func TestALateRecordIsOneClickAway(t *testing.T) {
	console, bootstrap := startCluster(t, t.TempDir())
	_, view := startBrowser(t, console)
	client := shop.Client(t, bootstrap)
	shop.CreateTopic(t, client, "orders", 1, "retention.ms=-1")
	for n, ms := range []int64{1000, 9000, 2000, 9000} {
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Timestamp: time.UnixMilli(ms), Key: fmt.Append(nil, "order-", n)}).FirstErr())
	}
	view.open("/topics/orders/records?q=order-2&time=1970-01-01T00:00:05.000")
	view.await("#unread", "the offsets 1 to 3 of partition 0")
	if view.eval(`document.querySelector("#unread a").getBoundingClientRect().height > 0`) != "true" {
		t.Error("the link to the later offsets is not drawn")
	}
	view.inspect("records-unread")
	view.click("#unread a")
	view.await("#record-0-2", "order-2")
	view.await("#progress", "has read all later offsets")
	view.inspect("records-late")
}

func (b tab) click(selector string) {
	b.t.Helper()
	b.await(selector)
	b.eval(fmt.Sprintf("document.querySelector(%q).click()", selector))
}

// openFirstRecord goes to that record's own page.
func (b tab) openFirstRecord() {
	b.t.Helper()
	b.click("a.line")
	b.click(".opened a.button")
}

func (b tab) search(text string) {
	b.t.Helper()
	b.eval(fmt.Sprintf(`(f = document.forms.filters, f.q.value = %q, f.requestSubmit())`, text))
	b.await("#progress", "Searched")
}

func order(n int) *kgo.Record {
	return &kgo.Record{
		Topic: "orders", Partition: int32(n % 3), Key: fmt.Appendf(nil, "order-%07d", n), Value: shop.Order(n, 150),
		Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("checkout")}},
	}
}

func watchOrders(view tab, bootstrap string) {
	t, manual := view.t, kgo.RecordPartitioner(kgo.ManualPartitioner())
	client, checkout := shop.Client(t, bootstrap, manual), shop.Client(t, bootstrap, manual, kgo.TransactionalID("checkout"))
	shop.CreateTopic(t, client, "orders", 3)
	view.open("/topics/orders/records")
	view.await("#records", "No records")
	shop.Produce(t, client, 5000, order)
	for n := range 30 {
		shop.Check(t, client.ProduceSync(t.Context(), order(5000+n)).FirstErr())
	}
	shop.Check(t, checkout.BeginTransaction())
	shop.Check(t, checkout.ProduceSync(t.Context(), order(5030)).FirstErr())
	view.await("#records", "order-0005030", "open")
	shop.Check(t, checkout.EndTransaction(t.Context(), kgo.TryAbort))
	view.await("#records", "aborted")
	shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: order(12).Key}).FirstErr())
	view.await("a.line", "tombstone")
	for n := range 3 {
		began, r := time.Now(), order(5031+n)
		shop.Check(t, client.ProduceSync(t.Context(), r).FirstErr())
		view.await("a.line", string(r.Key))
		t.Logf("a record of partition %d appeared after %v", r.Partition, time.Since(began))
	}
	view.inspect("records")
	view.search("refunded")
	view.inspect("search")
	shop.Commit(t, client, "billing", "orders", 1600)
	shop.Commit(t, client, "audit", "orders", 2)
	view.open("/topics/orders/records?q=order-0000300")
	view.openFirstRecord()
	view.await("#value", `"id": "order-0000300"`)
	view.await("#readers", "passed", "not yet")
	view.inspect("record")
}

func downloadLargeRecord(view tab, bootstrap string, broker int32) {
	t, dir := view.t, view.t.TempDir()
	client := shop.Client(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(6e6))
	shop.CreateTopic(t, client, "scans", 3, "max.message.bytes=6000000")
	r := &kgo.Record{Topic: "scans", Partition: shop.LedBy(t, client, "scans", broker), Key: []byte(shop.Markup), Value: make([]byte, 5e6)}
	_, err := rand.Read(r.Value)
	shop.Check(t, err)
	copy(r.Value, "<html>"+shop.Markup)
	shop.Check(t, client.ProduceSync(t.Context(), r).FirstErr())
	_, err = chromedp.Call(view.ctx, cdpbrowser.SetDownloadBehavior, cdpbrowser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: dir})
	shop.Check(t, err)
	view.open("/topics/scans/records")
	view.openFirstRecord()
	view.await("#readers")
	view.inspect("binary")
	view.click("#value a[download]")
	shop.Eventually(t, func() error {
		got, err := os.ReadFile(filepath.Join(dir, fmt.Sprintf("scans-%d-0-value.bin", r.Partition)))
		if err == nil && !bytes.Equal(got, r.Value) {
			return fmt.Errorf("the download of %d bytes differs from the record", len(got))
		}
		return err
	})
}

func findOneInAMillion(view tab, bootstrap, codec string, broker int32) {
	t := view.t
	client := shop.Client(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(shop.Codecs[codec]))
	shop.CreateTopic(t, client, codec, 3)
	partition := shop.LedBy(t, client, codec, broker)
	shop.Produce(t, client, 1e6, func(n int) *kgo.Record {
		return &kgo.Record{Topic: codec, Partition: partition, Value: shop.Order(n, 0)}
	})
	view.open("/topics/" + codec + "/records")
	began := time.Now()
	view.search("order-0001234")
	view.await("#progress", "1,000,000 records")
	view.await("a.line mark", "order-0001234")
	t.Logf("%s: the search took %v", codec, time.Since(began))
	if lines := view.eval(`document.querySelectorAll("a.line").length`); lines != "1" {
		t.Errorf("%s: %s matches", codec, lines)
	}
	view.openFirstRecord()
	view.await("#facts", "Codec"+codec)
}
