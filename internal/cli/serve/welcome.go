package serve

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/node"
)

// webAddresses are where a node serves HTTP. Each is empty if it is turned off.
type webAddresses struct{ console, monitoring string }

func (web webAddresses) attrs() (attrs []slog.Attr) {
	if web.console != "" {
		attrs = append(attrs, slog.String("console", web.console))
	}
	if web.monitoring != "" {
		attrs = append(attrs, slog.String("metrics", web.monitoring))
	}
	return attrs
}

// welcome ends a start with the addresses and directories that a user needs next.
func welcome(ctx context.Context, log *slog.Logger, n *node.Node, s settings, web webAddresses) {
	cfg, bootstrap := n.Config(), strings.Join(n.BootstrapAddresses(), ",")
	key := "bootstrapServer"
	if !cfg.HasRole(config.RoleBroker) {
		key = "bootstrapController"
	}
	attrs := append([]slog.Attr{slog.String(key, bootstrap)}, web.attrs()...)
	var dirs []string
	for _, dir := range dataDirs(cfg) {
		dirs = append(dirs, config.AbsoluteDir(dir))
	}
	attrs = append(attrs, slog.String("dataDir", strings.Join(dirs, ",")))
	announceFsync(log, n.Image().Configs.Layers(cfg), s)
	log.LogAttrs(ctx, slog.LevelInfo, "Ottla is ready", attrs...)
	if s.builtIn() && cfg.HasRole(config.RoleBroker) {
		log.Info("Try this in another terminal", "command", "ottla topics --bootstrap-server "+bootstrap+" --create --topic hello")
	}
}

// dataDirs returns the log directories, and the metadata directory if it is not one of them.
func dataDirs(cfg *config.Node) []string {
	if slices.Contains(cfg.LogDirs, cfg.MetadataLogDir) {
		return cfg.LogDirs
	}
	return append(slices.Clone(cfg.LogDirs), cfg.MetadataLogDir)
}
