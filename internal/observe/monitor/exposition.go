package monitor

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"

	"github.com/ottla-io/ottla/internal/structures/latency"
)

// exposition collects one scrape as the metric families that a prometheus.Gatherer returns. It
// bypasses prometheus.Registry, which hashes, checks and sorts every sample.
type exposition struct {
	families   []*dto.MetricFamily
	declared   []Family
	partitions []*partitionFamily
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

// partitionGauge declares a gauge of each partition. Its samples are most of a scrape, and are
// written by writePartitions: the library takes 1 µs and 200 bytes for each.
func (e *exposition) partitionGauge(name, help string) func(value int64, labels string) {
	const blockSize = 512
	e.declare(gauge, name, help, []string{"topic", "partition"})
	f := &partitionFamily{name: name, help: help}
	e.partitions = append(e.partitions, f)
	return func(value int64, labels string) {
		if n := len(f.blocks); n == 0 || len(f.blocks[n-1]) == blockSize {
			f.blocks = append(f.blocks, make([]partitionSample, 0, blockSize))
		}
		last := &f.blocks[len(f.blocks)-1]
		*last = append(*last, partitionSample{labels, value})
	}
}

type partitionFamily struct {
	name, help string
	blocks     [][]partitionSample // so that growing copies nothing
}

type partitionSample struct {
	labels string
	value  int64
}

func (e *exposition) writePartitions(w io.Writer) error {
	out := bufio.NewWriterSize(w, 128<<10)
	for _, f := range e.partitions {
		fmt.Fprintf(out, "# HELP %s %s\n# TYPE %[1]s gauge\n", f.name, f.help)
		for _, block := range f.blocks {
			for _, s := range block {
				line := append(append(out.AvailableBuffer(), f.name...), s.labels...)
				_, _ = out.Write(append(strconv.AppendInt(line, s.value, 10), '\n')) // Flush has the error
			}
		}
	}
	return out.Flush()
}

// labelsOf is the text between the name and the value of a partitionGauge.
func labelsOf(topic string, partition int32) string {
	return `{topic="` + labelEscapes.Replace(validLabel(topic)) + `",partition="` + strconv.Itoa(int(partition)) + `"} `
}

var labelEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)

// validLabel quotes invalid UTF-8, for which Prometheus would reject the whole scrape.
func validLabel(v string) string {
	if !utf8.ValidString(v) {
		return strconv.Quote(v)
	}
	return v
}

func pairs(names []string, values ...string) []*dto.LabelPair {
	out := make([]*dto.LabelPair, len(values))
	for i, v := range values {
		out[i] = &dto.LabelPair{Name: &names[i], Value: new(validLabel(v))}
	}
	return out
}

// quantiles are those of every summary.
var quantiles = []float64{0.5, 0.75, 0.95, 0.99, 0.999}

// summaries declares a histogram of Kafka's, in milliseconds. The function adds one member.
func (e *exposition) summaries(name, help string, labels ...string) func(s latency.Summary, values ...string) {
	f := e.declare(dto.MetricType_SUMMARY, name, help, labels)
	return func(s latency.Summary, values ...string) {
		out := &dto.Summary{SampleCount: new(uint64(s.Count)), SampleSum: new(s.SumMs)}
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
