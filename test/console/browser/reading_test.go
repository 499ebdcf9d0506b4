package browser

import (
	"fmt"
	"math"
	"os/exec"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// clickAt clicks the middle of an element with the mouse, which a browser requires for the clipboard.
func (b tab) clickAt(selector string) {
	b.t.Helper()
	b.await(selector)
	b.eval(fmt.Sprintf(`document.querySelector(%q).scrollIntoView({block: "center"})`, selector))
	x, y := b.box(selector, "left")+b.box(selector, "width")/2, b.box(selector, "top")+b.box(selector, "height")/2
	b.mouse(input.DispatchMouseEventParams{Type: "mousePressed", X: x, Y: y, Button: "left", ClickCount: 1})
	b.mouse(input.DispatchMouseEventParams{Type: "mouseReleased", X: x, Y: y, Button: "left", ClickCount: 1})
}

func (b tab) resize(width int64) {
	b.t.Helper()
	shop.Check(b.t, chromedp.Do(b.ctx, chromedp.EmulateViewport(width, 720)))
}

// paste returns what a user gets from the clipboard.
func (b tab) paste() string {
	b.t.Helper()
	b.eval(`(area = document.createElement("textarea"), document.body.append(area), area.focus())`)
	_, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{"paste"}})
	shop.Check(b.t, err)
	return b.eval(`(area.remove(), area.value)`)
}

func TestReadingRecords(t *testing.T) {
	console, bootstrap := startCluster(t, t.TempDir(), "--controllers", "1")
	_, view := startBrowser(t, console)
	client := shop.Client(t, bootstrap)
	shop.CreateTopic(t, client, "orders", 1, "retention.ms=-1")
	write := func(n int) {
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{
			Topic: "orders", Timestamp: time.Date(2026, 3, 1, 12, n, 0, 0, time.UTC), Key: fmt.Append(nil, "order-", n),
			Value:   fmt.Appendf(nil, `{"id":%d,"paid":true,"note":%q,"items":[{"name":"Café","price":12.5}]}`, n, shop.Markup),
			Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte{0xff, 0}}},
		}).FirstErr())
	}
	for n := range 5 {
		write(n)
	}
	recordOpensInPlace(view, func() { write(5) })
	lineIsCopied(view, bootstrap)
	timeIsPickedOrTyped(view)
	everyCompactedRecordIsDrawn(view, client)
}

func recordOpensInPlace(view tab, write func()) {
	view.open("/topics/orders/records")
	keyColumn := view.box("#record-0-3 bdi", "left")
	view.clickAt("#record-0-3")
	view.await(".opened", `"id": 3`, "trace")
	write()
	above, below := view.box(".opened", "top")-view.box("#record-0-3", "bottom"), view.box("#record-0-2", "top")-view.box(".opened", "bottom")
	if math.Abs(above) > 1 || math.Abs(below) > 1 || view.box("#record-0-3 bdi", "left") != keyColumn {
		view.t.Errorf("the record is %v px below its row and %v px above the next, or has moved a column", above, below)
	}
	const colours = `new Set([".json", ".json .name", ".json .string", ".json .number", ".json .literal"].map((s) => getComputedStyle(document.querySelector(s)).color)).size`
	if count := view.eval(colours); count != "5" {
		view.t.Errorf("JSON has %s colours", count)
	}
	view.await("#pause", "Paused")
	view.inspect("record-in-place")
	view.click("#record-0-3")
	view.await("#record-0-5")
	if view.eval(`document.querySelector(".opened")`) != "null" {
		view.t.Error("the record stays open")
	}

	view.open("/topics/orders/0/records")
	view.click("tbody a")
	view.await(".opened", `"id": 0`)
	view.inspect("record-in-a-table")
	if right := view.box(".opened", "right"); right > 360 {
		view.t.Errorf("on a phone, the record ends at %v px", right)
	}
	view.resize(1280)
}

func lineIsCopied(view tab, bootstrap string) {
	for offset, prepare := range []string{
		`0`, `Object.defineProperty(navigator, "clipboard", {value: undefined})`, // as over HTTP from another machine
	} {
		want, err := exec.CommandContext(view.t.Context(), servertest.Binary(view.t), "console-consumer", "--bootstrap-server", bootstrap,
			"--topic", "orders", "--partition", "0", "--offset", fmt.Sprint(offset), "--max-messages", "1", "--json").Output()
		shop.Check(view.t, err)
		view.open("/topics/orders/records")
		view.eval(prepare)
		view.clickAt(fmt.Sprint("#record-0-", offset))
		view.clickAt(".opened .copy")
		view.await(".opened [role=status]", "Copied.")
		if got := view.paste(); got != string(want) {
			view.t.Errorf("the clipboard has %s, want %s", got, want)
		}
	}
	view.open("/topics/orders/0/records/2")
	view.clickAt(".copy")
	view.await(".chips [role=status]", "Copied.")
	view.inspect("record-page")
	view.resize(1280)
}

func timeIsPickedOrTyped(view tab) {
	for _, enter := range []string{
		`f.time.value = "2026-03-01T12:02:42"`, `f.time.value = "1772366562"`,
		`(p = f.querySelector(".picker"), p.value = "2026-03-01T12:02:42", p.dispatchEvent(new Event("input", {bubbles: true})))`,
	} {
		view.open("/topics/orders/records")
		view.eval(`(f = document.forms.filters, ` + enter + `, f.requestSubmit())`)
		view.await("#content", "Up to 2026-03-01 12:02:42.999 UTC")
		view.await("a.line", "order-2")
	}
	const field = "[name=time]"
	if view.box(".picker", "right") > view.box(field, "right") || view.box(".picker", "top") < view.box(field, "top") || view.box(".picker", "width") < 24 {
		view.t.Error("the picker's button is not inside its field")
	}
	view.clickAt(".picker")
	shop.Eventually(view.t, func() error {
		if got := view.eval(`(p = document.querySelector(".picker"), [p.matches(":open"), p.value])`); got != "true,2026-03-01T12:02:42" {
			return fmt.Errorf("whether a click opens the picker, and at which time: %s", got)
		}
		return nil
	})
	view.open("/metadata-log?type=Topic&topic=nothing&from=1h")
	if view.await("#kinds [aria-current]") != "Topic 0" || view.box("#kinds [aria-current]", "width") == 0 {
		view.t.Error("the filter of the type is not drawn")
	}
	view.inspect("log-filter")
	view.resize(1280)
}

// everyCompactedRecordIsDrawn pages back through a log that starts with a gap.
func everyCompactedRecordIsDrawn(view tab, client *kgo.Client) {
	t := view.t
	shop.CreateTopic(t, client, "stock", 1, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
	write := func(key string) {
		shop.Check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "stock", Key: []byte(key), Value: []byte("1")}).FirstErr())
	}
	for n := range 80 {
		write(fmt.Sprint("item-", n%40))
	}
	shop.Eventually(t, func() error {
		write("last")
		view.open("/topics/stock/0/records?offset=0")
		if first := view.await("tbody td"); first != "40" {
			return fmt.Errorf("the log starts at %s", first)
		}
		return nil
	})
	view.open("/topics/stock/0/records?before=60")
	const drawn = `[...document.querySelectorAll("tbody tr")].filter((row) => row.getBoundingClientRect().height > 0).length`
	if rows := view.eval(drawn); rows != "20" || view.await("#gaps") != "" {
		t.Errorf("%s of 20 records are drawn: %s", rows, view.await("#gaps"))
	}
}
