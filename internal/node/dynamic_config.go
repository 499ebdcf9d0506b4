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
	// providerTimeout is how long a change waits for the config providers. After that, the settings
	// that need no provider are applied.
	providerTimeout = 2 * time.Second
	// slowStoreThreshold is how long key and trust stores may take to load before the node warns.
	slowStoreThreshold = 10 * time.Second
	// The backoff between attempts to resolve or load a dynamic setting.
	minRetryBackoff, maxRetryBackoff = time.Second, 30 * time.Second
)

// dynamicConfig applies a node's own dynamic settings (Kafka's DynamicBrokerConfig). Reading a
// config provider or a key store can hang, so that happens in jobs and never blocks the metadata
// loader.
type dynamicConfig struct {
	n        *Node
	caughtUp atomic.Bool // the broker has read its own registration, so its image is current

	mu                  sync.Mutex
	layers              config.Layers
	generation          int              // counts resolution attempts; only the latest one takes effect
	resolving           bool             // the latest attempt is waiting for the config providers
	unresolved          map[string]error // by key
	applying            bool             // the applyAll job is running
	rerun               bool             // applyAll must run another round
	appliedOnce         bool             // the stored settings have been applied at least once
	waiters             []func()         // called when the latest attempt has been applied
	closedListenerNames []string         // listeners that refuse connections
	retry               env.Timer
	backoff             time.Duration

	// Only the applyAll job uses these.
	hasUsableSettings map[string]bool // by listener
	loggedProblems    map[string]bool // as of the previous round
}

// update applies the per-broker and cluster-wide settings of a new metadata image. It runs on the
// loader's queue.
func (d *dynamicConfig) update(layers config.Layers) {
	d.mu.Lock()
	d.layers, d.backoff = layers, 0
	d.mu.Unlock()
	d.resolveAndApply()
}

// markNoneStored records that the node starts without dynamic settings, so the file's settings are
// valid for every listener.
func (d *dynamicConfig) markNoneStored() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.appliedOnce = true
	for _, name := range d.n.cfg.ListenerNames() {
		d.hasUsableSettings[name] = true
	}
}

// resolveAndApply resolves the settings, and then applies them.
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
	slow := d.n.env.AfterFunc(providerTimeout, d.onProviderTimeout)
	d.n.env.Go("resolve-settings", func() {
		r := layers.Resolve()
		slow.Stop()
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

func (d *dynamicConfig) applyAll() {
	d.mu.Lock()
	for d.rerun && !d.n.isStopping() {
		d.rerun = false
		layers, unresolved := d.layers, d.unresolved
		d.mu.Unlock()
		closed, incomplete, fault := d.apply(layers, unresolved)
		if fault != nil {
			d.n.onFault(fault)
			return // applying stays set, so the broker never starts
		}
		d.mu.Lock()
		d.closedListenerNames, d.appliedOnce = closed, true
		if incomplete && !d.rerun && !d.resolving {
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

// apply reconfigures the listeners and logs each new problem. incomplete asks for a retry.
func (d *dynamicConfig) apply(layers config.Layers, unresolved map[string]error) (closed []string, incomplete bool, fault error) {
	d.n.settings.reportNodeSettings(layers)
	wanted := layers.Listening()
	slow := d.n.env.AfterFunc(slowStoreThreshold, func() {
		d.n.env.Logger().Warn("Loading the listeners' dynamic settings is slow; check the file system of their key and trust stores",
			"effect", "later changes and a starting broker wait for it")
	})
	failed := d.reconfigure(wanted)
	slow.Stop()
	if err := d.interNodeFailure(failed); err != nil && !errors.Is(err, config.ErrUnresolved) {
		return nil, false, err
	}
	before := d.loggedProblems
	d.loggedProblems = map[string]bool{}
	log := d.n.env.Logger()
	isNew := func(problem ...any) bool {
		id := fmt.Sprintln(problem...)
		d.loggedProblems[id] = true
		return !before[id]
	}
	for _, key := range slices.Sorted(maps.Keys(unresolved)) {
		if isNew("unresolved", key, unresolved[key]) {
			log.Error("Cannot resolve a dynamic setting; retrying", "key", key, "error", unresolved[key])
		}
	}
	for _, err := range wanted.Skipped {
		if isNew("skipped", err) {
			log.Error("Dynamic settings contradict the file and are not applied; correct or delete them", "error", err)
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
			log.Error("Cannot load a listener's new dynamic settings; it keeps the previous ones while the node retries",
				"listener", name, "error", failed[name])
		default:
			log.Error("Cannot load a listener's dynamic settings; it refuses connections while the node retries",
				"listener", name, "error", failed[name])
		}
	}
	if len(before) > 0 && len(d.loggedProblems) == 0 {
		d.n.env.Logger().Info("All dynamic settings are applied again")
	}
	return closed, len(failed)+len(unresolved) > 0, nil
}

// whenApplied calls fn once the settings of the loader's current image have been applied. A broker
// must not serve clients, or enforce retention, with only the settings of its file.
func (d *dynamicConfig) whenApplied(fn func()) {
	if l := d.n.image().Configs.Layers(d.n.cfg); len(l.Broker)+len(l.Cluster) == 0 {
		d.caughtUp.Store(true)
		fn()
		return
	}
	d.n.loader.AddPublisher(&imageBarrier{fn: func() { // runs after the settings publisher has seen the image
		d.mu.Lock()
		d.caughtUp.Store(true)
		if d.applying || !d.resolving && len(d.closedListenerNames) > 0 {
			// Apply again: now that caughtUp is set, a failed inter-broker listener aborts the
			// start.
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
