package assignments

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// maxAssignments is the number of replicas that one request may assign, as in Kafka.
	maxAssignments = 2250
	// assignmentDelay lets the many assignments of one metadata change share a request.
	assignmentDelay = 10 * time.Millisecond
	// The backoff between failed attempts is Kafka's.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// replicaID identifies a replica on this broker.
type replicaID struct {
	topic     uuid.UUID
	partition int32
}

func (r replicaID) compare(o replicaID) int {
	if c := r.topic.Compare(o.topic); c != 0 {
		return c
	}
	return int(r.partition) - int(o.partition)
}

// Manager tells the controller which log directory holds a replica, whenever the metadata says
// otherwise (KIP-858; Kafka's AssignmentsManager). The controller needs this to know which replicas
// a failed directory takes offline. All state is owned by the queue, and the exported methods may
// be called from any goroutine.
type Manager struct {
	env     env.Env
	queue   env.Queue
	channel channel.Sender
	id      int32
	epoch   func() int64 // returns the broker epoch
	image   func() *image.Image

	unsent   map[replicaID]assignment
	inFlight map[replicaID]assignment // nil while no request is in flight
	failures int                      // consecutive
	timer    env.Timer                // nil unless a send is scheduled
	waiters  []func()                 // see AfterPending
}

// assignment is the directory that holds a replica, or will once its move finishes.
type assignment struct {
	dir        uuid.UUID
	onAccepted func() // called once when the controller has the assignment; may be nil
}

func (a assignment) accept() {
	if a.onAccepted != nil {
		a.onAccepted()
	}
}

// New returns the Manager of broker id.
func New(e env.Env, controller channel.Sender, id int32, epoch func() int64, img func() *image.Image) *Manager {
	return &Manager{
		env: e, queue: e.NewQueue("directory-assignments"), channel: controller,
		id: id, epoch: epoch, image: img, unsent: map[replicaID]assignment{},
	}
}

// Assign reports that a replica is, or soon will be, in dir. onAccepted, which may be nil, is
// called once when the controller has recorded that.
func (a *Manager) Assign(topic uuid.UUID, partition int32, dir uuid.UUID, onAccepted func()) {
	a.queue.Post("assign", func() {
		a.unsent[replicaID{topic, partition}] = assignment{dir, onAccepted}
		a.schedule(assignmentDelay)
	})
}

// AfterPending calls fn when the controller has accepted all assignments made so far, or as soon as
// an attempt to send them has failed.
func (a *Manager) AfterPending(fn func()) {
	a.queue.Post("wait for assignments", func() {
		a.waiters = append(a.waiters, fn)
		a.notifyWaiters()
	})
}

func (a *Manager) notifyWaiters() {
	if a.failures == 0 && len(a.unsent)+len(a.inFlight) > 0 {
		return
	}
	for _, fn := range a.waiters {
		fn()
	}
	a.waiters = nil
}

// Close stops the Manager.
func (a *Manager) Close() { a.queue.Close(nil) }

// schedule plans the next request, unless one is in flight or already planned.
func (a *Manager) schedule(d time.Duration) {
	if len(a.unsent) == 0 || a.inFlight != nil || a.timer != nil {
		return
	}
	if a.failures > 0 {
		d = min(maxBackoff, minBackoff<<min(a.failures-1, 10))
	}
	a.timer = a.queue.After(d, "send assignments", a.send)
}

// send sends the assignments that are still needed, up to maxAssignments.
func (a *Manager) send() {
	a.timer = nil
	img := a.image()
	a.inFlight = map[replicaID]assignment{}
	for _, r := range slices.SortedFunc(maps.Keys(a.unsent), replicaID.compare) {
		if len(a.inFlight) == maxAssignments {
			break
		}
		if a.stillNeeded(img, r) {
			a.inFlight[r] = a.unsent[r]
		}
		delete(a.unsent, r)
	}
	if len(a.inFlight) == 0 {
		a.inFlight = nil
		a.notifyWaiters()
		return
	}
	a.env.Logger().Debug("Reporting replica directories to the controller", "count", len(a.inFlight))
	a.channel.Send(nil, a.buildRequest(), 0, func(resp protocol.Response, err error) {
		a.queue.Post("assignments response", func() { a.handleResponse(resp, err) })
	})
}

// stillNeeded reports whether the replica still belongs to this broker and the metadata has another
// directory for it. If the metadata already agrees, it calls the assignment's callback.
func (a *Manager) stillNeeded(img *image.Image, r replicaID) bool {
	t := img.Topics.ByID(r.topic)
	if t == nil {
		return false
	}
	p := img.Topics.Partition(t.Name, r.partition)
	if p == nil || !p.HasReplica(a.id) {
		return false
	}
	if p.Directory(a.id) == a.unsent[r].dir {
		a.unsent[r].accept()
		return false
	}
	return true
}

func (a *Manager) buildRequest() *protocol.AssignReplicasToDirsRequest {
	req := protocol.NewAssignReplicasToDirsRequest()
	req.BrokerId, req.BrokerEpoch = a.id, a.epoch()
	var dirs []uuid.UUID
	for _, r := range a.inFlight {
		dirs = append(dirs, r.dir)
	}
	slices.SortFunc(dirs, uuid.UUID.Compare)
	for _, dir := range slices.Compact(dirs) {
		d := protocol.AssignReplicasToDirsRequestDirectoryData{Id: dir}
		for _, r := range slices.SortedFunc(maps.Keys(a.inFlight), replicaID.compare) {
			if a.inFlight[r].dir != dir {
				continue
			}
			if n := len(d.Topics); n == 0 || d.Topics[n-1].TopicId != r.topic {
				d.Topics = append(d.Topics, protocol.AssignReplicasToDirsRequestTopicData{TopicId: r.topic})
			}
			t := &d.Topics[len(d.Topics)-1]
			t.Partitions = append(t.Partitions, protocol.AssignReplicasToDirsRequestPartitionData{PartitionIndex: r.partition})
		}
		req.Directories = append(req.Directories, d)
	}
	return req
}

// handleResponse schedules a retry for every assignment that the controller rejected or omitted.
func (a *Manager) handleResponse(resp protocol.Response, err error) {
	sent := a.inFlight
	a.inFlight = nil
	a.failures++
	r, _ := resp.(*protocol.AssignReplicasToDirsResponse)
	switch {
	case err != nil || r == nil:
		a.logFailure(len(sent), err)
	case r.ErrorCode != kerr.None:
		a.logFailure(len(sent), kerr.FromCode(r.ErrorCode))
	default:
		if rejected := removeAccepted(r, sent); len(rejected) > 0 {
			a.logFailure(len(rejected), logattr.List(rejected))
		}
		if len(sent) == 0 {
			a.failures = 0
		}
	}
	for id, failed := range sent {
		if _, newer := a.unsent[id]; !newer {
			a.unsent[id] = failed
		}
	}
	a.schedule(0)
	a.notifyWaiters()
}

// logFailure warns once failures have lasted longer than a controller failover or a partition
// reassignment explains. Five attempts take at least 1.5 seconds.
func (a *Manager) logFailure(count int, cause any) {
	const warnAfter = 5
	if a.failures == warnAfter {
		a.env.Logger().Warn("Cannot report replica directories to the controller; check the controller's log",
			"count", count, "error", cause)
	} else {
		a.env.Logger().Debug("Reporting replica directories failed; retrying", "count", count, "error", cause)
	}
}

// removeAccepted removes the accepted assignments from sent, and describes the rejected ones.
func removeAccepted(r *protocol.AssignReplicasToDirsResponse, sent map[replicaID]assignment) (rejected []string) {
	for i := range r.Directories {
		for _, t := range r.Directories[i].Topics {
			for _, p := range t.Partitions {
				if id := (replicaID{t.TopicId, p.PartitionIndex}); p.ErrorCode == kerr.None {
					sent[id].accept()
					delete(sent, id)
				} else {
					rejected = append(rejected, fmt.Sprintf("%s-%d: %s", t.TopicId, p.PartitionIndex, kerr.Name(p.ErrorCode)))
				}
			}
		}
	}
	return rejected
}
