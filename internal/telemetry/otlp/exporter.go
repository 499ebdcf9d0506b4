package otlp

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ottla-io/ottla/internal/telemetry"
)

const (
	postTimeout = 10 * time.Second
	// maxPendingBytes bounds the requests under way; each counts as at least minPostBytes.
	maxPendingBytes, minPostBytes = 32 << 20, 64 << 10
	warnInterval                  = time.Minute
)

var errMalformed = errors.New("the payload is not OTLP MetricsData of a usable size")

type exporter struct {
	endpoint string
	client   http.Client
	log      *slog.Logger
	pending  atomic.Int64
	warned   atomic.Int64 // the interval of the last warning
}

// NewExporter returns an Exporter that posts to a collector's metrics URL.
func NewExporter(endpoint string, log *slog.Logger) (telemetry.Exporter, error) {
	if u, err := url.Parse(endpoint); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("the value is not an http or https URL")
	}
	e := &exporter{endpoint: endpoint, client: http.Client{Timeout: postTimeout}, log: log}
	return e.export, nil
}

func (e *exporter) export(client telemetry.Labels, payload []byte) error {
	body, err := withLabels(payload, client)
	if err != nil {
		return err
	}
	cost := int64(max(len(body), minPostBytes))
	if e.pending.Add(cost) > maxPendingBytes {
		e.done(cost, errors.New("the collector does not keep up"))
	} else {
		go func() { e.done(cost, e.post(body)) }()
	}
	return nil
}

func (e *exporter) post(body []byte) error {
	resp, err := e.client.Post(e.endpoint, "application/x-protobuf", bytes.NewReader(body))
	if err != nil {
		return errors.Unwrap(err) // without the URL, which may hold a secret
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("the collector responded with status %d", resp.StatusCode)
	}
	return nil
}

func (e *exporter) done(cost int64, err error) {
	e.pending.Add(-cost)
	if interval := time.Now().Truncate(warnInterval).Unix(); err != nil && e.warned.Swap(interval) != interval { //nolint:forbidigo // not a core
		e.log.Warn("Client metrics were dropped", "err", err)
	}
}

// Field numbers of OTLP. MetricsData and ExportMetricsServiceRequest have the same encoding.
const (
	resourceMetricsField, resourceField, attributesField protowire.Number = 1, 1, 1
	keyField, valueField, stringValueField               protowire.Number = 1, 2, 1
)

func appendField(b []byte, field protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), value)
}

// withLabels adds the client's labels to the resource of each ResourceMetrics. Protobuf merges a
// message field that occurs twice, so the metrics themselves need no decoding.
func withLabels(payload []byte, client telemetry.Labels) (out []byte, err error) {
	var resource []byte
	for _, key := range slices.Sorted(maps.Keys(client)) {
		value := appendField(nil, stringValueField, bytes.ToValidUTF8([]byte(client[key]), []byte("?")))
		resource = appendField(resource, attributesField, appendField(appendField(nil, keyField, []byte(key)), valueField, value))
	}
	for len(payload) > 0 {
		field, kind, n := protowire.ConsumeTag(payload)
		if n < 0 || field != resourceMetricsField || kind != protowire.BytesType {
			return nil, errMalformed
		}
		metrics, size := protowire.ConsumeBytes(payload[n:])
		if size < 0 || len(out) > maxPendingBytes/4 {
			return nil, errMalformed
		}
		out = appendField(out, resourceMetricsField, appendField(slices.Clip(metrics), resourceField, resource))
		payload = payload[n+size:]
	}
	return out, nil
}
