package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/rpc"
)

func (c *Console) routes() http.Handler {
	mux := http.NewServeMux()
	for pattern, build := range map[string]builder{
		"GET /{$}":                            (*request).home,
		"GET /overview":                       ofCluster((*request).overview),
		"GET /problems":                       ofCluster((*request).problemsPage),
		"GET /problems/partitions":            ofCluster((*request).affectedPartitions),
		"GET /quorum":                         ofCluster((*request).quorum),
		"GET /metadata-log":                   ofCluster((*request).metadataLog),
		"GET /brokers":                        ofCluster((*request).brokers),
		"GET /brokers/{id}":                   ofCluster((*request).broker),
		"GET /balance":                        ofCluster((*request).balance),
		"GET /mirrors":                        ofCluster((*request).mirrors),
		"GET /mirrors/plan":                   (*request).mirrorPlan,
		"GET /topics":                         (*request).topics,
		"GET /topics/{topic}":                 ofTopic(acl.Describe, (*request).topic),
		"GET /topics/{topic}/{index}":         ofPartition(acl.Describe, (*request).partition),
		"GET /topics/{topic}/{index}/records": ofPartition(acl.Read, (*request).records),
		"GET /search":                         (*request).search,
		"GET /groups":                         (*request).groups,
		"GET /group":                          (*request).group,
		"GET /transactions":                   (*request).transactions,
		"GET /lab":                            ofCluster((*request).lab),
		"POST /lab":                           (*request).labAction,
		"GET /":                               func(*request) page { return notFound("There is no such page.") },

		recordListRoute: ofTopic(acl.Read, (*request).recordList),
		"GET /topics/{topic}/{index}/records/{offset}":         ofRecord((*request).record),
		"GET /topics/{topic}/{index}/records/{offset}/{field}": ofRecord((*request).recordField),
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { c.serve(w, r, build) })
	}
	mux.Handle("GET /static/{file}", http.FileServerFS(assets))
	mux.Handle("GET /login", http.RedirectHandler("/", http.StatusSeeOther))
	mux.HandleFunc("POST /login", c.logIn)
	mux.HandleFunc("POST /logout", c.logOut)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { mux.ServeHTTP(w, withoutJSONSuffix(r)) })
}

// originalRequest is the context key of a request before withoutJSONSuffix.
type originalRequest struct{}

// withoutJSONSuffix turns PATH.json into PATH?format=json. It does not look at the topics, so that
// a response does not tell a stranger which exist.
func withoutJSONSuffix(r *http.Request) *http.Request {
	path, ok := strings.CutSuffix(r.URL.Path, ".json")
	if !ok || strings.TrimRight(path, ".") == "/topics/" {
		return r
	}
	r = r.Clone(context.WithValue(r.Context(), originalRequest{}, r))
	r.URL.Path, r.URL.RawPath, r.URL.RawQuery = path, "", "format=json&"+r.URL.RawQuery
	return r
}

// restoreTopicSuffix undoes withoutJSONSuffix if the suffix belongs to a topic that the viewer may see.
func (r *request) restoreTopicSuffix() {
	original, ok := r.ctx.Value(originalRequest{}).(*http.Request)
	if !ok {
		return
	}
	if name := strings.TrimPrefix(original.URL.Path, "/topics/"); r.img.Topics.ByName(name) != nil && r.mayTopic(acl.Describe, name) {
		r.http.URL, r.query = original.URL, original.URL.Query()
		r.http.SetPathValue("topic", name)
	}
}

// request is one page being built.
type request struct {
	c       *Console
	http    *http.Request
	ctx     context.Context
	query   url.Values
	user    string
	viewer  inspect.Viewer
	access  *rpc.Context
	node    *inspect.Inspector
	img     *image.Image
	cluster *snapshot

	explainer *explain.Ledger // see ledger
	judgement *judgement      // see judge
	refusal   string          // what is wrong with a parameter of a list or a chart; it replaces the page
}

type builder func(*request) page

// page is what a builder returns.
type page struct {
	Title    string
	Parents  []link
	Command  string // that shows the same
	Still    bool   // the browser does not refresh it
	template string
	data     any // of the template, and of the JSON form
	status   int
	redirect string
	download *download
}

type link struct{ Text, URL string }

type failure struct{ Error string }

func failed(status int, message string) page {
	return page{Title: http.StatusText(status), Still: true, template: "failure", data: failure{message}, status: status}
}

func notFound(message string) page { return failed(http.StatusNotFound, message) }

func (c *Console) serve(w http.ResponseWriter, hr *http.Request, build builder) {
	if err := hr.ParseForm(); err != nil { // here, so that a slow sender holds no render slot
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r := &request{c: c, http: hr, ctx: hr.Context(), query: hr.URL.Query(), node: c.o.Node()}
	if r.hasLabToken() {
		c.send(w, r.labCall())
		return
	}
	var err error
	switch r.user, err = c.authenticate(r.node.Node(), hr); {
	case errors.Is(err, errBusy):
		refuseBusy(w)
	case errors.Is(err, errNoUsers):
		http.Error(w, sentence(err.Error()), http.StatusServiceUnavailable)
	case err != nil && r.wantsJSON():
		w.Header().Set("WWW-Authenticate", `Basic realm="Ottla", charset="UTF-8"`)
		http.Error(w, "A user name and password are required.", http.StatusUnauthorized)
	case err != nil:
		c.askToLogIn(w, loginForm{Next: hr.URL.RequestURI(), Failure: whyLoggedOut(err)})
	case r.isLabCall():
		c.send(w, r.labCall())
	case !acquire(r.ctx, r.slots()):
		refuseBusy(w)
	default:
		c.send(w, r.render(build))
	}
}

func (r *request) slots() chan struct{} {
	if r.isSearch() {
		return r.c.searches
	}
	return r.c.renders
}

// render holds a slot. The slot then rests as long as it worked, so viewers get one CPU at most.
func (r *request) render(build builder) (out response) {
	const maxRest = 200 * time.Millisecond // longer renders have waited for a node
	slots := r.slots()
	defer func(began time.Time) {
		time.AfterFunc(min(time.Since(began), maxRest), func() { <-slots })
		if reason := recover(); reason != nil {
			r.c.log().Error("Console page failed", "path", r.http.URL.Path, "reason", reason, "stack", string(debug.Stack()))
			out = internalError("see the node's log")
		}
	}(time.Now())
	r.identify()
	r.cluster = r.c.watcher.snapshot(r.node)
	r.img = r.node.Node().Image()
	if a := r.node.Node().Authorizer(); a != nil && !a.Ready(r.viewer.Principal) {
		return r.frame(failed(http.StatusServiceUnavailable, "This node cannot check your rights now, because it has not loaded the ACLs. Start a majority of the controllers."))
	}
	r.restoreTopicSuffix()
	p := build(r)
	if r.refusal != "" {
		p = failed(http.StatusBadRequest, r.refusal)
	}
	return r.frame(p)
}

// identify sets the principal whose ACLs apply.
func (r *request) identify() {
	r.viewer = inspect.Viewer{Principal: "User:" + cmp.Or(r.user, "ANONYMOUS"), Address: r.http.RemoteAddr}
	r.access = r.node.Context(r.viewer)
}

func (c *Console) send(w http.ResponseWriter, out response) {
	size := int64(cap(out.body))
	if out.download != nil {
		size = int64(cap(out.download.piece.Bytes))
	}
	defer c.unsent.Add(-size)
	if c.unsent.Add(size) > maxUnsentBytes {
		refuseBusy(w)
		return
	}
	if out.download != nil {
		out.download.send(w)
		return
	}
	if out.location != "" {
		w.Header().Set("Location", out.location)
	}
	w.Header().Set("Content-Type", out.contentType)
	w.WriteHeader(out.status)
	_, _ = w.Write(out.body) // the viewer may be gone
}

func refuseBusy(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, "The console has too many viewers.", http.StatusServiceUnavailable)
}

func (r *request) wantsJSON() bool { return r.query.Get("format") == "json" }

// denied audits a decision, and returns the page that names the missing ACL.
func (r *request) denied(operation, resourceType int8, name string) (page, bool) {
	if r.access.Authorize(operation, resourceType, name) {
		return page{}, false
	}
	return failed(http.StatusForbidden, fmt.Sprintf("%s needs %s on %s %s.",
		r.viewer.Principal, acl.OperationText(operation), acl.ResourceText(resourceType), inspect.Clip(name))), true
}

func (r *request) mayTopic(operation int8, name string) bool {
	return r.access.May(operation, acl.ResourceTopic, name)
}

// ofCluster guards a page with Describe on the cluster.
func ofCluster(build builder) builder {
	return func(r *request) page {
		if p, denied := r.denied(acl.Describe, acl.ResourceCluster, acl.ClusterName); denied {
			return p
		}
		return build(r)
	}
}

// ofTopic checks the ACL first, so that the page does not tell whether a hidden topic exists.
func ofTopic(operation int8, build func(*request, *image.Topic) page) builder {
	return func(r *request) page {
		name := r.http.PathValue("topic")
		if p, denied := r.denied(operation, acl.ResourceTopic, name); denied {
			return p
		}
		if t := r.img.Topics.ByName(name); t != nil {
			return build(r, t)
		}
		return notFound("There is no topic " + inspect.Clip(name) + ".")
	}
}

func ofPartition(operation int8, build func(*request, *image.Topic, int32) page) builder {
	return ofTopic(operation, func(r *request, t *image.Topic) page {
		index, err := strconv.ParseInt(r.http.PathValue("index"), 10, 32)
		if err != nil || t.Partition(int32(index)) == nil {
			return notFound(fmt.Sprintf("Topic %s has the partitions 0 to %d.", t.Name, len(t.Partitions)-1))
		}
		return build(r, t, int32(index))
	})
}

// with returns this page's URL with one parameter changed.
func (r *request) with(key, value string) string {
	q := r.http.URL.Query()
	if q.Set(key, value); value == "" {
		q.Del(key)
	}
	return (&url.URL{Path: r.http.URL.Path, RawQuery: q.Encode()}).String()
}

// without returns this page's URL without some parameters.
func (r *request) without(keys ...string) string {
	q := r.http.URL.Query()
	for _, key := range keys {
		q.Del(key)
	}
	return (&url.URL{Path: r.http.URL.Path, RawQuery: q.Encode()}).String()
}

// command is a tool's command line, with a broker of this cluster after the tool's name.
func (r *request) command(tool string, args ...string) string {
	return strings.Join(slices.Concat([]string{"ottla", tool}, r.connectionFlags(), args), " ")
}

// connectionFlags lead a tool to a broker that is not fenced. The user has to supply the file that a secured listener needs.
func (r *request) connectionFlags() []string {
	address, isSecured := "HOST:PORT", false
	for b := range r.img.Cluster.Brokers() {
		if len(b.Endpoints) == 0 {
			continue
		}
		isSecured = b.Endpoints[0].SecurityProtocol != 0
		if !b.Fenced {
			address = b.Endpoints[0].Address()
			break
		}
	}
	if isSecured {
		return []string{"--bootstrap-server", address, "--command-config", "client.properties"}
	}
	return []string{"--bootstrap-server", address}
}
