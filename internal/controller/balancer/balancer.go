package balancer

import (
	"maps"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/uuid"
)

// stepDelay gathers the images and reports that arrive together into one step.
const stepDelay = 100 * time.Millisecond

// Options configure a Balancer.
type Options struct {
	Env        env.Env
	Config     *config.Node
	Controller *controller.Controller
	Conditions *condition.Set
}

// Balancer runs on every controller, and acts only on the active one. It is an image.Publisher.
type Balancer struct {
	Options
	queue env.Queue

	mu       sync.Mutex
	img      *image.Image
	settings ledger.Settings
	history  *history // nil before the first image
	// epoch is the quorum's epoch if this node leads it, or -1.
	epoch   int32
	reports map[int32]*report
	copied  map[int32]map[uuid.UUID]int64 // by broker; see view.copied
	// isAwake is set while steps are scheduled, and isWoken while the next one is due within stepDelay.
	isAwake, isWoken bool
	status           Status

	// Only the queue uses the rest.
	timer env.Timer
	term  *term // nil unless this controller is active and has work
}

// Status describes the balancer to an operator. Only that of the active controller says much.
type Status struct {
	Enabled, Active bool
	// Paused says why no move starts. Restricted says why only urgent ones do. Blocked says what should
	// change and cannot. Each is a clause, or empty.
	Paused, Restricted, Blocked string
	// Running and Planned count moves. The planned ones have not started.
	Running, Planned int
	PlannedBytes     int64
	Emptied          []int32
	// Completed and Cancelled count the moves that have ended under this node since its start.
	Completed, Cancelled int64
}

// New returns a Balancer that has no image yet.
func New(o Options) *Balancer {
	return &Balancer{
		Options: o, queue: o.Env.NewQueue("balancer"), img: image.Empty, epoch: -1,
		reports: map[int32]*report{}, copied: map[int32]map[uuid.UUID]int64{},
	}
}

// Close stops the balancer. Its running moves go on, and the next active controller ends them.
func (b *Balancer) Close() { b.queue.Close(nil) }

// Status returns the state after the latest step.
func (b *Balancer) Status() Status {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.status
	s.Enabled = b.settings.Enabled
	return s
}

// Name implements image.Publisher.
func (*Balancer) Name() string { return "Balancer" }

// OnMetadataUpdate implements image.Publisher.
func (b *Balancer) OnMetadataUpdate(d *image.Delta, img *image.Image, m image.Manifest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now, changed := b.Env.Monotonic(), b.history == nil || ledger.Changed(d)
	if b.history == nil {
		b.history = newHistory(now)
	}
	if changed {
		b.settings = ledger.ReadSettings(b.Config, img)
	}
	b.img = img
	b.history.update(d, img, m.Snapshot, now)
	if changed || len(d.Brokers()) > 0 || d.Topics() != nil && ledger.Text(img) != "" {
		b.wake()
	}
}

// OnControllerChange implements image.Publisher.
func (b *Balancer) OnControllerChange(l raft.LeaderAndEpoch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.epoch = l.Epoch; l.LeaderID != b.Config.NodeID {
		b.epoch = -1
		clear(b.reports)
		clear(b.copied)
	}
	b.wake()
}

// Usage handles a broker's report, which it keeps. See protocol.UsageResponse for the errors.
func (b *Balancer) Usage(req *protocol.UsageRequest) *protocol.UsageResponse {
	r := newReport(req, b.Env.Monotonic())
	b.mu.Lock()
	defer b.mu.Unlock()
	switch registered := b.img.Cluster.Broker(req.BrokerID); {
	case b.epoch < 0:
		return &protocol.UsageResponse{ErrorCode: kerr.NotController.Code}
	case registered == nil || registered.Epoch != req.BrokerEpoch:
		return &protocol.UsageResponse{ErrorCode: kerr.StaleBrokerEpoch.Code}
	case !b.settings.Enabled:
		return &protocol.UsageResponse{ErrorCode: kerr.InvalidConfig.Code}
	}
	if previous := b.reports[req.BrokerID]; previous == nil || previous.BrokerEpoch != req.BrokerEpoch {
		b.wake()
	}
	b.reports[req.BrokerID] = r
	delete(b.copied, req.BrokerID)
	return &protocol.UsageResponse{}
}

// hasWork reports whether steps are needed. The caller holds mu.
func (b *Balancer) hasWork() bool {
	return b.epoch >= 0 && (b.settings.Enabled || ledger.Text(b.img) != "")
}

// wake brings the next step forward. The caller holds mu.
func (b *Balancer) wake() {
	if b.isWoken || !b.isAwake && !b.hasWork() {
		return
	}
	b.isAwake, b.isWoken = true, true
	b.queue.Post("wake", func() { b.stepAfter(stepDelay) })
}

func (b *Balancer) stepAfter(d time.Duration) {
	if b.timer != nil {
		b.timer.Stop()
	}
	b.timer = b.queue.After(d, "step", b.step)
}

// takeView returns the input of a step and the quorum's epoch, or nil if there is nothing to do.
func (b *Balancer) takeView() (*view, int32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isWoken, b.isAwake = false, b.hasWork()
	if !b.isAwake {
		clear(b.reports)
		return nil, -1
	}
	maps.DeleteFunc(b.reports, func(id int32, _ *report) bool { return b.img.Cluster.Broker(id) == nil })
	v := &view{
		now: b.Env.Monotonic(), img: b.img, settings: b.settings, history: b.history.clone(),
		reports: maps.Clone(b.reports), copied: map[uuid.UUID]int64{}, demoted: b.Controller.DemotedBrokers(),
	}
	for _, dirs := range b.copied {
		maps.Copy(v.copied, dirs)
	}
	return v, b.epoch
}

// countCopies charges a directory with bytes that its broker's last report may lack.
func (b *Balancer) countCopies(broker int32, dir uuid.UUID, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.copied[broker] == nil {
		b.copied[broker] = map[uuid.UUID]int64{}
	}
	b.copied[broker][dir] += bytes
}

func (b *Balancer) updateStatus(update func(*Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	update(&b.status)
}

func (b *Balancer) lockAndWake() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wake()
}
