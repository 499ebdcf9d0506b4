package console

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/bind"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// ListenerKey is the setting that opens a console.
const ListenerKey = "ottla.console.listener"

// These bound what viewers can cost a node.
const (
	maxConnections = 256
	maxRenders     = 2
	maxSearches    = 4
	maxUnsentBytes = 16 << 20 // of pages that viewers have not read yet
	queueTimeout   = 5 * time.Second
	writeTimeout   = 20 * time.Second
)

// Options describe a console.
type Options struct {
	// Listener is host:port, with https:// in front for TLS.
	Listener string
	// Node returns the node through which the console sees the cluster now.
	Node func() *inspect.Inspector
	// Lab enables the lab page; it may be nil.
	Lab Lab
	// LabToken replaces the login in calls of the lab's API, for the program that has started the cluster.
	LabToken string
}

// Console is an open console.
type Console struct {
	URL string

	o       Options
	exposed bool     // other machines can reach it, directly or through a proxy
	hosts   []string // the names that requests may use
	server  http.Server
	ended   chan struct{}

	renders      chan struct{}
	searches     chan struct{} // in place of renders, because a search waits for the leaders for seconds
	unsent       atomic.Int64
	logins       *logins
	watcher      watcher
	journal      journal
	census       censusCache
	applications applicationsCache
	rates        rates
	hours        hourCache
	policies     topicpolicy.Cache
}

// Open listens and serves until Close.
func Open(o Options) (*Console, error) {
	n := o.Node().Node()
	c := &Console{o: o, ended: make(chan struct{}), renders: make(chan struct{}, maxRenders), searches: make(chan struct{}, maxSearches)}
	c.journal.reading = make(chan struct{}, 1)
	l, err := c.listen(n.Config())
	if err != nil {
		return nil, fmt.Errorf("%s=%s: %w", ListenerKey, o.Listener, err)
	}
	c.server = http.Server{
		Handler: c.guard(c.routes()), ErrorLog: slog.NewLogLogger(c.log().Handler(), slog.LevelDebug), MaxHeaderBytes: 64 << 10,
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: writeTimeout, WriteTimeout: writeTimeout, IdleTimeout: 10 * time.Second,
	}
	go func() {
		defer close(c.ended)
		_ = c.server.Serve(l) // until Close
	}()
	return c, nil
}

// OpenOn opens the console of one node.
func OpenOn(i *inspect.Inspector, listener string) (*Console, error) {
	return Open(Options{Listener: listener, Node: func() *inspect.Inspector { return i }})
}

func (c *Console) log() *slog.Logger { return c.o.Node().Node().Env().Logger() }

// Close closes the listener and its connections.
func (c *Console) Close() {
	_ = c.server.Close()
	<-c.ended
}

func (c *Console) listen(cfg *config.Node) (net.Listener, error) {
	e, err := newEndpoint(cfg, c.o.Listener, c.log())
	if err != nil {
		return nil, err
	}
	l, err := bind.Listen(net.JoinHostPort(e.host, e.port))
	if err != nil {
		return nil, err
	}
	bound := l.Addr().(*net.TCPAddr)
	c.expose(cfg, cfg.List(hostsKey), e.host, bound.IP.IsLoopback())
	if bound.IP.IsUnspecified() {
		e.host = "localhost"
	}
	c.URL, c.logins = e.scheme+"://"+net.JoinHostPort(e.host, strconv.Itoa(bound.Port)), newLogins(bound.Port)
	if l = netutil.LimitListener(l, maxConnections); e.tls != nil {
		return tls.NewListener(l, e.tls), nil
	}
	if !bound.IP.IsLoopback() {
		c.log().Warn("The console receives passwords without TLS; prefix its listener with https://", "key", ListenerKey)
	}
	return l, nil
}

// expose decides under which names the console responds.
func (c *Console) expose(cfg *config.Node, aliases []string, host string, loopback bool) {
	c.hosts = []string{"localhost", host}
	for _, name := range aliases {
		c.hosts, c.exposed = append(c.hosts, hostname(name)), true
	}
	if loopback {
		return
	}
	machine, _ := os.Hostname() // without it, the other names remain
	c.hosts, c.exposed = append(c.hosts, machine), true
	for _, l := range cfg.AdvertisedListeners {
		c.hosts = append(c.hosts, l.Host)
	}
}

func hostname(hostPort string) string { return (&url.URL{Host: hostPort}).Hostname() }

// knowsHost stops DNS rebinding, which needs a name that the attacker controls.
func (c *Console) knowsHost(hostPort string) bool {
	name := hostname(hostPort)
	if ip, err := netip.ParseAddr(name); err == nil {
		return c.exposed || ip.IsLoopback()
	}
	return name != "" && slices.ContainsFunc(c.hosts, func(h string) bool { return strings.EqualFold(h, name) })
}

// sameOrigin lets other sites link to a page, and nothing else.
func sameOrigin(r *http.Request) bool {
	if origin := r.Header.Get("Origin"); origin != "" {
		u, err := url.Parse(origin)
		return err == nil && strings.EqualFold(u.Host, r.Host)
	}
	site := r.Header.Get("Sec-Fetch-Site")
	return site == "" || site == "same-origin" || site == "none" || r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Mode") == "navigate"
}

func (c *Console) guard(next http.Handler) http.Handler {
	const maxForm = 16 << 10
	next = http.MaxBytesHandler(next, maxForm)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		switch {
		case !c.knowsHost(r.Host):
			http.Error(w, "The console does not know this host name. Add it to ottla.console.hosts.", http.StatusMisdirectedRequest)
		case !sameOrigin(r):
			http.Error(w, "The request comes from another origin.", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
