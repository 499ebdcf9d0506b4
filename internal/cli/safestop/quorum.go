package safestop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

const (
	// fetchDeadline is how long a voter may take to show a new fetch. An idle one fetches twice a second.
	fetchDeadline = 3 * time.Second
	pollInterval  = 50 * time.Millisecond
)

type (
	// quorumState is the leader's description of the quorum.
	quorumState struct {
		kmsg.DescribeQuorumResponseTopicPartition
		addresses map[int32]string // of the voters; empty before Kafka 3.9
	}
	replicaState = kmsg.DescribeQuorumResponseTopicPartitionReplicaState
)

func (c *checker) describeQuorum(ctx context.Context) (*quorumState, error) {
	answer, err := c.client.Ask(ctx, "describeMetadataQuorum", admin.NewQuorumRequest())
	if err != nil {
		return nil, fmt.Errorf("the state of the quorum is unknown: %w", err)
	}
	resp := answer.(*kmsg.DescribeQuorumResponse)
	if err := responseError("describe the quorum", resp.ErrorCode); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the DescribeQuorum response lacks the metadata partition")
	}
	q := &quorumState{resp.Topics[0].Partitions[0], map[int32]string{}}
	for _, n := range resp.Nodes {
		if len(n.Listeners) > 0 {
			q.addresses[n.NodeID] = net.JoinHostPort(n.Listeners[0].Host, fmt.Sprint(n.Listeners[0].Port))
		}
	}
	if err := responseError("describe the quorum", q.ErrorCode); err != nil {
		return nil, err
	}
	if q.HighWatermark < 0 {
		return nil, errors.New("the quorum's new leader has not committed a record yet")
	}
	return q, nil
}

// watchQuorum describes the quorum until enough voters have fetched again, or the deadline has
// passed. A single description shows a voter that has just died as caught up. It also returns a
// broker with current metadata: one that is cut off from the controller reports ISRs of the past.
func (c *checker) watchQuorum(ctx context.Context, first *quorumState, brokers []*broker) ([]*quorumState, *broker, error) {
	deadline := time.Now().Add(fetchDeadline)
	for samples := []*quorumState{first}; ; {
		voters, offsets := compareVoters(samples), metadataOffsets(samples[len(samples)-1])
		current := slices.IndexFunc(brokers, func(b *broker) bool { return offsets[b.id] >= first.HighWatermark })
		isDecided := quorumProblem(voters, c.node) == "" ||
			!slices.ContainsFunc(voters, func(v voter) bool { return v.id != c.node && v.problem != "" })
		switch isLate := time.Now().After(deadline); {
		case current >= 0 && (isDecided || isLate):
			return samples, brokers[current], nil
		case isLate:
			return nil, nil, errors.New("no broker that responds has current metadata")
		}
		if err := admin.Sleep(ctx, pollInterval); err != nil {
			return nil, nil, err
		}
		latest, err := c.describeQuorum(ctx)
		if err != nil {
			return nil, nil, err
		}
		if latest.LeaderEpoch != first.LeaderEpoch {
			return nil, nil, errors.New("the quorum elected a new leader during the check")
		}
		samples = append(samples, latest)
	}
}

// compareVoters judges each voter by successive descriptions from the same leader. One new fetch
// time proves nothing, because a leader also notes the time when it completes a waiting fetch.
func compareVoters(samples []*quorumState) (voters []voter) {
	first, latest := samples[0], samples[len(samples)-1]
	for _, now := range latest.CurrentVoters {
		fetchTimes, offsets := map[int64]bool{}, map[int64]bool{}
		for _, sample := range samples {
			for _, then := range sample.CurrentVoters {
				if then.ReplicaID == now.ReplicaID {
					fetchTimes[then.LastFetchTimestamp], offsets[then.LogEndOffset] = true, true
				}
			}
		}
		v := voter{id: now.ReplicaID}
		switch {
		case now.ReplicaID == latest.LeaderID:
		case len(offsets) < 2 && len(fetchTimes) < 3:
			v.problem = "does not fetch from the leader"
		case now.LogEndOffset < first.HighWatermark:
			v.problem = fmt.Sprintf("is %d records behind", latest.HighWatermark-max(now.LogEndOffset, 0))
		}
		voters = append(voters, v)
	}
	slices.SortFunc(voters, func(a, b voter) int { return int(a.id) - int(b.id) })
	return voters
}

// metadataOffsets returns the end of each node's copy of the metadata log. An id is listed twice
// for a while after its disk was replaced; the entry with the later fetch counts.
func metadataOffsets(q *quorumState) map[int32]int64 {
	offsets, fetchedAt := map[int32]int64{}, map[int32]int64{}
	for _, r := range slices.Concat(q.CurrentVoters, q.Observers) {
		if at, seen := fetchedAt[r.ReplicaID]; !seen || r.LastFetchTimestamp > at {
			offsets[r.ReplicaID], fetchedAt[r.ReplicaID] = r.LogEndOffset, r.LastFetchTimestamp
		}
	}
	return offsets
}
