package fetcher

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// handleResponse processes a Fetch response.
func (f *fetcher) handleResponse(resp *protocol.FetchResponse, err error) {
	if err == nil {
		err = kerr.FromCode(resp.ErrorCode)
	}
	if err != nil {
		f.onRequestError(err)
		return
	}
	f.logRecovery()
	f.session, f.sessionEpoch = resp.SessionId, replica.NextSessionEpoch(f.sessionEpoch)
	if f.session == 0 {
		f.endSession()
	}
	for i := range resp.Responses {
		t := &resp.Responses[i]
		for j := range t.Partitions {
			d := &t.Partitions[j]
			// Skip a partition that was removed, or changed its leader epoch, since the request was
			// sent.
			if state := f.byID[partitionID{t.TopicId, d.PartitionIndex}]; state != nil && state.epoch == state.sent.epoch {
				f.markPending(state)
				f.handlePartition(state, d)
			}
		}
	}
}

// onRequestError ends the session and makes its partitions back off. After a session error, the
// next full request follows at once.
func (f *fetcher) onRequestError(err error) {
	session := f.session
	requested := slices.DeleteFunc(slices.Clone(f.partitions), func(state *partitionState) bool {
		return !state.inSession || state.epoch != state.sent.epoch
	})
	f.endSession()
	if errors.Is(err, rpc.ErrClosed) {
		f.session = session // interrupted: a full fetch that names the old session frees it on the leader
		return
	}
	for _, target := range []error{kerr.FetchSessionIdNotFound, kerr.InvalidFetchSessionEpoch, kerr.FetchSessionTopicIdError} {
		if errors.Is(err, target) {
			return
		}
	}
	f.logRequestFailure(err)
	for _, state := range requested {
		state.backoffUntil = f.m.env.Monotonic() + f.m.cfg.Backoff
	}
}

// handlePartition processes the response for one partition.
func (f *fetcher) handlePartition(state *partitionState, d *protocol.FetchResponsePartitionData) {
	err := kerr.FromCode(d.ErrorCode)
	switch {
	case f.needsRebuild(state, err):
		f.rebuild(state)
		return
	case errors.Is(err, kerr.OffsetOutOfRange):
		state.outOfRange = true
		return
	case isMetadataLag(err):
		f.m.env.Logger().Debug("Waiting for metadata before fetching again",
			"topic", state.p.Topic, "partition", state.p.Index, "leader", f.id.leader, "error", err)
		state.backoffUntil = f.m.env.Monotonic() + f.metadataBackoff(state, err)
		return
	case err == nil && d.DivergingEpoch.EndOffset >= 0:
		err = state.p.TruncateDiverged(state.epoch, d.DivergingEpoch.Epoch, d.DivergingEpoch.EndOffset)
	case err == nil:
		err = state.p.AppendAsFollower(state.epoch, state.sent.position.Offset, d)
		if state.p.FollowerThrottled() {
			f.m.replicas.FollowerThrottle().Record(len(d.Records))
		}
	}
	if err == nil {
		err = f.checkProgress(state, len(d.Records) > 0 || d.DivergingEpoch.EndOffset >= 0)
	}
	if err != nil {
		f.onPartitionError(state, err)
		return
	}
	state.caughtUp, state.staleLeaderRetries = state.position.Offset >= d.HighWatermark, 0
	state.lastError = ""
}

// checkProgress updates the position. If the response had data and the position is unchanged, the
// next response would be the same, so the partition must back off. This happens with a partial
// batch, or with records of an epoch that the local metadata has not reached.
func (f *fetcher) checkProgress(state *partitionState, hadData bool) error {
	before := state.position
	f.updatePosition(state)
	if hadData && state.position == before && state.backoffUntil == 0 {
		return errNoProgress
	}
	return nil
}

var errNoProgress = errors.New("the leader's response had no records that could be appended")

// metadataBackoff returns the pause after an isMetadataLag error. A leader that is behind catches
// up within moments, and producers are waiting, so the first retries come quickly.
func (f *fetcher) metadataBackoff(state *partitionState, err error) time.Duration {
	if errors.Is(err, kerr.FencedLeaderEpoch) {
		return f.m.cfg.Backoff // this broker's own metadata is behind
	}
	state.staleLeaderRetries++
	return min(f.m.cfg.Backoff, 5*time.Millisecond<<min(state.staleLeaderRetries, 10))
}

// isMetadataLag reports whether an error means that this broker or the leader has outdated
// metadata.
func isMetadataLag(err error) bool {
	for _, target := range []error{
		kerr.NotLeaderOrFollower, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
		kerr.UnknownTopicId, kerr.UnknownTopicOrPartition, kerr.InconsistentTopicId,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}
