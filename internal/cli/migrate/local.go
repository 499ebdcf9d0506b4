package migrate

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/cli/serve"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// checkFile reports what the server would refuse or ignore in the static configuration.
func (c *checker) checkFile() {
	c.collect(func(e env.Env, log *slog.Logger) error {
		return errors.Join(node.CheckSettings(e, c.cfg), serve.CheckSettings(c.cfg, log))
	})
	var notApplicable []string
	for _, i := range c.cfg.Ignored() {
		switch e, _ := c.cfg.Given(i.Key); i.Status {
		case config.Refused: // reported above
		case config.NotApplicable:
			notApplicable = append(notApplicable, i.Key)
		default:
			c.add(severityOf(i.Key, e.Value), "%s: %s%s", c.cfg.Where(i.Key), describeIgnored(i), lossOf(i.Key, e.Value))
		}
	}
	if len(notApplicable) > 0 {
		c.add(change, "settings that tune parts of Kafka that Ottla does not have: %s", strings.Join(notApplicable, ", "))
	}
	c.checkTopicDefaults()
}

// checkTopicDefaults names the defaults of a dedicated controller that reach more topics than they did before Kafka 4.3.
func (c *checker) checkTopicDefaults() {
	for _, key := range []string{"num.partitions", "default.replication.factor"} {
		if value := c.cfg.Int(key); value != 1 && !c.cfg.HasRole(config.RoleBroker) {
			c.add(change, "%s=%d also applies to the topics that a broker without this setting creates on first use; "+
				"before Kafka 4.3 they got 1", key, value)
		}
	}
}

func describeIgnored(i config.Ignored) string {
	if i.Status == config.Unknown && i.Scope == config.ScopeNode {
		return "ignored: " + i.Reason // which names the key
	}
	return i.Key + " has no effect: " + i.Reason
}

// collect reports the errors and the logged warnings of one of the server's own checks.
func (c *checker) collect(check func(env.Env, *slog.Logger) error) {
	log := new(warnings)
	c.refuse(check(real.New(real.Options{Logger: slog.New(log)}), slog.New(log)))
	log.mu.Lock()
	defer log.mu.Unlock()
	for _, line := range log.lines {
		c.add(warn, "%s", line)
	}
}

// warnings is a slog.Handler that collects warnings.
type warnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *warnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (w *warnings) WithAttrs([]slog.Attr) slog.Handler               { return w }
func (w *warnings) WithGroup(string) slog.Handler                    { return w }

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	parts := []string{r.Message}
	for a := range r.Attrs {
		parts = append(parts, a.String())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, strings.Join(parts, ", "))
	return nil
}

// checkDirectories reads the node's directories if they are on this machine.
func (c *checker) checkDirectories() {
	dirs := append(slices.Clone(c.cfg.LogDirs), c.cfg.MetadataLogDir)
	if !slices.ContainsFunc(dirs, exists) {
		c.addList(warn, "directories that were not checked, because they are not on this machine", dirs)
		return
	}
	fsys := real.New(real.Options{}).FS()
	ensemble, err := format.Inspect(fsys, c.cfg)
	if err != nil {
		c.add(block, "Ottla would not open %s: %v", strings.Join(c.cfg.LogDirs, ", "), err)
		return
	}
	c.storedClusterID = ensemble.ClusterID
	if stored := format.ReadStored(fsys, c.cfg); stored.HasBrokers {
		c.stored = stored
		c.checkDynamic(stored.Settings, true)
		c.checkMinISR(stored.Settings)
	}
	for _, d := range ensemble.Dirs {
		if d.Err != nil {
			c.add(block, "%s would be offline: %v", d.Path, d.Err)
		}
		entries, _ := fsys.ReadDir(d.Path) // d.Err covers an unreadable directory
		c.addList(warn, "stray logs in "+d.Path+", which keep their records and their space until retention or you remove them", layout.Strays(entries))
	}
}

// checkMinISR warns of a value that a later feature upgrade would replace with the controller's.
func (c *checker) checkMinISR(layers config.Layers) {
	const key = "min.insync.replicas"
	value, _ := layers.Lookup(key)
	if _, clusterWide := layers.At(config.ClusterLevel, key); !clusterWide && value != "1" && c.cfg.HasRole(config.RoleBroker) {
		c.add(warn, "%s=%s is not set for the whole cluster, so a feature upgrade may lower it; keep it with "+
			"ottla configs --alter --entity-type brokers --entity-default --add-config %[1]s=%[2]s", key, value)
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
