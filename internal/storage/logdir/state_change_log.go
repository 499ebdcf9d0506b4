package logdir

import "log/slog"

// logDetails writes the DEBUG line for one partition of an event that is only summarized at INFO.
// The log handler assigns the line to state.change.logger because of this file's name.
func logDetails(logger *slog.Logger, kind eventKind, attrs []any) {
	logger.Debug("Changed log", append([]any{"event", string(kind)}, attrs...)...)
}
