package serve

import (
	"log/slog"
	"os"

	"github.com/ottla-io/ottla/internal/config"
)

// flushSetting is 1 where Ottla chooses the settings of a single node: in defaultProperties, and in
// the packages' file. Kafka's default, neverFlush, leaves the fsyncs to the operating system.
const (
	flushSetting = "log.flush.interval.messages"
	neverFlush   = "9223372036854775807"
)

// announceFsync says that a broker fsyncs each write, and how to turn that off. It is silent if a
// variable, a flag, a stored setting or an operator has chosen the value.
func announceFsync(log *slog.Logger, layers config.Layers, s settings) {
	entry, _ := layers.Node.Given(flushSetting)
	isFromText := entry.File == s.path && s.pod == nil
	fsyncs := layers.Node.Long(flushSetting) == 1 && config.Topic{Layers: layers}.Long("flush.messages") == 1
	if fsyncs && isFromText && layers.Node.HasRole(config.RoleBroker) {
		log.Info("Writes are fsynced before they are acknowledged, so they survive a power cut", "toTradeThatForSpeed", s.withoutFsync())
	}
}

// withoutFsync says how to get Kafka's default, in the form that suits how the node was started.
func (s settings) withoutFsync() string {
	switch {
	case os.Getenv(containerVariable) == "true":
		return "set KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=" + neverFlush
	case s.builtIn():
		return "add --override " + flushSetting + "=" + neverFlush
	}
	return "remove " + flushSetting + " from " + s.path
}
