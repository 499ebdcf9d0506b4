package logdir

import "log/slog"

// logDetails logs an event that the main log only summarizes. The line goes to
// state.change.logger, because of this file's name.
func logDetails(logger *slog.Logger, kind eventKind, attrs []any) {
	logger.Debug("Changed log", append([]any{"event", string(kind)}, attrs...)...)
}
