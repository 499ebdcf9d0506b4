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

	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/raft"
)

// loggedEnv is an env whose logger obeys the node's log levels.
type loggedEnv struct {
	env.Env
	log *slog.Logger
}

func (e loggedEnv) Logger() *slog.Logger { return e.log }

// settings is the image publisher that applies dynamic settings to the listeners, and reports
// every stored setting that has no effect.
type settings struct {
	n      *Node
	levels *logging.Levels

	mu      sync.Mutex
	ignored map[image.ConfigResource][]config.Ignored
}

// initSettings puts the log levels in front of the env's logger. It runs before anything logs.
func (n *Node) initSettings() {
	log, levels := logging.Wrap(n.env.Logger())
	initial, _ := logging.ParseLevels(n.cfg.List("ottla.log.levels")) // checkListeners reports an error
	for name, level := range initial {
		levels.Set(name, level)
	}
	n.env = loggedEnv{n.env, log}
	n.settings = &settings{n: n, levels: levels, ignored: map[image.ConfigResource][]config.Ignored{}}
}

// configHooks connects the config handlers with this node.
func (n *Node) configHooks() broker.ConfigHooks {
	return broker.ConfigHooks{
		Levels: n.settings.levels, Validate: n.validateSettings, Controller: n.ctrl,
		MaxDescribed: 2 * n.server.MaxElements(),
	}
}

// reportStaticSettings logs the settings of the file, the environment and the flags that have no
// effect.
func (n *Node) reportStaticSettings() {
	var notApplicable []string
	for _, i := range n.cfg.Ignored() {
		e, _ := n.cfg.Given(i.Key)
		switch i.Status {
		case config.NotApplicable:
			notApplicable = append(notApplicable, i.Key)
		case config.Unknown:
			n.env.Logger().Warn(e.Where() + ": ignored: " + i.Reason)
		default:
			n.reportIgnored(i, e.Where())
		}
	}
	if len(notApplicable) > 0 {
		n.env.Logger().Info("Settings that do not apply to Ottla", "keys", strings.Join(notApplicable, " "))
	}
}

func (n *Node) reportIgnored(i config.Ignored, source string) {
	log := n.env.Logger().With("key", i.Key, "status", i.Status, "reason", i.Reason, "source", source)
	if i.Status == config.NotApplicable {
		log.Info("Setting does not apply to Ottla")
	} else {
		log.Warn("Setting has no effect")
	}
}

// IgnoredSettings counts, for each setting without effect, the places that set it. Any goroutine.
func (n *Node) IgnoredSettings() map[config.Ignored]int {
	counts := map[config.Ignored]int{}
	for _, i := range n.cfg.Ignored() {
		counts[i]++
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

// Name is the publisher's name.
func (s *settings) Name() string { return "DynamicConfigPublisher" }

// OnControllerChange does nothing.
func (s *settings) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate acts on the resources whose settings changed.
func (s *settings) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	changed := d.Configs()
	if len(changed) == 0 {
		return
	}
	s.report(changed, img)
	if slices.ContainsFunc(changed, s.concernsNode) {
		s.n.reconfigure(img.Configs.Layers(s.n.cfg))
	}
}

func (s *settings) concernsNode(r image.ConfigResource) bool {
	return r.Type == image.ResourceBroker && (r.Name == "" || r.Name == strconv.Itoa(int(s.n.cfg.NodeID)))
}

// report logs one line for each newly ignored setting, however many resources have it.
func (s *settings) report(changed []image.ConfigResource, img *image.Image) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fresh := map[config.Ignored][]string{}
	for _, r := range changed {
		now := s.ignoredIn(r, img)
		for _, i := range now {
			if !slices.Contains(s.ignored[r], i) {
				fresh[i] = append(fresh[i], cmp.Or(r.Name, "defaults"))
			}
		}
		if s.ignored[r] = now; len(now) == 0 {
			delete(s.ignored, r)
		}
	}
	for _, i := range slices.SortedFunc(maps.Keys(fresh), config.Ignored.Compare) {
		source := fmt.Sprintf("metadata of %s %s", i.Scope, fresh[i][0])
		if more := len(fresh[i]) - 1; more > 0 {
			source += fmt.Sprintf(" and %d more", more)
		}
		s.n.reportIgnored(i, source)
	}
}

func (s *settings) ignoredIn(r image.ConfigResource, img *image.Image) []config.Ignored {
	stored := img.Configs.Get(r.Type, r.Name)
	switch {
	case r.Type == image.ResourceTopic:
		return config.IgnoredIn(config.ScopeTopic, stored)
	case r.Type == image.ResourceGroup:
		return config.IgnoredIn(config.ScopeGroup, stored)
	case r.Type == image.ResourceClientMetrics:
		return config.IgnoredIn(config.ScopeClientMetrics, stored)
	case !s.concernsNode(r):
		return nil
	case r.Name == "":
		return img.Configs.Layers(s.n.cfg).Ignored(config.ClusterLevel)
	}
	return img.Configs.Layers(s.n.cfg).Ignored(config.BrokerLevel)
}
