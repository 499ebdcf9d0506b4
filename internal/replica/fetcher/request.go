package fetcher

import (
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

func (f *fetcher) endSession() {
	f.session, f.sessionEpoch, f.toForget = 0, replica.InitialSessionEpoch, nil
	for _, state := range f.partitions {
		state.inSession = false
		f.markPending(state)
	}
}

// fetch sends a Fetch that updates the ready partitions. The other pending ones leave the session.
func (f *fetcher) fetch(ready []*partitionState, wait time.Duration) {
	version := f.m.replicas.Image().Features.MetadataVersion().FetchVersion()
	req := f.buildRequest(ready, version)
	req.MaxWaitMs = int32(wait.Milliseconds())
	f.inFlight, f.sentAt = true, f.m.env.Monotonic()
	timeout := f.m.cfg.Timeout + f.m.cfg.MaxWait
	f.client.SendLent(req, version, timeout, func(resp protocol.Response, b *env.Buffer, err error) {
		f.queue.run(func() {
			f.inFlight = false
			if f.closed {
				return
			}
			r, _ := resp.(*protocol.FetchResponse)
			f.handleResponse(r, err)
			if b != nil {
				b.Release() // its records have been copied into the logs
			}
			f.sendNext()
		})
	})
}

// buildRequest lists the ready partitions that are new to the session or have changed.
func (f *fetcher) buildRequest(ready []*partitionState, version int16) *protocol.FetchRequest {
	c := &f.m.cfg
	req := protocol.NewFetchRequest()
	if version < 15 {
		req.ReplicaId = f.m.cfg.NodeID
	} else {
		req.ReplicaState.ReplicaId, req.ReplicaState.ReplicaEpoch = f.m.cfg.NodeID, f.m.brokerEpoch()
	}
	req.MinBytes, req.MaxBytes = int32(c.MinBytes), int32(c.MaxBytes)
	req.SessionId, req.SessionEpoch = f.session, f.sessionEpoch
	for _, state := range f.pending {
		if state.inSession && (state.backoffUntil > 0 || state.outOfRange) {
			f.toForget = append(f.toForget, state)
		}
	}
	for _, state := range ready {
		state.backoffUntil = 0
		current := sessionEntry{state.epoch, state.position, state.p.KnownHighWatermark(f.m.env.Monotonic())}
		if state.inSession && state.sent == current {
			continue
		}
		state.inSession, state.sent = true, current
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition, p.CurrentLeaderEpoch = state.p.Index, state.epoch
		p.FetchOffset, p.LastFetchedEpoch = state.position.Offset, state.position.Epoch
		p.LogStartOffset, p.PartitionMaxBytes = state.position.LogStart, int32(c.PartitionBytes)
		p.HighWatermark = current.highWatermark
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicId != state.p.ID {
			req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: state.p.Topic, TopicId: state.p.ID})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	if f.sessionEpoch != replica.InitialSessionEpoch {
		req.ForgottenTopicsData = f.forgottenTopics()
	}
	f.toForget = nil
	f.prune()
	return req
}

func (f *fetcher) forgottenTopics() (list []protocol.FetchRequestForgottenTopic) {
	for _, state := range f.toForget {
		if !state.removed && state.backoffUntil == 0 && !state.outOfRange {
			continue // the request lists it again
		}
		successor := f.byID[partitionID{state.p.ID, state.p.Index}]
		if state.removed && successor != nil && successor.inSession {
			continue // it was added again, and the leader applies removals after additions
		}
		state.inSession = false
		if n := len(list); n == 0 || list[n-1].TopicId != state.p.ID {
			list = append(list, protocol.FetchRequestForgottenTopic{Topic: state.p.Topic, TopicId: state.p.ID})
		}
		t := &list[len(list)-1]
		t.Partitions = append(t.Partitions, state.p.Index)
	}
	return list
}
