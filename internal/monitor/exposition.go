package monitor

import (
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"

	"github.com/ottla-io/ottla/internal/latency"
)

// exposition collects one scrape as the metric families that a prometheus.Gatherer returns. It
// bypasses prometheus.Registry, which hashes, checks and sorts every sample of every partition.
type exposition struct {
	families []*dto.MetricFamily
	declared []Family
}

// Family describes a metric.
type Family struct {
	Name, Help string
	Type       dto.MetricType
	Labels     []string
}

const (
	gauge   = dto.MetricType_GAUGE
	counter = dto.MetricType_COUNTER
)

// gathered returns the families that have samples.
func (e *exposition) gathered() []*dto.MetricFamily {
	return slices.DeleteFunc(e.families, func(f *dto.MetricFamily) bool { return len(f.Metric) == 0 })
}

func (e *exposition) declare(kind dto.MetricType, name, help string, labels []string) *dto.MetricFamily {
	f := &dto.MetricFamily{Name: &name, Help: &help, Type: &kind}
	e.families, e.declared = append(e.families, f), append(e.declared, Family{name, help, kind, labels})
	return f
}

func (e *exposition) gauge(name, help string, value float64) { e.family(gauge, name, help)(value) }

func (e *exposition) counter(name, help string, value int64) {
	e.family(counter, name, help)(float64(value))
}

// family declares a gauge or a counter. The function adds a sample with the values of the labels;
// without values it adds the total, which has no labels.
func (e *exposition) family(kind dto.MetricType, name, help string, labels ...string) func(value float64, values ...string) {
	f := e.declare(kind, name, help, labels)
	return func(value float64, values ...string) {
		m := &dto.Metric{Label: pairs(labels, values...)}
		if kind == counter {
			m.Counter = &dto.Counter{Value: &value}
		} else {
			m.Gauge = &dto.Gauge{Value: &value}
		}
		f.Metric = append(f.Metric, m)
	}
}

var partitionLabels = []string{"topic", "partition"}

// partitionGauge is family for a gauge of each partition. Families share the labels, and samples
// are allocated in blocks.
func (e *exposition) partitionGauge(name, help string) func(value int64, labels []*dto.LabelPair) {
	type sample struct {
		metric dto.Metric
		gauge  dto.Gauge
		value  float64
	}
	f := e.declare(gauge, name, help, partitionLabels)
	var block []sample
	return func(value int64, labels []*dto.LabelPair) {
		if len(block) == 0 {
			block = make([]sample, 128)
		}
		s := &block[0]
		block = block[1:]
		s.value, s.gauge.Value, s.metric.Gauge, s.metric.Label = float64(value), &s.value, &s.gauge, labels
		f.Metric = append(f.Metric, &s.metric)
	}
}

func labelsOf(topic string, partition int32) []*dto.LabelPair {
	return pairs(partitionLabels, topic, strconv.Itoa(int(partition)))
}

func pairs(names []string, values ...string) []*dto.LabelPair {
	out := make([]*dto.LabelPair, len(values))
	for i, v := range values {
		if !utf8.ValidString(v) { // Prometheus would reject the whole scrape
			v = strconv.Quote(v)
		}
		out[i] = &dto.LabelPair{Name: &names[i], Value: &v}
	}
	return out
}

// quantiles are those of every summary.
var quantiles = []float64{0.5, 0.75, 0.95, 0.99, 0.999}

// summaries declares a histogram of Kafka's, in milliseconds. The function adds one member.
func (e *exposition) summaries(name, help string, labels ...string) func(s latency.Summary, values ...string) {
	f := e.declare(dto.MetricType_SUMMARY, name, help, labels)
	return func(s latency.Summary, values ...string) {
		out := &dto.Summary{SampleCount: new(uint64(s.Count)), SampleSum: new(millis(s.Sum))}
		for i := range quantiles {
			out.Quantile = append(out.Quantile, &dto.Quantile{Quantile: &quantiles[i], Value: new(millis(s.Quantiles[i]))})
		}
		f.Metric = append(f.Metric, &dto.Metric{Label: pairs(labels, values...), Summary: out})
	}
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func flag(set bool) int64 {
	if set {
		return 1
	}
	return 0
}
