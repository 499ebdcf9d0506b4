package requests

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestTelemetry(t *testing.T) {
	onlyOurs(t)
	t.Parallel()
	posts := make(chan string, 1)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !strings.Contains(string(body), "org.apache.kafka.producer") {
			return // a push before the first produce may be empty
		}
		select {
		case posts <- string(body):
		default:
		}
	}))
	defer collector.Close()
	n := start(t, "ottla.telemetry.otlp.url="+collector.URL, "telemetry.max.bytes=50000")
	const ofClientMetrics = 16
	n.put(ofClientMetrics, "apps", "metrics=org.apache.kafka.", "interval.ms=100", "match=client_id=bill.*")
	n.put(ofClientMetrics, "all", "metrics=b.,a.", "interval.ms=200000")
	n.becomes(ofClientMetrics, "all", "interval.ms", "200000")

	p := n.dial()
	get := func(id uuid.UUID) *protocol.GetTelemetrySubscriptionsResponse {
		return ask[*protocol.GetTelemetrySubscriptionsResponse](p, 0, &protocol.GetTelemetrySubscriptionsRequest{ClientInstanceId: id})
	}
	first := get(uuid.Zero)
	is(t, "subscription", fmt.Sprint(first.RequestedMetrics, first.PushIntervalMs, first.TelemetryMaxBytes), "[a. b.] 200000 50000")
	is(t, "second request", get(first.ClientInstanceId).ErrorCode, kerr.ThrottlingQuotaExceeded.Code)
	for want, pushes := range map[string][]protocol.PushTelemetryRequest{
		"NONE THROTTLING_QUOTA_EXCEEDED NONE INVALID_REQUEST": {{}, {}, {Terminating: true}, {Terminating: true}},
		"UNKNOWN_SUBSCRIPTION_ID":                             {{SubscriptionId: 1}},
		"UNSUPPORTED_COMPRESSION_TYPE":                        {{CompressionType: 5}},
		"TELEMETRY_TOO_LARGE":                                 {{Metrics: make([]byte, 50001)}},
		"INVALID_RECORD INVALID_RECORD":                       {{Metrics: []byte("junk")}, {Metrics: []byte("junk"), CompressionType: 1, Terminating: true}},
	} {
		subscription := get(uuid.Zero)
		var got []string
		for _, push := range pushes {
			push.ClientInstanceId, push.SubscriptionId = subscription.ClientInstanceId, push.SubscriptionId^subscription.SubscriptionId
			got = append(got, kerr.Name(ask[*protocol.PushTelemetryResponse](p, 0, &push).ErrorCode))
		}
		is(t, "pushes", strings.Join(got, " "), want)
	}

	n.create("t", 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Bootstrap), kgo.ClientID("billing"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	is(t, "produce", client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(), nil)
	select {
	case body := <-posts:
		if !strings.Contains(body, "\n\x09client_id\x12\x09\n\x07billing") {
			t.Errorf("the collector got %q", body)
		}
	case <-time.After(patience / 2):
		t.Error("the collector got nothing")
	}
}
