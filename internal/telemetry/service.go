package telemetry

import (
	"maps"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// maxInstances bounds the clients that are remembered. A forgotten one just starts afresh.
	maxInstances = 16384
	// maxExpansion bounds a decompressed payload, as a multiple of telemetry.max.bytes.
	maxExpansion = 4
)

// Exporter delivers the metrics of clients.
type Exporter interface {
	// Export takes one OTLP MetricsData payload, which it must not keep. It must not block, and
	// fails only for a malformed payload.
	Export(client Labels, payload []byte) error
	Stats() ExportStats
	// Close drops what is not delivered yet.
	Close()
}

// ExportStats are the counters of an Exporter.
type ExportStats struct {
	Delivered, Dropped int64 // pushes
	Retries            int64
	RejectedPoints     int64 // in pushes that the collector accepted in part
	QueuedBytes        int64
	Failing            bool // the last request failed
}

// Options configure a Service.
type Options struct {
	MaxBytes int // telemetry.max.bytes
	Image    func() *image.Image
	Exporter Exporter
}

// Service handles the two telemetry APIs.
type Service struct {
	env env.Env
	o   Options

	mu            sync.Mutex
	configs       *image.Configs // that subscriptions come from
	subscriptions []subscription
	instances     map[uuid.UUID]*instance
}

// instance is the state of one client under one subscription.
type instance struct {
	subscriptionID    int32
	nextGet, nextPush time.Duration // earlier requests are throttled
	terminated        bool
}

// NewService returns a Service that knows no client.
func NewService(e env.Env, o Options) *Service {
	return &Service{env: e, o: o, instances: map[uuid.UUID]*instance{}}
}

// Stats returns the exporter's counters.
func (s *Service) Stats() ExportStats { return s.o.Exporter.Stats() }

// Close stops the exporter. s may be nil.
func (s *Service) Close() {
	if s != nil {
		s.o.Exporter.Close()
	}
}

// lookup returns a client's subscription and state. A changed subscription resets the state. mu is held.
func (s *Service) lookup(id uuid.UUID, client Labels) (subscription, *instance) {
	s.reload()
	sub, now := unionFor(s.subscriptions, client), s.env.Monotonic()
	if x := s.instances[id]; x != nil && x.subscriptionID == sub.id(id) {
		return sub, x
	}
	if len(s.instances) >= maxInstances {
		maps.DeleteFunc(s.instances, func(_ uuid.UUID, x *instance) bool { return x.nextGet <= now })
		if len(s.instances) > maxInstances/2 {
			clear(s.instances)
		}
	}
	s.instances[id] = &instance{subscriptionID: sub.id(id)}
	return sub, s.instances[id]
}

// GetTelemetrySubscriptions is key 71, version 0. It assigns an instance id to a client without one.
// Errors: THROTTLING_QUOTA_EXCEEDED within the push interval of the client's last request.
func (s *Service) GetTelemetrySubscriptions(ctx *rpc.Context, req *protocol.GetTelemetrySubscriptionsRequest, respond func(*protocol.GetTelemetrySubscriptionsResponse)) {
	id := req.ClientInstanceId
	if id.IsZero() {
		id = uuid.Draw(s.env.Rand().Read)
	}
	respond(s.subscribe(id, labelsOf(ctx, id)))
}

func (s *Service) subscribe(id uuid.UUID, client Labels) *protocol.GetTelemetrySubscriptionsResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub, x := s.lookup(id, client)
	now := s.env.Monotonic()
	if now < x.nextGet {
		return &protocol.GetTelemetrySubscriptionsResponse{ErrorCode: kerr.ThrottlingQuotaExceeded.Code}
	}
	x.nextGet, x.nextPush = now+sub.interval, now // clients jitter their first push
	return &protocol.GetTelemetrySubscriptionsResponse{
		ClientInstanceId: id, SubscriptionId: x.subscriptionID, RequestedMetrics: sub.metrics, DeltaTemporality: true,
		PushIntervalMs: duration.Int32Millis(sub.interval), TelemetryMaxBytes: int32(s.o.MaxBytes),
		AcceptedCompressionTypes: []int8{int8(record.Zstd), int8(record.LZ4), int8(record.Gzip), int8(record.Snappy)},
	}
}

// PushTelemetry is key 72, version 0. Errors, in order: INVALID_REQUEST without an instance id or after
// a terminating push, THROTTLING_QUOTA_EXCEEDED, UNKNOWN_SUBSCRIPTION_ID, UNSUPPORTED_COMPRESSION_TYPE,
// TELEMETRY_TOO_LARGE, INVALID_RECORD.
func (s *Service) PushTelemetry(ctx *rpc.Context, req *protocol.PushTelemetryRequest, respond func(*protocol.PushTelemetryResponse)) {
	client := labelsOf(ctx, req.ClientInstanceId)
	err := s.admit(req, client)
	if client["principal"] = ctx.Principal; err == nil && len(req.Metrics) > 0 && s.export(req, client) != nil {
		err = kerr.InvalidRecord
	}
	respond(&protocol.PushTelemetryResponse{ErrorCode: kerr.Code(err)})
}

func (s *Service) admit(req *protocol.PushTelemetryRequest, client Labels) error {
	if req.ClientInstanceId.IsZero() {
		return kerr.InvalidRequest
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	sub, x := s.lookup(req.ClientInstanceId, client)
	now := s.env.Monotonic()
	switch {
	case x.terminated:
		return kerr.InvalidRequest
	case now < x.nextPush && !req.Terminating:
		return kerr.ThrottlingQuotaExceeded
	}
	x.terminated, x.nextPush, x.nextGet = req.Terminating, now+sub.interval, now
	switch { // after these two errors the client asks for its subscription at once
	case req.SubscriptionId != x.subscriptionID:
		return kerr.UnknownSubscriptionId
	case req.CompressionType < 0 || req.CompressionType > int8(record.Zstd):
		return kerr.UnsupportedCompressionType
	}
	if x.nextGet = x.nextPush; len(req.Metrics) > s.o.MaxBytes {
		return kerr.TelemetryTooLarge
	}
	return nil
}

func (s *Service) export(req *protocol.PushTelemetryRequest, client Labels) (err error) {
	payload := req.Metrics
	if codec := record.Compression(req.CompressionType); codec != record.None {
		d := record.GetDecompressor()
		defer d.Release()
		d.SetLimit(maxExpansion * int64(s.o.MaxBytes))
		if payload, err = d.Decompress(nil, payload, codec); err != nil {
			return err
		}
	}
	return s.o.Exporter.Export(client, payload)
}
