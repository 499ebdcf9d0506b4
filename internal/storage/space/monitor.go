package space

import (
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
)

// Options configure a Monitor.
type Options struct {
	// Reserve is ottla.log.disk.reserve.bytes. A negative value scales the reserve with the volume.
	Reserve    int64
	Conditions *condition.Set
	// MetadataOnlyDir is the absolute path of a directory that has only the metadata log, or "".
	MetadataOnlyDir string
	// Sleeper lets writes wait for space. It is nil in the simulator.
	Sleeper env.Sleeper
	// Reclaim, which may be nil, is called every few seconds while a directory is full. It should
	// apply retention, and must not block.
	Reclaim func()
}

// Monitor holds the Volumes of a node. A nil Monitor has none.
type Monitor struct {
	env     env.Env
	opts    Options
	volumes []*Volume
	running atomic.Bool // between Start and Stop
}

// NewMonitor returns a Monitor without directories.
func NewMonitor(e env.Env, o Options) *Monitor { return &Monitor{env: e, opts: o} }

// Add watches a directory, which the node may name by its configured or its absolute path. It
// precedes every other call.
func (m *Monitor) Add(configured, absolute string) {
	m.volumes = append(m.volumes, newVolume(m, absolute, filepath.Clean(configured)))
}

// Start measures the directories. From now on, writes wait for space where they cannot be undone.
func (m *Monitor) Start() {
	if m == nil {
		return
	}
	m.running.Store(true)
	for _, v := range m.volumes {
		v.check(false /* withBallast */)
		m.env.AfterFunc(ballastDelay, v.checkSoon)
	}
}

// Stop ends the measuring, and fails the writes that wait for space, so that the node can shut down.
func (m *Monitor) Stop() {
	if m != nil {
		m.running.Store(false)
	}
}

// Close follows Stop. It waits for a check in progress, which may be writing a ballast file, and
// clears the conditions.
func (m *Monitor) Close() {
	if m == nil {
		return
	}
	for _, v := range m.volumes {
		v.checkMu.Lock()
		m.opts.Conditions.Clear(condition.DiskFull, condition.Subject{Directory: v.dir})
		v.checkMu.Unlock()
	}
}

// Check measures all directories now.
func (m *Monitor) Check() {
	if m == nil {
		return
	}
	for _, v := range m.volumes {
		v.check(true /* withBallast */)
	}
}

// Volume returns the Volume of the innermost directory that holds path, or nil.
func (m *Monitor) Volume(path string) (found *Volume) {
	if m == nil {
		return nil
	}
	longest := 0
	for _, v := range m.volumes {
		for _, dir := range [...]string{v.dir, v.alias} {
			rest, ok := strings.CutPrefix(path, dir)
			if ok && len(dir) > longest && (rest == "" || rest[0] == filepath.Separator) {
				found, longest = v, len(dir)
			}
		}
	}
	return found
}
