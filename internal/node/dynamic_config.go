package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
)

const (
	// providerTimeout is how long a change of settings waits for the config providers to resolve
	// ${provider:...} placeholders. After that, the settings that need no provider are applied.
	providerTimeout = 2 * time.Second
	// slowStoreThreshold is how long key and trust stores may take to load before the node warns.
	slowStoreThreshold = 10 * time.Second
	// The backoff between attempts to resolve or load a dynamic setting.
	minRetryBackoff, maxRetryBackoff = time.Second, 30 * time.Second
)

// dynamicConfig applies a node's own dynamic settings (Kafka's DynamicBrokerConfig). It works in
// two steps: it resolves the placeholders in the settings, and then applies the settings to the
// listeners. Reading a config provider or a key store can hang, so both steps run as background
// jobs (env.Go) and never block the metadata loader.
type dynamicConfig struct {
	n        *Node
	caughtUp atomic.Bool // the broker has read its own registration, so its image is current

	mu                  sync.Mutex
	layers              config.Layers    // the settings of the latest image
	generation          int              // counts resolution attempts; only the latest one takes effect
	resolving           bool             // the latest attempt is waiting for the config providers
	unresolved          map[string]error // the keys whose placeholders could not be resolved
	applying            bool             // the applyAll job is running
	rerun               bool             // applyAll must run another round
	appliedOnce         bool             // the stored settings have been applied at least once
	waiters             []func()         // called when the latest attempt has been applied
	closedListenerNames []string         // listeners that refuse connections
	retry               env.Timer        // repeats both steps after a failure
	backoff             time.Duration

	// Only the applyAll job uses the fields below.
	hasUsableSettings map[string]bool // by listener name; see reconfigure
	loggedProblems    map[string]bool // the problems of the previous round, which are not logged again
	loggedRejections  []string        // the causes that warnOfRejections found last
}

// update applies the per-broker and cluster-wide settings of a new metadata image. It runs on the
// loader's queue.
func (d *dynamicConfig) update(layers config.Layers) {
	d.mu.Lock()
	d.layers, d.backoff = layers, 0
	d.mu.Unlock()
	d.resolveAndApply()
}

// markNoneStored notes that the metadata has no dynamic settings for this node at startup. Every
// listener can therefore run with the settings of the configuration file.
func (d *dynamicConfig) markNoneStored() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.appliedOnce = true
	for _, name := range d.n.cfg.ListenerNames() {
		d.hasUsableSettings[name] = true
	}
}

// resolveAndApply resolves the placeholders in the settings, and then applies the settings.
func (d *dynamicConfig) resolveAndApply() {
	d.mu.Lock()
	if d.retry != nil {
		d.retry.Stop()
	}
	d.generation++
	d.resolving = true
	layers, generation := d.layers, d.generation
	d.mu.Unlock()
	if !layers.HasPlaceholders() {
		d.onResolved(generation, layers.Resolve())
		return
	}
	slowTimer := d.n.env.AfterFunc(providerTimeout, d.onProviderTimeout)
	d.n.env.Go("resolve-settings", func() {
		r := layers.Resolve()
		slowTimer.Stop()
		d.onResolved(generation, r)
	})
}

func (d *dynamicConfig) onProviderTimeout() {
	d.n.env.Logger().Warn("A config provider is not responding; check the file system that it reads",
		"effect", "dynamic settings that use it keep their values, and a starting broker waits for it")
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.appliedOnce {
		d.startApplying()
	}
}

func (d *dynamicConfig) onResolved(generation int, r *config.Resolution) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if generation != d.generation {
		return
	}
	d.resolving, d.unresolved = false, r.Failed()
	if d.n.cfg.Adopt(r) {
		// Publish the broker config again, so that partition logs and tiered storage see the
		// resolved values.
		d.n.loader.Reannounce(image.ConfigResource{Type: image.ResourceBroker})
	}
	d.startApplying()
}

// startApplying starts the applyAll job, or makes it run another round. The caller holds mu.
func (d *dynamicConfig) startApplying() {
	d.rerun = true
	if !d.applying {
		d.applying = true
		d.n.env.Go("apply-settings", d.applyAll)
	}
}

// applyAll applies the settings, and repeats that for as long as changes arrive meanwhile. If a
// round leaves problems, it schedules a retry. At the end it calls the waiters, unless a newer
// change is still being resolved.
func (d *dynamicConfig) applyAll() {
	d.mu.Lock()
	for d.rerun && !d.n.isStopping() {
		d.rerun = false
		layers, unresolved := d.layers, d.unresolved
		d.mu.Unlock()
		closed, needsRetry, fault := d.apply(layers, unresolved)
		if fault != nil {
			d.n.onFault(fault)
			return // d.applying stays true, so no waiter runs and the broker never starts
		}
		d.mu.Lock()
		d.closedListenerNames, d.appliedOnce = closed, true
		if needsRetry && !d.rerun && !d.resolving {
			d.backoff = min(max(2*d.backoff, minRetryBackoff), maxRetryBackoff)
			d.retry = d.n.env.AfterFunc(d.backoff, d.resolveAndApply)
		}
	}
	d.applying = false
	var waiters []func()
	if !d.resolving && !d.rerun {
		waiters, d.waiters = d.waiters, nil
	}
	d.mu.Unlock()
	for _, fn := range waiters {
		fn()
	}
}

// apply reconfigures the listeners and logs each new problem. It returns the listeners that refuse
// connections, and whether a setting failed and should be retried. A fault means that the node
// cannot reach other nodes with these settings and must exit.
func (d *dynamicConfig) apply(
	layers config.Layers, unresolved map[string]error,
) (closed []string, needsRetry bool, fault error) {
	d.n.settings.reportNodeSettings(layers)
	d.warnOfRejections(layers)
	d.n.budgets.configure(layers.Effective())
	wanted := layers.Listening()
	slowTimer := d.n.env.AfterFunc(slowStoreThreshold, func() {
		d.n.env.Logger().Warn("Loading the listeners' dynamic settings is slow; check the file system of their key and trust stores",
			"effect", "later changes and a starting broker wait for it")
	})
	failed := d.reconfigure(wanted)
	slowTimer.Stop()
	if err := d.interNodeFailure(failed); err != nil && !errors.Is(err, config.ErrUnresolved) {
		return nil, false, err
	}
	previousProblems := d.loggedProblems
	d.loggedProblems = map[string]bool{}
	logger := d.n.env.Logger()
	// isNew adds a problem to this round's, and reports whether the previous round lacked it.
	isNew := func(problem ...any) bool {
		id := fmt.Sprintln(problem...)
		d.loggedProblems[id] = true
		return !previousProblems[id]
	}
	for _, key := range slices.Sorted(maps.Keys(unresolved)) {
		if isNew("unresolved", key, unresolved[key]) {
			logger.Error("Cannot resolve a dynamic setting; retrying", "key", key, "error", unresolved[key])
		}
	}
	for _, err := range wanted.Skipped {
		if isNew("skipped", err) {
			logger.Error("Dynamic settings contradict the file and are not applied; correct or delete them", "error", err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		keepsPrevious := d.hasUsableSettings[name]
		if !keepsPrevious {
			closed = append(closed, name)
		}
		switch {
		case !isNew("listener", name, keepsPrevious, failed[name]):
		case keepsPrevious:
			logger.Error("Cannot load a listener's new dynamic settings; it keeps the previous ones while the node retries",
				"listener", name, "error", failed[name])
		default:
			logger.Error("Cannot load a listener's dynamic settings; it refuses connections while the node retries",
				"listener", name, "error", failed[name])
		}
	}
	if len(previousProblems) > 0 && len(d.loggedProblems) == 0 {
		d.n.env.Logger().Info("All dynamic settings are applied again")
	}
	return closed, len(failed)+len(unresolved) > 0, nil
}

// warnOfRejections logs each stored value that does no harm here, but would on a Kafka node.
func (d *dynamicConfig) warnOfRejections(layers config.Layers) {
	var causes []string
	for _, r := range layers.KafkaRejects() {
		if r.IsApplied && !slices.Contains(d.loggedRejections, r.Cause.Error()) {
			d.n.env.Logger().Warn("Kafka may reject a stored setting, and drop the others with it; correct it before a Kafka node starts",
				"key", r.Key, "reason", r.Cause, "remedy", r.Remedy)
		}
		causes = append(causes, r.Cause.Error())
	}
	d.loggedRejections = causes
}

// whenApplied calls fn once the dynamic settings of the loader's current image have been applied.
// The broker's start waits for that, because a broker must not serve clients, or enforce retention,
// with only the settings of its configuration file.
func (d *dynamicConfig) whenApplied(fn func()) {
	if l := d.n.Image().Configs.Layers(d.n.cfg); len(l.Broker)+len(l.Cluster) == 0 {
		d.caughtUp.Store(true)
		fn()
		return
	}
	// The barrier runs after configPublisher has seen the current image.
	d.n.loader.AddPublisher(&imageBarrier{fn: func() {
		d.mu.Lock()
		d.caughtUp.Store(true)
		if d.applying || !d.resolving && len(d.closedListenerNames) > 0 {
			// Run another round. Earlier rounds tolerated a failed inter-broker listener, but now
			// that caughtUp is set, that failure aborts the start.
			d.startApplying()
		}
		busy := d.resolving || d.applying
		if busy {
			d.waiters = append(d.waiters, fn)
		}
		d.mu.Unlock()
		if !busy {
			fn()
		}
	}})
}

// closedListeners returns the listeners that refuse connections because of their dynamic settings.
func (d *dynamicConfig) closedListeners() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closedListenerNames
}

// notReady returns an error that names the closed listeners, or nil if there are none.
func (d *dynamicConfig) notReady() error {
	if closed := d.closedListeners(); len(closed) > 0 {
		return fmt.Errorf("listener %s is closed, because its dynamic settings cannot be loaded", strings.Join(closed, ", "))
	}
	return nil
}

func (n *Node) isStopping() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.stopping
}
