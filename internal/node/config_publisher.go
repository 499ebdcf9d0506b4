package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/broker/configadmin"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/raft"
)

// leveledLogEnv is an env.Env whose logger obeys the node's log levels.
type leveledLogEnv struct {
	env.Env
	logger *slog.Logger
}

func (e leveledLogEnv) Logger() *slog.Logger { return e.logger }

// configPublisher applies dynamic settings to the listeners, and logs every setting in the metadata
// that has no effect in Ottla (Kafka's DynamicConfigPublisher).
type configPublisher struct {
	n         *Node
	levels    *logging.Levels
	dynamic   *dynamicConfig
	lastImage *image.Image // nil before the first image

	mu      sync.Mutex
	ignored map[image.ConfigResource][]config.Ignored // the settings without effect, by resource
}

// initSettings creates the configPublisher, and wraps the env's logger with the node's log levels.
// It must run before anything logs.
func (n *Node) initSettings() {
	logger, levels := logging.Wrap(n.env.Logger())
	initial, _ := logging.ParseLevels(n.cfg.List("ottla.log.levels")) // checkSupported reports the error
	for name, level := range initial {
		levels.Set(name, level)
	}
	n.env = leveledLogEnv{n.env, logger}
	n.settings = &configPublisher{
		n: n, levels: levels, dynamic: &dynamicConfig{n: n, hasUsableSettings: map[string]bool{}},
		ignored: map[image.ConfigResource][]config.Ignored{},
	}
}

// configHooks connects the config handlers with this node.
func (n *Node) configHooks() configadmin.Hooks {
	return configadmin.Hooks{
		Levels: n.settings.levels, Validate: n.validateSettings, Controller: n.Controller(),
		Logger: n.env.Logger(), MaxDescribed: 2 * n.server.MaxElements(),
	}
}

// reportStaticSettings logs the settings of the file, the environment and the flags that have no
// effect.
func (n *Node) reportStaticSettings() {
	var notApplicable []string
	for _, i := range ignoredStatic(n.cfg) {
		source := n.cfg.Where(i.Key)
		switch i.Status {
		case config.NotApplicable:
			notApplicable = append(notApplicable, i.Key)
		case config.Unknown:
			n.env.Logger().Warn("Ignoring an unknown setting", "source", source, "reason", i.Reason)
		default:
			n.logIgnored(i, source)
		}
	}
	if len(notApplicable) > 0 {
		n.env.Logger().Info("Settings that do not apply to Ottla", "keys", strings.Join(notApplicable, " "))
	}
}

func (n *Node) logIgnored(setting config.Ignored, source string) {
	logger := n.env.Logger().With("key", setting.Key, "status", setting.Status, "reason", setting.Reason, "source", source)
	if setting.Status == config.NotApplicable {
		logger.Info("Setting does not apply to Ottla")
	} else {
		logger.Warn("Setting has no effect")
	}
}

// IgnoredSettings returns each setting that has no effect, with the number of places that set it:
// the static configuration, and the topics, groups and other resources in the metadata. Any
// goroutine may call it.
func (n *Node) IgnoredSettings() map[config.Ignored]int {
	counts := map[config.Ignored]int{}
	for _, i := range ignoredStatic(n.cfg) {
		counts[i]++
	}
	for _, name := range n.settings.dynamic.closedListeners() {
		counts[config.Ignored{Scope: config.ScopeNode, Key: config.ListenerKey(name, "*"), Status: config.Invalid}]++
	}
	n.settings.mu.Lock()
	defer n.settings.mu.Unlock()
	for _, list := range n.settings.ignored {
		for _, i := range list {
			counts[i]++
		}
	}
	return counts
}

// Name implements image.Publisher.
func (s *configPublisher) Name() string { return "DynamicConfigPublisher" }

// OnControllerChange does nothing.
func (s *configPublisher) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate acts on the resources whose settings changed.
func (s *configPublisher) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	// Stop the node if a migration from ZooKeeper is unfinished, but only if the image is current.
	// A node that has just joined the quorum may first see images from before the migration was
	// finalized.
	if err := img.ZkMigration.CheckFinalized(); err != nil && s.n.quorum.CoversJoin(img.Provenance.Offset) {
		s.n.onFault(err)
	}
	// The loader publishes the same image again when a config provider's value has changed.
	// dynamicConfig asked for that itself, so it must not start another update.
	isFirstImage, reannounced := s.lastImage == nil, s.lastImage == img
	s.lastImage = img
	changed := d.Configs()
	if !reannounced && slices.ContainsFunc(changed, s.concernsNode) {
		s.dynamic.update(img.Configs.Layers(s.n.cfg))
	} else if isFirstImage {
		s.dynamic.markNoneStored()
	}
	changed = slices.DeleteFunc(changed, func(r image.ConfigResource) bool { return r.Type == image.ResourceBroker })
	if len(changed) > 0 {
		s.reportIgnored(changed, func(r image.ConfigResource) []config.Ignored { return ignoredIn(r, img) })
	}
}

// reportNodeSettings logs the per-broker and cluster-wide dynamic settings that have no effect. The
// ${provider:...} placeholders in layers must have been resolved.
func (s *configPublisher) reportNodeSettings(layers config.Layers) {
	own := []image.ConfigResource{
		{Type: image.ResourceBroker}, {Type: image.ResourceBroker, Name: strconv.Itoa(int(s.n.cfg.NodeID))},
	}
	s.reportIgnored(own, func(r image.ConfigResource) []config.Ignored {
		if r.Name == "" {
			return layers.Ignored(config.ClusterLevel)
		}
		return layers.Ignored(config.BrokerLevel)
	})
}

// outdatesSnapshot returns the test for an update that corrects a setting which Kafka would reject.
// Kafka starts with the settings of the newest snapshot, so the correction must get into one.
func (s *configPublisher) outdatesSnapshot() func(*image.Delta, *image.Image) bool {
	var last config.Layers
	return func(d *image.Delta, img *image.Image) bool {
		if !slices.ContainsFunc(d.Configs(), s.concernsNode) {
			return false
		}
		before := last
		last = img.Configs.Layers(s.n.cfg)
		return before.Node != nil && len(last.StaleIn(before)) > 0
	}
}

func (s *configPublisher) concernsNode(r image.ConfigResource) bool {
	return r.Type == image.ResourceBroker && (r.Name == "" || r.Name == strconv.Itoa(int(s.n.cfg.NodeID)))
}

// reportIgnored stores which settings of the changed resources have no effect, as ignoredOf returns
// them. It logs one line for each newly ignored setting, however many resources have it.
func (s *configPublisher) reportIgnored(changed []image.ConfigResource, ignoredOf func(image.ConfigResource) []config.Ignored) {
	s.mu.Lock()
	defer s.mu.Unlock()
	newlyIgnored := map[config.Ignored][]string{}
	for _, r := range changed {
		nowIgnored := ignoredOf(r)
		for _, i := range nowIgnored {
			if !slices.Contains(s.ignored[r], i) {
				newlyIgnored[i] = append(newlyIgnored[i], cmp.Or(r.Name, "defaults"))
			}
		}
		s.ignored[r] = nowIgnored
		if len(nowIgnored) == 0 {
			delete(s.ignored, r)
		}
	}
	for _, i := range slices.SortedFunc(maps.Keys(newlyIgnored), config.Ignored.Compare) {
		source := fmt.Sprintf("metadata of %s %s", i.Scope, newlyIgnored[i][0])
		if more := len(newlyIgnored[i]) - 1; more > 0 {
			source += fmt.Sprintf(" and %d more", more)
		}
		s.n.logIgnored(i, source)
	}
}

func ignoredIn(r image.ConfigResource, img *image.Image) []config.Ignored {
	stored := img.Configs.Get(r.Type, r.Name)
	switch r.Type {
	case image.ResourceTopic:
		return config.IgnoredIn(config.ScopeTopic, stored)
	case image.ResourceGroup:
		return config.IgnoredIn(config.ScopeGroup, stored)
	case image.ResourceClientMetrics:
		return config.IgnoredIn(config.ScopeClientMetrics, stored)
	}
	return nil
}

// imageBarrier is a publisher that calls fn once, on its first image. The loader calls publishers
// in the order in which they were added, so all earlier publishers have processed that image by
// then.
type imageBarrier struct {
	once sync.Once
	fn   func()
}

func (*imageBarrier) Name() string                           { return "DynamicConfigBarrier" }
func (*imageBarrier) OnControllerChange(raft.LeaderAndEpoch) {}

func (f *imageBarrier) OnMetadataUpdate(*image.Delta, *image.Image, image.Manifest) { f.once.Do(f.fn) }
