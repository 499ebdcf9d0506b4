package fetcher

import (
	"slices"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/replica/throttle"
)

// endSession forgets the fetch session, so that the next request is a full fetch that lists every
// partition and opens a new session.
func (f *fetcher) endSession() {
	f.sessionID, f.sessionEpoch, f.toForget = 0, replica.InitialSessionEpoch, nil
	for _, state := range f.partitions {
		state.inSession = false
		f.markDirty(state)
	}
}

func (f *fetcher) fetchVersion() int16 {
	return f.m.replicas.Image().Features.MetadataVersion().FetchVersion()
}

// buildRequest builds the next Fetch request or update. It lists those of the ready partitions that are new
// to the session or differ from what was last sent, and notes them as sent.
func (f *fetcher) buildRequest(ready []*partitionState, version int16) *protocol.FetchRequest {
	cfg := &f.m.cfg
	req := protocol.NewFetchRequest()
	if version < 15 {
		req.ReplicaId = f.m.cfg.NodeID
	} else {
		req.ReplicaState.ReplicaId, req.ReplicaState.ReplicaEpoch = f.m.cfg.NodeID, f.m.brokerEpoch()
	}
	req.MinBytes, req.MaxBytes = int32(cfg.MinBytes), int32(cfg.MaxBytes)
	req.SessionId, req.SessionEpoch = f.sessionID, f.sessionEpoch
	req.SetOutOfSpace(f.outOfSpace())
	for _, state := range f.dirty {
		if state.inSession && (state.backoffUntil > 0 || state.outOfRange) {
			f.toForget = append(f.toForget, state)
		}
	}
	for _, state := range ready {
		state.backoffUntil = 0
		current := sessionEntry{
			leaderEpoch: state.leaderEpoch, position: state.position,
			highWatermark: state.p.KnownHighWatermark(f.m.env.Monotonic()), wantsToStartOver: state.p.WantsToStartOver(),
		}
		current, seek := f.transport.entry(state, current)
		if state.inSession && state.sent == current && seek == 0 {
			continue
		}
		state.inSession, state.sent = true, current
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition, p.CurrentLeaderEpoch = state.p.Index, state.leaderEpoch
		p.FetchOffset, p.LastFetchedEpoch = current.position.Offset, current.position.Epoch
		p.LogStartOffset, p.PartitionMaxBytes = current.position.LogStart, int32(cfg.PartitionBytes)
		p.HighWatermark = current.highWatermark
		if current.wantsToStartOver {
			p.SetWantsToStartOver()
		}
		p.SetStreamFlags(seek | current.throttles)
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
	f.pruneDirty()
	return req
}

// throttle returns protocol.FollowerThrottle or protocol.BalancerThrottle.
func (f *fetcher) throttle(i int) *throttle.Throttle {
	if i == protocol.BalancerThrottle {
		return f.m.replicas.BalancerThrottle()
	}
	return f.m.replicas.FollowerThrottle()
}

// isThrottledBy reports whether a throttle applies to the partition now.
func (state *partitionState) isThrottledBy(i int) bool {
	if i == protocol.BalancerThrottle {
		return !state.caughtUp && state.p.BalancerThrottled()
	}
	return !state.caughtUp && state.p.FollowerThrottled()
}

func anyThrottledBy(partitions []*partitionState, i int) bool {
	return slices.ContainsFunc(partitions, func(state *partitionState) bool { return state.isThrottledBy(i) })
}

// forgottenTopics returns the partitions that the request removes from the session, and marks them
// as outside the session.
func (f *fetcher) forgottenTopics() (list []protocol.FetchRequestForgottenTopic) {
	for _, state := range f.toForget {
		if !state.removed && state.backoffUntil == 0 && !state.outOfRange {
			continue // its backoff has ended, so it stays in the session
		}
		successor := f.byID[partitionID{state.p.ID, state.p.Index}]
		if state.removed && successor != nil && successor.inSession {
			// The partition was removed and then followed again, and this request adds it. The
			// leader applies removals after additions, so a removal would cancel that addition.
			continue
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
