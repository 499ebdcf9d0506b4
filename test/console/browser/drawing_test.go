package browser

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
)

// TestDrawing measures what the browser draws. It is short enough to run for each change.
func TestDrawing(t *testing.T) {
	console, bootstrap := startCluster(t, t.TempDir(), "--controllers", "1", "--override", "group.initial.rebalance.delay.ms=0")
	client := shop.Client(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	const topic = "orders.of-the-european-warehouses.v2"
	shop.CreateTopic(t, client, topic, 1)
	write := func(count int) {
		shop.Produce(t, client, count, func(n int) *kgo.Record { return &kgo.Record{Topic: topic, Value: shop.Order(n, 0)} })
	}
	write(3000)
	shop.Commit(t, client, "billing-of-the-european-warehouses", topic, 7)
	lab, view := startBrowser(t, console)
	lab.open("/lab")

	pausedRecordsSurviveBack(view, topic, write)
	slashFocusesASearch(view)
	chartHasThePeak(view, topic)
	follower := barsAreInProportion(lab, view, topic, write)
	columnsFitAPhone(view)
	doubleClickStarts(lab, follower)
	statesStayWholeOnAPhone(lab, view, follower)
}

func (b tab) number(script string) float64 {
	b.t.Helper()
	n, err := strconv.ParseFloat(b.eval(script), 64)
	shop.Check(b.t, err)
	return n
}

// box returns one measure of an element as it is drawn, such as its width.
func (b tab) box(selector, measure string) float64 {
	b.t.Helper()
	return b.number(fmt.Sprintf("document.querySelector(%q).getBoundingClientRect().%s", selector, measure))
}

func (b tab) mouse(event input.DispatchMouseEventParams) {
	b.t.Helper()
	_, err := chromedp.Call(b.ctx, input.DispatchMouseEvent, event)
	shop.Check(b.t, err)
}

func pausedRecordsSurviveBack(view tab, topic string, write func(int)) {
	view.open("/topics/" + topic + "/records")
	view.await("a.line .offset", "2,999")
	view.click("#pause")
	write(100)
	view.openFirstRecord()
	view.await("h1", "offset 2,999")
	view.eval("setTimeout(() => history.back(), 100)") // a navigation before the response fails the evaluation
	if first := view.await("a.line .offset"); first != "2,999" {
		view.t.Errorf("after Back, the list starts at offset %s", first)
	}
}

func slashFocusesASearch(view tab) {
	for path, want := range map[string]string{"/quorum": "/search", "/groups": "/groups"} {
		view.open(path)
		view.eval(`document.body.dispatchEvent(new KeyboardEvent("keydown", {key: "/", bubbles: true}))`)
		if got := view.eval("new URL(document.activeElement.form.action).pathname"); got != want {
			view.t.Errorf("on %s, the slash focuses the form of %s", path, got)
		}
	}
}

// chartHasThePeak reads the height of the line against the axis, and then points at the peak.
func chartHasThePeak(view tab, topic string) {
	const values = `document.querySelector("#chart-records .key.first").dataset.values.split("|").map((v) => Number(v.replace(",", "")) || 0)`
	view.open("/topics/" + topic)
	shop.Eventually(view.t, func() error {
		if records := 10 * view.number(values+".reduce((a, b) => a + b)"); math.Abs(records-3100) > 300 {
			return fmt.Errorf("the chart adds up to %v records", records)
		}
		return nil
	})
	view.click("#pause")
	const plot = "#chart-records .plot"
	peak := view.number("Math.max(..." + values + ")")
	top, err := strconv.ParseFloat(strings.ReplaceAll(view.await(plot+" .value"), ",", ""), 64)
	shop.Check(view.t, err)
	drawn := top * (view.box(plot, "bottom") - view.box(plot+" .first .exact", "top")) / view.box(plot, "height")
	if math.Abs(drawn-peak) > top/50 {
		view.t.Errorf("the line reaches %.0f records a second, want %.0f", drawn, peak)
	}
	if share := view.box(plot+" .first .exact", "width") / view.box(plot, "width"); share > 0.5 {
		view.t.Errorf("the line covers %.0f%% of five minutes, although the cluster has just started", 100*share)
	}
	along := view.number("((all) => (all.indexOf(Math.max(...all)) + 0.5) / all.length)(" + values + ")")
	view.mouse(input.DispatchMouseEventParams{Type: "mouseMoved", X: view.box(plot, "left") + along*view.box(plot, "width"), Y: view.box(plot, "top") + 20})
	view.await("#readout", fmt.Sprintf("Produce: %.0f", peak))
}

// barsAreInProportion kills a follower, which the leader then sees 50 offsets behind on an axis of 100.
func barsAreInProportion(lab, view tab, topic string, write func(int)) (follower string) {
	view.open("/topics/" + topic + "/0")
	leader := view.await(".stats a")
	follower = map[bool]string{true: "2", false: "3"}[leader == "3"]
	view.await("#replica-"+follower, "3,100")
	lab.press("kill", follower, "killed")
	write(50)
	view.await("#replica-"+leader, "3,150")
	view.await("#replica-"+follower, "50 behind")
	for id, want := range map[string]float64{leader: 1, follower: 0.5} {
		if got := view.box("#replica-"+id+" .bar.ahead", "width") / view.box("#replica-"+id+" .track", "width"); math.Abs(got-want) > 0.01 {
			view.t.Errorf("the bar of broker %s fills %.2f of its track, want %.2f", id, got, want)
		}
	}
	return follower
}

func columnsFitAPhone(view tab) {
	shop.Check(view.t, chromedp.Do(view.ctx, chromedp.EmulateViewport(360, 720)))
	for path, text := range map[string]string{"/topics": "at least", "/groups": "3,143", "/group?id=billing-of-the-european-warehouses": "3,143"} {
		view.open(path)
		view.await("tbody", text)
		view.checkColumns(path)
	}
}

func statesStayWholeOnAPhone(lab, view tab, broker string) {
	lab.press("stop", broker, "stopped")
	view.open("/problems/partitions?of=broker_down-" + broker)
	view.await("tbody", "under-replicated")
	view.checkColumns("the partitions of a finding")
	if height := view.box("tbody .badge", "height"); height > 40 {
		view.t.Errorf("a state is %.0f px high, which is more than two lines", height)
	}
}

// checkColumns checks that the name, the state and the main figure of the first list are on a phone's screen.
func (b tab) checkColumns(name string) {
	b.t.Helper()
	if right, edge := b.box("tbody td:nth-child(3)", "right"), b.box(".scroll", "right"); right > edge+0.5 || edge > 360 {
		b.t.Errorf("%s: the third column ends at %.0f px, and its card at %.0f px", name, right, edge)
	}
}

// doubleClickStarts clicks Start, and once the page has changed, clicks the same place again.
func doubleClickStarts(lab tab, node string) {
	card := "#node-" + node
	x, y := lab.box(card+" [value=start]", "left")+10, lab.box(card+" [value=start]", "top")+10
	for _, count := range []int64{1, 2} {
		lab.mouse(input.DispatchMouseEventParams{Type: "mousePressed", X: x, Y: y, Button: "left", ClickCount: count})
		lab.mouse(input.DispatchMouseEventParams{Type: "mouseReleased", X: x, Y: y, Button: "left", ClickCount: count})
		lab.await(card + " [value=kill]")
	}
	if under := lab.eval(fmt.Sprintf("document.elementFromPoint(%v, %v).textContent", x, y)); under != "start" {
		lab.t.Errorf("%q has taken the place of Start", under)
	}
	lab.await(card+" h2", "running")
}
