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
	// providerPatience is how long a change waits for the config providers before the settings that
	// need none are applied.
	providerPatience = 2 * time.Second
	// storePatience is how long key and trust stores may take to load before the node logs that.
	storePatience = 10 * time.Second
	// The backoff between attempts to resolve or load a dynamic setting.
	minRetryBackoff, maxRetryBackoff = time.Second, 30 * time.Second
)

// dynamic applies a node's own dynamic settings. Config providers and key stores are files that can
// hang, so it reads them in jobs, and the metadata loader never waits for one.
type dynamic struct {
	n        *Node
	caughtUp atomic.Bool // the broker has read its own registration, so its image is current

	mu         sync.Mutex
	layers     config.Layers
	generation int              // counts the attempts; only the latest one has an effect
	resolving  bool             // the latest attempt waits for the config providers
	unresolved map[string]error // by key
	applying   bool             // the job that applies settings runs
	again      bool             // and has to start over
	settled    bool             // the listeners have had the stored settings once
	waiting    []func()         // for the end of the latest attempt
	closed     []string         // listeners that refuse connections
	retry      env.Timer
	backoff    time.Duration

	// Only the applying job uses these.
	secured map[string]bool // listeners that have had their stored settings since the start
	logged  map[string]bool // problems of the last run
}

// update takes the layers of a new image. It runs on the loader's queue.
func (d *dynamic) update(layers config.Layers) {
	d.mu.Lock()
	d.layers, d.backoff = layers, 0
	d.mu.Unlock()
	d.attempt()
}

// skip records that the node starts without dynamic settings, so that those of the file are right.
func (d *dynamic) skip() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.settled = true
	for _, name := range d.n.cfg.ListenerNames() {
		d.secured[name] = true
	}
}

// attempt resolves the settings, and then applies them.
func (d *dynamic) attempt() {
	d.mu.Lock()
	if d.retry != nil {
		d.retry.Stop()
	}
	d.generation++
	d.resolving = true
	layers, generation := d.layers, d.generation
	d.mu.Unlock()
	if !layers.HasPlaceholders() {
		d.resolved(generation, layers.Resolve())
		return
	}
	slow := d.n.env.AfterFunc(providerPatience, d.providersAreSlow)
	d.n.env.Go("resolve-settings", func() {
		r := layers.Resolve()
		slow.Stop()
		d.resolved(generation, r)
	})
}

func (d *dynamic) providersAreSlow() {
	d.n.env.Logger().Warn("A config provider is not responding; the dynamic settings that use it keep their values, " +
		"and a starting broker waits for it. Check the file system of the files that they name")
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.settled {
		d.startApplying()
	}
}

func (d *dynamic) resolved(generation int, r *config.Resolution) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if generation != d.generation {
		return
	}
	d.resolving, d.unresolved = false, r.Failed()
	if d.n.cfg.Adopt(r) {
		d.n.loader.Reannounce(image.ConfigResource{Type: image.ResourceBroker}) // for logs and tiered storage
	}
	d.startApplying()
}

// startApplying is called with mu held.
func (d *dynamic) startApplying() {
	if d.again = true; !d.applying {
		d.applying = true
		d.n.env.Go("apply-settings", d.applyAll)
	}
}

func (d *dynamic) applyAll() {
	d.mu.Lock()
	for d.again && !d.n.isStopping() {
		d.again = false
		layers, unresolved := d.layers, d.unresolved
		d.mu.Unlock()
		closed, incomplete, fault := d.apply(layers, unresolved)
		if fault != nil {
			d.n.onFault(fault)
			return // applying stays set, so the broker never starts
		}
		d.mu.Lock()
		d.closed, d.settled = closed, true
		if incomplete && !d.again && !d.resolving {
			d.backoff = min(max(2*d.backoff, minRetryBackoff), maxRetryBackoff)
			d.retry = d.n.env.AfterFunc(d.backoff, d.attempt)
		}
	}
	d.applying = false
	var waiting []func()
	if !d.resolving && !d.again {
		waiting, d.waiting = d.waiting, nil
	}
	d.mu.Unlock()
	for _, fn := range waiting {
		fn()
	}
}

// apply reconfigures the listeners and logs each new problem. incomplete asks for a retry.
func (d *dynamic) apply(layers config.Layers, unresolved map[string]error) (closed []string, incomplete bool, fault error) {
	d.n.settings.reportOwn(layers)
	wanted := layers.Listening()
	slow := d.n.env.AfterFunc(storePatience, func() {
		d.n.env.Logger().Warn("Loading the listeners' dynamic settings is slow; later changes and a starting broker wait for it. " +
			"Check the file system of their key and trust stores")
	})
	failed := d.reconfigure(wanted)
	slow.Stop()
	if err := d.essentialFailure(failed); err != nil && !errors.Is(err, config.ErrUnresolved) {
		return nil, false, err
	}
	before := d.logged
	d.logged = map[string]bool{}
	report := func(message string, args ...any) {
		id := fmt.Sprint(message, args)
		if d.logged[id] = true; !before[id] {
			d.n.env.Logger().Error(message, args...)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(unresolved)) {
		report("Cannot resolve a dynamic setting; retrying", "key", key, "err", unresolved[key])
	}
	for _, err := range wanted.Skipped {
		report("Dynamic settings contradict the file and are not applied; correct or delete them", "err", err)
	}
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		if d.secured[name] {
			report("Cannot load a listener's new dynamic settings; it keeps the previous ones while the node retries", "listener", name, "err", failed[name])
		} else {
			closed = append(closed, name)
			report("Cannot load a listener's dynamic settings; it refuses connections while the node retries", "listener", name, "err", failed[name])
		}
	}
	if len(before) > 0 && len(d.logged) == 0 {
		d.n.env.Logger().Info("All dynamic settings are applied again")
	}
	return closed, len(failed)+len(unresolved) > 0, nil
}

// whenApplied calls fn once the settings of the loader's current image have been applied. A broker
// must not serve clients, or enforce retention, with only the settings of its file.
func (d *dynamic) whenApplied(fn func()) {
	if l := d.n.image().Configs.Layers(d.n.cfg); len(l.Broker)+len(l.Cluster) == 0 {
		d.caughtUp.Store(true)
		fn()
		return
	}
	d.n.loader.AddPublisher(&firstImage{fn: func() { // which runs after the settings publisher
		d.mu.Lock()
		d.caughtUp.Store(true)
		if d.applying || !d.resolving && len(d.closed) > 0 {
			d.startApplying() // a closed inter-broker listener now stops the start
		}
		busy := d.resolving || d.applying
		if busy {
			d.waiting = append(d.waiting, fn)
		}
		d.mu.Unlock()
		if !busy {
			fn()
		}
	}})
}

// closedListeners returns the listeners that refuse connections because of their dynamic settings.
func (d *dynamic) closedListeners() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// notReady names the closed listeners.
func (d *dynamic) notReady() error {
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
