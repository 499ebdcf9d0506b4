package repair

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage/scrub"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Options configures a Manager.
type Options struct {
	Env        env.Env
	Config     *config.Node
	Dialer     rpc.Dialer
	Image      func() *image.Image // the node's latest metadata
	Replicas   *replica.Manager
	Logs       replica.Logs
	Conditions *condition.Set // may be nil
	// HandOver asks the controller to let another replica lead a partition, until CancelHandOver.
	HandOver, CancelHandOver func(topicID uuid.UUID, partition int32)
}

// Manager finds and repairs the damage in one broker's logs.
type Manager struct {
	Options
	repairs bool // ottla.log.repair.enable
	closed  atomic.Bool

	mu      sync.Mutex // no other lock is taken while it is held
	jobs    []*job
	working bool      // an attempt at a job is in progress
	timer   env.Timer // starts the next attempt
	clients map[int32]*rpc.Client
}

// New returns a Manager that repairs the damage which readers meet. StartScrub makes it search too.
func New(o Options) *Manager {
	m := &Manager{Options: o, repairs: o.Config.Bool("ottla.log.repair.enable"), clients: map[int32]*rpc.Client{}}
	o.Replicas.SetSalvage(scrub.ReadPastDamage)
	if m.repairs {
		o.Logs.OnDamage(func(log replica.Log, base int64) bool {
			m.add(&job{log: log, base: base})
			return true
		})
	}
	return m
}

// Close stops the scrub and the repairs. A step that is running ends when its log is closed.
func (m *Manager) Close() {
	m.closed.Store(true)
	m.closeClients()
}

// maxQueuedReports bounds the memory for a disk on which everything is damaged. Further jobs are queued
// without their report, and read their segment again when their turn comes.
const maxQueuedReports = 1000

// add queues a job, unless its segment has one already.
func (m *Manager) add(j *job) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if i := slices.IndexFunc(m.jobs, func(o *job) bool { return o.log == j.log && o.base == j.base }); i >= 0 {
		m.jobs[i].reportedAgain = true
		return
	}
	if j.report != nil && len(m.jobs) >= maxQueuedReports {
		j.indexProblem, j.report = j.report.IndexProblem, nil
	}
	now := m.Env.Monotonic()
	j.m, j.createdAt, j.dueAt, j.surveyedAt = m, now, now, now
	m.jobs = append(m.jobs, j)
	m.scheduleLocked()
}

// addReport queues a job for what the scrub has found.
func (m *Manager) addReport(r scrub.Report) {
	m.add(&job{log: r.Log, base: r.View.Segment.Base, readsDisk: true, report: &r})
}

// nextJob returns the job that is due first. The caller holds mu, and there is at least one job.
func (m *Manager) nextJob() *job {
	first := m.jobs[0]
	for _, j := range m.jobs {
		if j.dueAt < first.dueAt {
			first = j
		}
	}
	return first
}

// scheduleLocked sets the timer for the next attempt. The caller holds mu.
func (m *Manager) scheduleLocked() {
	if m.timer != nil {
		m.timer.Stop()
		m.timer = nil
	}
	if !m.working && len(m.jobs) > 0 && !m.closed.Load() {
		m.timer = m.after(max(m.nextJob().dueAt-m.Env.Monotonic(), 0), "repair", m.attemptNext)
	}
}

// after runs step as a background job after a delay, unless the Manager has been closed.
func (m *Manager) after(delay time.Duration, name string, step func()) env.Timer {
	return m.Env.AfterFunc(delay, func() {
		if !m.closed.Load() {
			m.Env.Go(name, step)
		}
	})
}

func (m *Manager) attemptNext() {
	m.mu.Lock()
	if m.working || len(m.jobs) == 0 {
		m.mu.Unlock()
		return
	}
	m.working = true
	j := m.nextJob()
	m.mu.Unlock()
	j.attempt()
}

// retry ends an attempt, and schedules the job's next one.
func (m *Manager) retry(j *job, delay time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	j.dueAt, m.working = m.Env.Monotonic()+delay, false
	m.scheduleLocked()
}

// takeReportedAgain reports whether a job's segment has been reported since the previous call.
func (m *Manager) takeReportedAgain(j *job) (again bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	again, j.reportedAgain = j.reportedAgain, false
	return again
}

// remove ends an attempt and its job. If that was the last damaged segment of its replica, the replica
// counts as healthy again.
func (m *Manager) remove(j *job) {
	m.mu.Lock()
	m.jobs = slices.DeleteFunc(m.jobs, func(o *job) bool { return o == j })
	// The jobs' own fields may be read here, because this is the only attempt in progress.
	var other *job // another damaged segment of the replica
	if i := slices.IndexFunc(m.jobs, func(o *job) bool { return o.confirmed && o.partition == j.partition }); i >= 0 {
		other = m.jobs[i]
	}
	idle := len(m.jobs) == 0
	m.mu.Unlock()
	if j.confirmed && other != nil {
		m.Conditions.Raise(condition.DamagedReplica, j.subject(), cmp.Or(other.lastObstacle, other.problem))
	} else if j.confirmed {
		j.log.SetDamaged(false)
		j.partition.RequestStartOver(nil)
		m.Conditions.Clear(condition.DamagedReplica, j.subject())
		m.CancelHandOver(j.partition.ID, j.partition.Index)
	}
	if idle {
		m.closeClients()
	}
	m.retry(j, 0)
}
