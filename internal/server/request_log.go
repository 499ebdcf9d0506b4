package server

import (
	"context"
	"log/slog"
	"time"
)

// logCompleted logs a completed request at DEBUG, like Kafka's kafka.request.logger. It leaves out
// the bodies of the request and the response, which can hold records and secrets.
func (x *call) logCompleted(elapsed time.Duration) {
	if logger := x.conn.server.env.Logger(); logger.Enabled(context.Background(), slog.LevelDebug) {
		logger.Debug("Completed request", "api", x.api.name, "version", x.ctx.APIVersion, "correlationId", x.ctx.CorrelationID,
			"clientId", x.ctx.ClientID, "principal", x.ctx.Principal, "peer", x.ctx.RemoteAddr, "listener", x.ctx.Listener,
			"requestBytes", x.size, "totalTime", elapsed)
	}
}
