package node

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/telemetry"
	"github.com/ottla-io/ottla/internal/telemetry/otlp"
)

// openTelemetry enables client telemetry (KIP-714) if an OTLP collector is configured. Without a
// collector the broker does not advertise the telemetry APIs, just as Kafka does not without a
// receiver plugin.
func (n *Node) openTelemetry() error {
	const key = "ottla.telemetry.otlp.url"
	if n.cfg.String(key) == "" {
		return nil
	}
	exporter, err := otlp.NewExporter(n.cfg.String(key), n.env.Logger())
	if err != nil {
		return fmt.Errorf("%s: %w", key, err)
	}
	n.telemetry = telemetry.NewService(n.env, telemetry.Options{
		MaxBytes: n.cfg.Int("telemetry.max.bytes"), Image: n.Image, Exporter: exporter,
	})
	return nil
}

// Telemetry returns the service for client metrics, or nil.
func (n *Node) Telemetry() *telemetry.Service { return n.telemetry }
