package monitor

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/net/netutil"

	"github.com/ottla-io/ottla/internal/backup"
	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env/bind"
)

const maxBackupConnections = 64

// Backup serves the last status of `ottla backup run`, which is no node.
type Backup struct {
	Interval time.Duration
	Status   atomic.Pointer[backup.Status]
}

// backupFigures are the values of one scrape.
type backupFigures struct {
	backup.Status
	checkpointMs, restorableMs, missedMs int64
	topics, lacking                      int
	hasStaleGroups                       bool
}

func (m *Backup) figures() (f backupFigures) {
	if status := m.Status.Load(); status != nil {
		f.Status = *status
	}
	if f.Last == nil {
		return f
	}
	f.checkpointMs, f.restorableMs, f.topics = f.Last.TimeMs, f.Last.TimeMs, len(f.Last.State.Topics)
	f.hasStaleGroups = f.Last.Stale[archive.Groups] != ""
	for _, t := range f.Last.State.Topics {
		if f.missedMs = max(f.missedMs, t.MissedMs); t.Lacks != "" {
			f.restorableMs, f.lacking = min(f.restorableMs, t.WholeMs), f.lacking+1
		}
	}
	return f
}

// Describe implements prometheus.Collector.
func (m *Backup) Describe(descs chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, descs) }

// Collect implements prometheus.Collector.
func (m *Backup) Collect(samples chan<- prometheus.Metric) {
	m.each(func(f Family, value float64) {
		kind := prometheus.GaugeValue
		if f.Type == counter {
			kind = prometheus.CounterValue
		}
		samples <- prometheus.MustNewConstMetric(prometheus.NewDesc(f.Name, f.Help, nil, nil), kind, value)
	})
}

// Families describes the backup's metrics.
func (m *Backup) Families() (all []Family) {
	m.each(func(f Family, _ float64) { all = append(all, f) })
	return all
}

func (m *Backup) each(visit func(f Family, value float64)) {
	f := m.figures()
	add := func(kind dto.MetricType, name string, value float64, help string) {
		visit(Family{Name: "ottla_backup_" + name, Help: help, Type: kind}, value)
	}
	var staleGroups float64
	if f.hasStaleGroups {
		staleGroups = 1
	}
	add(gauge, "interval_seconds", m.Interval.Seconds(), "The time between checkpoints.")
	add(gauge, "checkpoint_timestamp_seconds", float64(f.checkpointMs)/1e3, "The time of the newest checkpoint, or 0.")
	add(gauge, "restorable_timestamp_seconds", float64(f.restorableMs)/1e3, "The time up to which every topic can be restored, or 0.")
	add(gauge, "missed_timestamp_seconds", float64(f.missedMs)/1e3, "When the backup last found that records were deleted before it had them, or 0.")
	add(gauge, "topics", float64(f.topics), "The topics in the newest checkpoint.")
	add(gauge, "incomplete_topics", float64(f.lacking), "The topics of which the newest checkpoint lacks a part.")
	add(gauge, "stale_groups", staleGroups, "1 if the newest checkpoint has older offsets for some group.")
	add(counter, "checkpoints_total", float64(f.Checkpoints), "Checkpoints written.")
	add(counter, "failures_total", float64(f.Failures), "Attempts at a checkpoint that have failed.")
	add(counter, "stored_bytes_total", float64(f.Bytes), "Bytes of records stored.")
	add(counter, "missed_offsets_total", float64(f.MissedOffsets), "Offsets that the cluster deleted before the backup had them.")
	add(counter, "forced_copies_total", float64(f.FullCopies), "Partitions copied anew after a truncation, or after a long absence from a compacted topic.")
}

// Serve opens the endpoint /metrics.
func (m *Backup) Serve(addr string) (stop func(), _ error) {
	listener, err := bind.Listen(addr)
	if err != nil {
		return nil, fmt.Errorf("--metrics-listener: %w", err)
	}
	registry, mux := prometheus.NewRegistry(), http.NewServeMux()
	registry.MustRegister(m, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: 5 * time.Minute}
	go func() { _ = server.Serve(netutil.LimitListener(listener, maxBackupConnections)) }() // until Close
	return func() { _ = server.Close() }, nil
}
