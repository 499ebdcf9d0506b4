package assignments

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// maxAssignments is the number of replicas that one request may assign, as in Kafka.
	maxAssignments = 2250
	// assignmentDelay lets the many assignments of one metadata change share a request.
	assignmentDelay = 10 * time.Millisecond
	// The backoff between failed attempts doubles from minBackoff to maxBackoff, as in Kafka.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 10 * time.Second
)

// replicaID identifies a replica on this broker.
type replicaID struct {
	topic     uuid.UUID
	partition int32
}

func (r replicaID) compare(o replicaID) int {
	return cmp.Or(r.topic.Compare(o.topic), cmp.Compare(r.partition, o.partition))
}

// Manager tells the controller which log directory holds a replica, whenever the metadata names a
// different directory (KIP-858; Kafka's AssignmentsManager). The controller needs the directory to
// know which replicas a disk failure takes offline. The exported methods may be called from any
// goroutine: they post their work to the Manager's env.Queue, and only functions on that queue
// access the fields.
type Manager struct {
	env         env.Env
	queue       env.Queue
	channel     channel.Sender
	brokerID    int32
	brokerEpoch func() int64
	image       func() *image.Image

	unsent              map[replicaID]assignment
	inFlight            map[replicaID]assignment // nil while no request is in flight
	consecutiveFailures int
	timer               env.Timer // nil unless a send is scheduled
	waiters             []func()  // the callbacks of AfterPending that have not been called yet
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
		brokerID: id, brokerEpoch: epoch, image: img, unsent: map[replicaID]assignment{},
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

// notifyWaiters calls the callbacks of AfterPending, unless assignments are outstanding and no
// attempt to send them has failed.
func (a *Manager) notifyWaiters() {
	if a.consecutiveFailures == 0 && len(a.unsent)+len(a.inFlight) > 0 {
		return
	}
	for _, fn := range a.waiters {
		fn()
	}
	a.waiters = nil
}

// Close stops the Manager.
func (a *Manager) Close() { a.queue.Close(nil) }

// schedule sends the next request after delay, or after the backoff if the last attempt failed. It
// does nothing if there is nothing to send, or if a request is in flight or already scheduled.
func (a *Manager) schedule(delay time.Duration) {
	if len(a.unsent) == 0 || a.inFlight != nil || a.timer != nil {
		return
	}
	if a.consecutiveFailures > 0 {
		delay = min(maxBackoff, minBackoff<<min(a.consecutiveFailures-1, 10))
	}
	a.timer = a.queue.After(delay, "send assignments", a.send)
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
		if a.needsSending(img, r) {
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

// needsSending reports whether the replica still belongs to this broker and the metadata has
// another directory for it.
// If the metadata already has the right directory, needsSending also treats the assignment as
// accepted and calls its callback.
func (a *Manager) needsSending(img *image.Image, r replicaID) bool {
	p := img.Topics.ByID(r.topic).Partition(r.partition)
	if p == nil || !p.HasReplica(a.brokerID) {
		return false
	}
	if p.Directory(a.brokerID) == a.unsent[r].dir {
		a.unsent[r].accept()
		return false
	}
	return true
}

func (a *Manager) buildRequest() *protocol.AssignReplicasToDirsRequest {
	req := protocol.NewAssignReplicasToDirsRequest()
	req.BrokerId, req.BrokerEpoch = a.brokerID, a.brokerEpoch()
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
	a.consecutiveFailures++ // reset below if the controller accepted every assignment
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
			a.consecutiveFailures = 0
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

// logFailure logs a failed attempt at DEBUG, except for the fifth in a row, which is a warning.
// Five attempts take at least 1.5 seconds, which is longer than the failures that a controller
// failover or a partition reassignment causes.
func (a *Manager) logFailure(count int, cause any) {
	const warnAfter = 5
	if a.consecutiveFailures == warnAfter {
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
