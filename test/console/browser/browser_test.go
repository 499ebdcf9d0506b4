package browser

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

var screenshots = flag.String("screenshots", "", "a `directory` for screenshots in light, dark and narrow")

func TestMain(m *testing.M) { servertest.Main(m) }

// startCluster runs the command as a user does, and reads the addresses that it prints.
func startCluster(t *testing.T, dir string, flags ...string) (console, bootstrap string) {
	cmd := exec.CommandContext(t.Context(), servertest.Binary(t), "cluster", "--port", "0", "--data", dir,
		"--override", "broker.session.timeout.ms=4000", "--override", "broker.heartbeat.interval.ms=500",
		"--override", "offsets.topic.num.partitions=3", "--override", "transaction.state.log.num.partitions=3")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Stderr, cmd.WaitDelay, cmd.Cancel = os.Stderr, time.Minute, func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := cmd.StdoutPipe()
	shop.Check(t, err)
	shop.Check(t, cmd.Start())
	t.Cleanup(func() {
		if _ = cmd.Wait(); !cmd.ProcessState.Success() {
			t.Errorf("ottla cluster: %v", cmd.ProcessState)
		}
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if _, at, ok := strings.Cut(lines.Text(), "The console is at "); ok {
			console = at
		}
		if to, ok := strings.CutPrefix(lines.Text(), "Clients connect to "); ok {
			return console, to
		}
	}
	t.Fatal("the cluster did not start")
	return "", ""
}

// tab is a browser window on the console.
type tab struct {
	t    *testing.T
	ctx  context.Context
	base string
}

func startBrowser(t *testing.T, base string) (first, second tab) {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.Flag("no-sandbox", os.Geteuid() == 0))
	ctx, cancel := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(cancel)
	open := func(options ...chromedp.ContextOption) tab {
		ctx, cancel = chromedp.NewContext(ctx, options...)
		t.Cleanup(cancel)
		shop.Check(t, chromedp.Do(ctx, chromedp.EmulateViewport(1280, 720)))
		return tab{t, ctx, base}
	}
	return open(), open(chromedp.WithNewWindow(true))
}

func (b tab) open(path string) {
	b.t.Helper()
	shop.Check(b.t, chromedp.Do(b.ctx, chromedp.Navigate(b.base+path)))
}

func (b tab) eval(script string) string {
	b.t.Helper()
	text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("String("+script+")"))
	shop.Check(b.t, err)
	return text
}

// await returns the text of an element once it has all parts. It never reloads the page.
func (b tab) await(selector string, parts ...string) (text string) {
	b.t.Helper()
	shop.Eventually(b.t, func() (err error) {
		text, err = chromedp.Run(b.ctx, chromedp.Evaluate[string](fmt.Sprintf("document.querySelector(%q).textContent", selector)))
		if err != nil || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
			return fmt.Errorf("%s lacks one of %q (%w): %s", selector, parts, err, strings.Join(strings.Fields(text), " "))
		}
		return nil
	})
	return text
}

// press clicks a button of the lab page.
func (b tab) press(action, node, state string) {
	b.t.Helper()
	button := fmt.Sprintf("#node-%s [value=%s]", node, action)
	b.await(button)
	b.eval(fmt.Sprintf("document.querySelector(%q).click()", button))
	b.await("#node-"+node, state)
}

// inspect checks that the page fits a phone, has no element from a client and loaded nothing from outside.
func (b tab) inspect(name string) {
	b.t.Helper()
	b.screenshot(name+"-light", "light", 1280)
	b.screenshot(name+"-dark", "dark", 1280)
	b.screenshot(name+"-narrow-dark", "dark", 360)
	b.screenshot(name+"-narrow", "light", 360)
	shop.Check(b.t, chromedp.Do(b.ctx, chromedp.EmulateViewport(360, 720)))
	for _, flaw := range []string{
		`document.documentElement.scrollWidth > 360`, `document.querySelector("main img, main script") !== null`,
		`performance.getEntriesByType("resource").some((r) => !r.name.startsWith(location.origin))`,
	} {
		if b.eval(flaw) != "false" {
			b.t.Errorf("%s: %s", name, flaw)
		}
	}
}

func (b tab) screenshot(name, scheme string, width int64) {
	if *screenshots == "" {
		return
	}
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	shop.Check(b.t, err)
	shop.Check(b.t, chromedp.Do(b.ctx, chromedp.EmulateViewport(width, 900)))
	height := min(int64(b.number("document.documentElement.scrollHeight")), 2400)
	shop.Check(b.t, chromedp.Do(b.ctx, chromedp.EmulateViewport(width, height)))
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	shop.Check(b.t, err)
	shop.Check(b.t, os.WriteFile(filepath.Join(*screenshots, name+".png"), png, 0o644))
}

// TestConsole breaks the cluster in one window and watches it in another.
func TestConsole(t *testing.T) {
	console, bootstrap := startCluster(t, t.TempDir())
	shop.Run(t, bootstrap)
	lab, view := startBrowser(t, console)
	lab.open("/lab")
	markupStaysText(view)
	long := strings.Repeat("n", 249)
	shop.CreateTopic(t, shop.Client(t, bootstrap), long, 1)
	view.open("/topics")
	view.await("tbody", long)
	view.open("/topics/" + long + "/0")
	view.inspect("long-name")
	typingSurvivesUpdates(view)
	leader := killActiveController(lab, view)
	freezeFollower(lab, view)

	lab.press("kill", leader, "killed")
	view.await("#warning", "The quorum is lost: 1 of 3 voters respond")
	for name, path := range shop.Pages {
		view.open(path)
		view.await("#warning", "The quorum is lost")
		if title := view.await("h1"); strings.Contains(title, "Not Found") {
			t.Errorf("%s: %s", path, title)
		}
		view.inspect("lost-" + name)
	}
}

func markupStaysText(view tab) {
	view.open("/groups")
	view.await("td", shop.Markup)
	for _, path := range []string{"/topics/reviews/0/records", "/group?id=" + url.QueryEscape(shop.Markup)} {
		view.open(path)
		view.await("tbody", shop.Markup)
		view.inspect("markup")
	}
}

func typingSurvivesUpdates(view tab) {
	view.open("/")
	view.await("#content", "3 of 3 voters; 3 of 3 brokers serving")
	view.inspect("healthy")
	shop.Check(view.t, chromedp.Do(view.ctx, chromedp.KeyEvent("gm")))
	view.await("h1", "Metadata log")
	view.awaitUpdate()
	view.eval(`(row = document.querySelector("#committed details")).open = true`)
	// The driver would type the slash in spite of preventDefault.
	view.eval(`document.body.dispatchEvent(new KeyboardEvent("keydown", {key: "/", bubbles: true}))`)
	shop.Check(view.t, chromedp.Do(view.ctx, chromedp.KeyEvent("ord")))
	view.awaitUpdate()
	if got := view.eval("[document.activeElement.value, row.isConnected && row.open]"); got != "ord,true" {
		view.t.Errorf("input and open row after an update: %s", got)
	}
	view.inspect("open-record")
}

func (b tab) awaitUpdate() {
	before := b.await(".source")
	shop.Eventually(b.t, func() error {
		if b.await(".source") == before {
			return fmt.Errorf("the page stays at %q", before)
		}
		return nil
	})
}

func killActiveController(lab, view tab) (successor string) {
	view.open("/quorum")
	old, began := view.await("#leader", "10"), time.Now()
	lab.press("kill", old, "killed")
	shop.Eventually(view.t, func() error {
		if successor = view.await("#leader", "10"); successor == old {
			return fmt.Errorf("%s still leads", old)
		}
		return nil
	})
	view.await("#content", "Controller "+successor+" elected", "grants "+successor+" its pre-vote", "grants "+successor+" its vote", "follows "+successor)
	view.t.Logf("the page showed the election %v after the click", time.Since(began))
	view.await("#members", "no response for")
	view.inspect("election")
	return successor
}

func freezeFollower(lab, view tab) {
	view.open("/topics/orders/0")
	isr := strings.Split(view.await("#isr", "1", "2", "3"), ",")
	leader := view.await(".stats a")
	follower := isr[slices.IndexFunc(isr, func(id string) bool { return id != leader && id != "2" })]
	lab.press("freeze", follower, "frozen")
	view.await("#replicas", "no response for")
	view.inspect("frozen")
	view.await("#replica-"+follower, "out of sync", "behind")
	shrunk := view.await("#isr")
	if len(shrunk) != len("1,2") || strings.Contains(shrunk, follower) {
		view.t.Errorf("the ISR is %s after freezing %s", shrunk, follower)
	}
	view.await("#explanation", "Broker "+follower+" is fenced")
	view.inspect("shrunk")

	view.open("/metadata-log")
	fenced, changed := "broker "+follower+" was fenced", "orders-0: ISR "+strings.Join(isr, ",")+" → "+shrunk
	if log := view.await("#committed", fenced, changed); strings.Index(log, fenced) > strings.Index(log, changed) {
		view.t.Error("the fencing is not newer than the change of the partition")
	}
}

func TestLogin(t *testing.T) {
	dir := t.TempDir()
	console, _ := startCluster(t, dir, "--secure")
	client, err := os.ReadFile(filepath.Join(dir, "client.properties"))
	shop.Check(t, err)
	password := regexp.MustCompile(`password="(.*)"`).FindSubmatch(client)[1]
	_, view := startBrowser(t, console)
	view.open("/brokers")
	view.screenshot("login", "light", 1280)
	view.eval(fmt.Sprintf(`(f = document.forms[0], f.user.value = "admin", f.password.value = %q, f.requestSubmit())`, password))
	view.await("#broker-3", "of session left")
	view.inspect("logged-in")
	view.eval(`document.querySelector(".user button").click()`)
	view.await("button", "Log in")
}
