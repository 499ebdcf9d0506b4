package server

import (
	"context"
	"log/slog"
	"time"
)

// logCompleted writes the line of kafka.request.logger. It leaves out the bodies, which hold
// records and secrets.
func (x *call) logCompleted(elapsed time.Duration) {
	if log := x.conn.server.env.Logger(); log.Enabled(context.Background(), slog.LevelDebug) {
		log.Debug("Completed request", "api", x.api.name, "version", x.ctx.APIVersion, "correlationId", x.ctx.CorrelationID,
			"clientId", x.ctx.ClientID, "principal", x.ctx.Principal, "peer", x.ctx.RemoteAddr, "listener", x.ctx.Listener,
			"requestBytes", x.size, "totalTime", elapsed)
	}
}
