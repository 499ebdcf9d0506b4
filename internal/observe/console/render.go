package console

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	durations "github.com/ottla-io/ottla/internal/duration"
	quantity "github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

//go:embed static templates
var assets embed.FS

// templates are parsed for the first viewer, not when the node starts.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"num": number[int64], "count": number[int], "plural": plural, "bytes": byteSize, "byteRate": byteRate, "duration": duration,
		"ids": explain.IDs, "clock": clock, "date": date, "ago": ago, "clip": inspect.Clip, "lower": strings.ToLower, "percent": percent[int64],
		"numOf": amountHTML(number[int64]), "bytesOf": amountHTML(byteSize), "rateOf": amountHTML(bytesPerSecond), "timeOf": timeOf,
		"brief": brief, "millis": millis, "host": host, "source": sourceText, "inUnits": inUnits, "tone": tone, "paragraphs": paragraphs,
	}).ParseFS(assets, "templates/*.html"))
})

type response struct {
	status                int
	contentType, location string
	body                  []byte
	download              *download // in place of the other fields
}

// provenance says whose view a page shows, and how old it is.
type provenance struct {
	Node           int32
	ClusterID      string
	MetadataOffset int64
	MetadataTime   int64
	Warning        string `json:",omitempty"`
}

// layout is the data of the template around each page.
type layout struct {
	Page    page
	From    provenance
	Content template.HTML
	Menu    []menuItem
	User    string
	JSON    string
}

type menuItem struct {
	Text, URL, Key string // the keys g and Key open it
	Current        bool
	Count          int
}

func (r *request) frame(p page) response {
	if p.download != nil {
		return response{download: p.download}
	}
	if p.redirect != "" {
		return response{status: http.StatusSeeOther, contentType: "text/plain", location: p.redirect}
	}
	n, status := r.node.Node(), cmp.Or(p.status, http.StatusOK)
	from := provenance{n.ID(), n.ClusterID(), r.img.Provenance.Offset, r.img.Provenance.Time, r.cluster.warning()}
	if r.wantsJSON() {
		body, err := json.Marshal(struct {
			provenance
			Data any
		}{from, p.data})
		if err != nil {
			return internalError(err.Error())
		}
		return response{status: status, contentType: "application/json", body: append(body, '\n')}
	}
	content := renderHTML(status, p.template, p.data)
	if content.status != status {
		return content
	}
	// html/template has escaped the content.
	return renderHTML(status, "layout", layout{p, from, template.HTML(content.body), r.menu(p), r.user, r.with("format", "json")})
}

func (r *request) menu(p page) (items []menuItem) {
	section := r.http.URL.Path
	if len(p.Parents) > 0 {
		section = p.Parents[0].URL
	}
	add := func(text, url, key string) { items = append(items, menuItem{text, url, key, url == section, 0}) }
	operator := r.access.MayCluster(acl.Describe)
	if operator {
		add("Overview", "/", "o")
		add("Problems", "/problems", "p")
		items[1].Count = r.countSerious()
		add("Quorum", "/quorum", "q")
		add("Metadata log", "/metadata-log", "m")
		add("Brokers", "/brokers", "b")
		add("Balance", "/balance", "a")
		if len(r.mirrorLedger()) > 0 {
			add("Mirrors", "/mirrors", "i")
		}
	}
	add("Topics", "/topics", "t")
	add("Groups", "/groups", "g")
	add("Transactions", "/transactions", "x")
	if operator && r.c.o.Lab != nil {
		add("Lab", "/lab", "l")
	}
	return items
}

func renderHTML[T any](status int, name string, data T) response {
	var b bytes.Buffer
	if err := templates().ExecuteTemplate(&b, name, data); err != nil {
		return internalError(err.Error())
	}
	return response{status: status, contentType: "text/html; charset=utf-8", body: b.Bytes()}
}

func internalError(what string) response {
	return response{status: http.StatusInternalServerError, contentType: "text/plain; charset=utf-8", body: []byte("The page failed: " + what + "\n")}
}

// unknown is shown for a negative number.
const unknown = "–"

func number[N int | int64](n N) string {
	if n < 0 {
		return unknown
	}
	s := strconv.FormatInt(int64(n), 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return number(n) + " " + noun
}

func byteSize(n int64) string {
	if n < 0 {
		return unknown
	}
	return quantity.Bytes(n)
}

func byteRate(n int64) string {
	if n < 0 {
		return unknown
	}
	return byteSize(n) + "/s"
}

func duration(d time.Duration) string {
	switch {
	case d < 0:
		return unknown
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.1f ms", d.Seconds()*1000)
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.1f h", d.Hours())
	}
	return fmt.Sprintf("%.0f days", d.Hours()/24)
}

func millis(ms int32) string { return duration(durations.Millis(ms)) }

// host drops the slash that Kafka's protocol has in front of a member's address.
func host(address string) string { return strings.TrimPrefix(address, "/") }

// ago, clock and date take milliseconds since 1970.
func ago(ms int64) string {
	if ms <= 0 {
		return unknown
	}
	return duration(max(time.Since(time.UnixMilli(ms)), 0))
}

func clock(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04:05.000") }

func date(ms int64) string {
	if ms < 0 {
		return unknown
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000")
}

// percent is an SVG length.
func percent[N ~int | ~int64](part, whole N) string {
	return fmt.Sprintf("%.2f%%", min(max(100*float64(part)/float64(max(whole, 1)), 0), 100))
}

// tone is the CSS class of a state.
func tone(state string) string {
	if strings.HasPrefix(state, "no response") {
		return "bad"
	}
	switch state {
	case "Stable", "CompleteCommit", "Follower", "running", "unfenced", "in sync":
		return "good"
	case "Leader", "leader", "Ongoing":
		return "accent"
	case "fenced", "offline", "unwritable", "under min ISR", "killed", "log directory offline", string(inspect.Stuck), string(inspect.Stopped):
		return "bad"
	case "Empty", "Dead", "CompleteAbort", "stopped", "no members", "no workers", "has just started", inspect.ErrUnsupported.Error():
		return "plain"
	}
	return "warn"
}
