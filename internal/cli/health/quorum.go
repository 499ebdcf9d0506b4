package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/survey"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// WithExplainClientID returns the properties with the client id for which a standby controller also lists its voters,
// and whose failures no node counts.
func WithExplainClientID(props map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, props)
	all["client.id"] = raft.ExplainClientID
	return all
}

// describeQuorum sends DescribeQuorum, and stores the result in the visit. It returns the voters' addresses, which a
// standby controller sends along with its refusal.
func (s *way) describeQuorum(ctx context.Context, v *visit) map[int32]string {
	resp, err := admin.NewQuorumRequest().RequestWith(ctx, s.at(v))
	switch {
	case err != nil:
	case resp.ErrorCode != 0:
		err = admin.AnswerError(resp.ErrorCode, resp.ErrorMessage)
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		err = errors.New("the response does not have exactly one partition")
	default:
		err = admin.AnswerError(resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].ErrorMessage)
	}
	if err == nil {
		v.quorum = quorumOf(resp)
	}
	v.quorumErr = err
	v.QuorumError = ""
	if v.lacksController() {
		v.QuorumError = failureOf(err).Detail
	}
	return addressesOf(resp)
}

func quorumOf(resp *kmsg.DescribeQuorumResponse) *condition.Quorum {
	replicas := func(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) (all []condition.QuorumReplica) {
		for _, r := range states {
			all = append(all, condition.QuorumReplica{ID: r.ReplicaID, LogEnd: r.LogEndOffset, FetchedMs: r.LastFetchTimestamp, CaughtUpMs: r.LastCaughtUpTimestamp})
		}
		return all
	}
	p := resp.Topics[0].Partitions[0]
	return &condition.Quorum{Leader: p.LeaderID, Epoch: p.LeaderEpoch, Voters: replicas(p.CurrentVoters), Observers: replicas(p.Observers), Addresses: addressesOf(resp)}
}

func addressesOf(resp *kmsg.DescribeQuorumResponse) map[int32]string {
	addresses := map[int32]string{}
	if resp == nil {
		return addresses
	}
	for _, n := range resp.Nodes {
		if len(n.Listeners) > 0 {
			addresses[n.NodeID] = net.JoinHostPort(n.Listeners[0].Host, fmt.Sprint(n.Listeners[0].Port))
		}
	}
	return addresses
}

// lacksController reports whether a broker has failed to get a request through to the active controller.
func (v *visit) lacksController() bool {
	return !v.IsController && v.quorumErr != nil && !isWithheld(v.quorumErr) && admin.CauseOf(v.quorumErr) != admin.Closed
}

// isWithheld reports whether an error says something about the user's rights or the node's release, and nothing about health.
func isWithheld(err error) bool {
	return errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.UnsupportedVersion)
}

func (v *visit) seesSilentVoter() bool { return v.quorum != nil && survey.HasSilentVoter(v.quorum) }

// askController learns a controller's view of the quorum. If the user has named that controller, the survey also visits
// the other controllers that it knows.
func (s *way) askController(ctx context.Context, v *visit) {
	voters := s.describeQuorum(ctx, v)
	v.view = v.Self()
	if v.view == nil && v.quorum == nil {
		v.view, v.quorumErr = s.askEpoch(ctx, v, voters)
	}
	if !slices.Contains(s.client.Seeds, v.Address) {
		return
	}
	others := slices.Collect(maps.Values(voters))
	if v.view != nil {
		others = append(others, v.view.Controllers...)
	}
	for _, address := range others {
		s.start(ctx, address, true)
	}
}

// askEpoch learns the leader and the epoch from a controller that does not report them itself, such as Kafka's. It sends
// a Fetch for epoch 0. The controller refuses that, and names the current leader in its response.
func (s *way) askEpoch(ctx context.Context, v *visit, voters map[int32]string) (*condition.Identity, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = 0, 0
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: raftlog.Topic, TopicID: uuid.Metadata, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, s.at(v))
	if err != nil {
		return nil, err
	}
	if resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(admin.AnswerError(resp.ErrorCode, nil), errors.New("the response does not have exactly one partition"))
	}
	leader := resp.Topics[0].Partitions[0].CurrentLeader
	return &condition.Identity{NodeID: diagnosis.NoNode, Leader: leader.LeaderID, Epoch: leader.LeaderEpoch, Voters: voters}, nil
}
