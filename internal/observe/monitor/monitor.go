package monitor

import (
	"fmt"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/net/netutil"

	"github.com/ottla-io/ottla/internal/env/bind"
	"github.com/ottla-io/ottla/internal/observe/inspect"
)

// Paths of the HTTP listener.
const (
	// HealthPath answers 200 as long as the process does its work. A node that cannot go on ends.
	HealthPath = "/healthz"
	// ReadyPath answers 200 if the node is ready, else 503 with the reason.
	ReadyPath = "/readyz"
	// InSyncPath is like ReadyPath, but after a start it also waits for the node's replicas.
	InSyncPath = "/insyncz"
	// MetricsPath has the metrics.
	MetricsPath = "/metrics"
)

// maxConnections keeps HTTP clients within the descriptors that the node reserves.
const maxConnections = 64

// Monitor is an HTTP listener beside a node.
type Monitor struct {
	Addr string // host:port, the port filled in

	server http.Server
	ended  chan struct{}
}

// StrictParameter makes InSyncPath fail also after the node has stopped waiting for a replica.
const StrictParameter = "strict"

// Open listens on host:port. Errors: the port is in use, or the address none of this machine.
func Open(i *inspect.Inspector, addr string) (*Monitor, error) {
	l, err := bind.Listen(addr)
	if err != nil {
		return nil, fmt.Errorf("listen for HTTP on ottla.http.listener: %w", err)
	}
	m := &Monitor{Addr: l.Addr().String(), ended: make(chan struct{})}
	m.server = http.Server{Handler: Handler(i), WriteTimeout: time.Minute, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10}
	go func() {
		defer close(m.ended)
		_ = m.server.Serve(netutil.LimitListener(l, maxConnections)) // until Close
	}()
	return m, nil
}

// Close ends the listener and its connections.
func (m *Monitor) Close() {
	_ = m.server.Close()
	<-m.ended
}

// Handler answers about a node.
func Handler(i *inspect.Inspector) http.Handler {
	n := i.Node()
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+HealthPath, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.Handle("GET "+ReadyPath, readinessHandler(n.NotReady))
	mux.HandleFunc("GET "+InSyncPath, func(w http.ResponseWriter, r *http.Request) {
		check := n.NotInSync
		if r.URL.Query().Has(StrictParameter) {
			check = n.NotCaughtUp
		}
		readinessHandler(check)(w, r)
	})
	mux.Handle("GET "+MetricsPath, metricsHandler(i))
	if n.Config().Bool("ottla.http.pprof.enable") { // without cmdline: overrides may hold passwords
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
		mux.Handle("GET /debug/pprof/mutex", whileSampling(pprof.Handler("mutex")))
		mux.Handle("GET /debug/pprof/block", whileSampling(pprof.Handler("block")))
	}
	return mux
}

func readinessHandler(notReady func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := notReady(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	}
}

// maxScrapes bounds the scrapes in memory. Further ones wait.
const maxScrapes = 4

func metricsHandler(i *inspect.Inspector) http.Handler {
	runtime := prometheus.NewRegistry()
	runtime.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	c := newCollector(i)
	slots := make(chan struct{}, maxScrapes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			c.scrape(w, r, runtime)
		case <-r.Context().Done():
		}
	})
}

// scrape always responds in uncompressed text, to which it can append the partitions. gzip would
// also take more CPU than all the rest.
func (c *collector) scrape(w http.ResponseWriter, r *http.Request, runtime prometheus.Gatherer) {
	e := c.collectWithoutHanging()
	gather := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := runtime.Gather()
		return append(e.gathered(), families...), err
	})
	r = r.Clone(r.Context())
	r.Header.Set("Accept", "text/plain; version=0.0.4")
	promhttp.HandlerFor(gather, promhttp.HandlerOpts{DisableCompression: true, ErrorHandling: promhttp.ContinueOnError}).ServeHTTP(w, r)
	_ = e.writePartitions(w) // the scraper may be gone
}

func newCollector(i *inspect.Inspector) *collector {
	return &collector{
		n: i.Node(), inspector: i, opened: i.Node().Env().Monotonic(), collecting: make(chan struct{}, maxScrapes),
		connections: map[string]*connectionRates{},
	}
}

// Families lists the metrics of a node, also those without samples, but not the library's.
func Families(i *inspect.Inspector) []Family {
	var e exposition
	newCollector(i).collect(&e)
	return e.declared
}
