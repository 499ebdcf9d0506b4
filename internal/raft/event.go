package raft

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// Event is an input of the state machine: a request, a response, a timer or a local call.
//
//sumtype:decl
type Event interface{ event() string }

// Handle runs one event to completion, and must be called on the quorum's queue. It blocks only on
// the disk and reads only env's clock. The result of work that happens elsewhere, such as a request
// to another node, arrives as a later event.
func (q *Quorum) Handle(ev Event) {
	if q.stopped {
		q.rejectEvent(ev)
		return
	}
	q.currentEvent = ev
	switch ev := ev.(type) {
	case start:
		q.onStart() // lifecycle.go
	case listenerRegistration:
		q.onRegister(ev) // listener.go
	case appendScheduled:
		q.onAppendScheduled() // accumulator.go
	case continueDelivery:
		q.deliverCommitted() // listener.go
	case listenerReady:
		q.onListenerReady(ev) // listener.go
	case electionTimeout:
		q.onElectionTimeout(ev) // transition.go
	case fetchTimeout:
		q.onFetchTimeout(ev) // follower.go
	case earlyPreVote:
		q.onEarlyPreVote(ev) // early_prevote.go
	case retryFetch:
		q.onRetryFetch(ev) // follower.go
	case retryDiscovery:
		q.onRetryDiscovery(ev) // discovery.go
	case retryRequests:
		q.onRetryRequests(ev) // vote.go
	case checkQuorum:
		q.onCheckQuorum(ev) // leader.go
	case beginEpochTimer:
		q.onBeginEpochTimer(ev) // leader.go
	case voteRequest:
		q.onVoteRequest(ev) // vote.go
	case voteResponse:
		q.onVoteResponse(ev) // vote.go
	case beginEpochRequest:
		q.onBeginEpochRequest(ev) // begin_epoch.go
	case beginEpochResponse:
		q.onBeginEpochResponse(ev) // begin_epoch.go
	case endEpochRequest:
		q.onEndEpochRequest(ev) // end_epoch.go
	case endEpochResponse:
		q.onEndEpochResponse(ev) // end_epoch.go
	case fetchRequest:
		q.onFetchRequest(ev) // fetch.go
	case fetchExpired:
		q.onFetchExpired(ev) // fetch.go
	case fetchResponse:
		q.onFetchResponse(ev) // follower.go
	case fetchSnapshotRequest:
		q.onFetchSnapshotRequest(ev) // fetch_snapshot.go
	case fetchSnapshotResponse:
		q.onFetchSnapshotResponse(ev) // fetch_snapshot.go
	case describeRequest:
		q.onDescribeRequest(ev) // describe.go
	case addVoterRequest:
		q.onAddVoterRequest(ev) // voter_change.go
	case newVoterProbeResponse:
		q.onNewVoterProbeResponse(ev) // voter_change.go
	case newVoterCaughtUp:
		q.onCaughtUp(ev) // voter_change.go
	case removeVoterRequest:
		q.onRemoveVoterRequest(ev) // voter_change.go
	case updateVoterRequest:
		q.onUpdateVoterRequest(ev) // voter_update.go
	case ownVoterEntryCheck:
		q.onOwnVoterEntryCheck(ev) // voter_update.go
	case updateVoterResponse:
		q.onUpdateVoterResponse(ev) // voter_update.go
	case joinResponse:
		q.onJoinResponse(ev) // voter_update.go
	case changeExpired:
		q.onChangeExpired(ev) // voter_change.go
	case resign:
		q.onResign(ev) // resigned.go
	case snapshotFrozen:
		q.onSnapshotFrozen(ev) // snapshots.go
	case retentionCheck:
		q.applyRetention() // snapshots.go
	case shutdown:
		q.onShutdown(ev) // lifecycle.go
	case shutdownTimeout:
		q.completeShutdown() // lifecycle.go
	default:
		panic(fmt.Sprintf("raft: no handler for %T", ev))
	}
	q.currentEvent = nil
	q.storeHighWatermark()
	q.maybeCompleteShutdown()
	q.checkInvariants(ev)
	q.publish()
}

// rejectEvent responds to an event that arrives after the quorum has stopped.
func (q *Quorum) rejectEvent(ev Event) {
	switch ev := ev.(type) {
	case voteRequest:
		ev.respond(voteError(brokerNotAvailable))
	case beginEpochRequest:
		ev.respond(beginEpochError(brokerNotAvailable))
	case endEpochRequest:
		ev.respond(endEpochError(brokerNotAvailable))
	case fetchRequest:
		ev.respond(fetchError(brokerNotAvailable))
	case fetchSnapshotRequest:
		ev.respond(fetchSnapshotError(brokerNotAvailable))
	case describeRequest:
		ev.respond(describeError(brokerNotAvailable))
	case addVoterRequest:
		ev.respond(addVoterResponse(brokerNotAvailable, ""))
	case removeVoterRequest:
		ev.respond(removeVoterResponse(brokerNotAvailable, ""))
	case updateVoterRequest:
		ev.respond(updateVoterError(brokerNotAvailable))
	case shutdown:
		ev.done()
	default: // no caller waits for the other events
	}
}

// post queues ev for Handle. It may be called from any goroutine.
func (q *Quorum) post(ev Event) {
	q.queue.Post(ev.event(), func() { q.Handle(ev) })
}

// after schedules ev to be handled once d has passed. Any state transition cancels the timer.
func (q *Quorum) after(d time.Duration, ev Event) {
	var t env.Timer
	t = q.queue.After(max(d, 0), ev.event(), func() {
		q.timers = slices.DeleteFunc(q.timers, func(armed env.Timer) bool { return armed == t })
		q.Handle(ev)
	})
	q.timers = append(q.timers, t)
}

func (q *Quorum) stopTimers() {
	for _, t := range q.timers {
		t.Stop()
	}
	q.timers = q.timers[:0]
}
