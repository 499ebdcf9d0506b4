package monitor

import (
	"time"

	"github.com/ottla-io/ottla/internal/server"
)

// listeners reports connections by listener.
func (c *collector) listeners(e *exposition) {
	const prefix = "kafka_server_socket_server_metrics_"
	open := e.family(gauge, prefix+"connection_count", "Open connections.", "listener")
	created := e.family(counter, prefix+"connection_creation_total", "Accepted connections.", "listener")
	logins := e.family(counter, prefix+"successful_authentication_total", "Successful authentications and re-authentications.", "listener")
	failed := e.family(counter, prefix+"failed_authentication_total", "Failed TLS handshakes and SASL exchanges.", "listener")
	expired := e.family(counter, prefix+"expired_connections_killed_count", "Connections closed because their session expired.", "listener")
	software := e.family(gauge, prefix+"connections_software", "Open connections by client software, for up to 100 kinds.", "listener", "clientSoftwareName", "clientSoftwareVersion")
	creationRate := e.family(gauge, prefix+"connection_creation_rate", "Connections accepted per second.", "listener")
	closeRate := e.family(gauge, prefix+"connection_close_rate", "Connections closed per second.", "listener")
	for _, l := range c.n.Server().Listeners() {
		accepted, closed := c.connectionRatesOf(l)
		creationRate(accepted, l.Name)
		closeRate(closed, l.Name)
		open(float64(l.Open), l.Name)
		created(float64(l.Accepted), l.Name)
		logins(float64(l.Logins), l.Name)
		failed(float64(l.FailedLogins), l.Name)
		expired(float64(l.Expired), l.Name)
		for s, n := range l.Software {
			software(float64(n), l.Name, s.Name, s.Version)
		}
	}
}

type connectionRates struct{ accepted, closed rate }

func (c *collector) connectionRatesOf(l server.ListenerStats) (accepted, closed float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.connections[l.Name]
	if r == nil || l.Accepted < r.accepted.newer.count { // a listener that was added again counts from 0
		r = new(connectionRates)
		c.connections[l.Name] = r
	}
	now := c.n.Env().Monotonic() - c.opened
	return r.accepted.update(now, l.Accepted), max(r.closed.update(now, l.Accepted-int64(l.Open)), 0)
}

// quorumTraffic reports the records of the metadata log and the requests that the quorum sends.
func (c *collector) quorumTraffic(e *exposition) {
	counts := &c.n.Quorum().Counters
	const channel = "kafka_server_raftchannelmetrics_"
	e.counter(channel+"request_total", "Requests that this node sent to voters.", counts.Channel.Requests.Load())
	e.counter(channel+"response_total", "Responses that this node received from voters.", counts.Channel.Responses.Load())
	e.counter(channel+"outgoing_byte_total", "Bytes of the requests to voters.", counts.Channel.BytesOut.Load())
	e.counter(channel+"incoming_byte_total", "Bytes of the responses from voters.", counts.Channel.BytesIn.Load())
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.n.Env().Monotonic() - c.opened
	e.gauge("kafka_server_raftmetrics_append_records_rate", "Metadata records per second appended as the leader.", c.appended.update(now, counts.Appended.Load()))
	e.gauge("kafka_server_raftmetrics_fetch_records_rate", "Metadata records per second fetched from the leader.", c.fetched.update(now, counts.Fetched.Load()))
}

// rateWindow is Kafka's default for metrics.sample.window.ms.
const rateWindow = 30 * time.Second

// rate derives a rate from a counter that is read only at scrapes. It covers at least one window.
type rate struct{ older, newer reading }

type reading struct {
	at    time.Duration
	count int64
}

func (r *rate) update(now time.Duration, count int64) float64 {
	if now-r.newer.at >= rateWindow {
		r.older, r.newer = r.newer, reading{now, count}
	}
	return float64(count-r.older.count) / max(now-r.older.at, rateWindow).Seconds()
}
