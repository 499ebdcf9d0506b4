package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// silentAfter is how long after its last fetch a voter counts as down. It is the default of
// controller.quorum.fetch.timeout.ms, and a healthy voter fetches several times in that period.
const silentAfter = 2 * time.Second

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
func (s *Survey) describeQuorum(ctx context.Context, v *visit) map[int32]string {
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
		v.quorum = resp
	}
	v.quorumErr = err
	v.QuorumError = ""
	if v.lacksController() {
		v.QuorumError = failureOf(err).Detail
	}
	return addressesOf(resp)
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

// controllersToAsk returns the addresses of the controllers that the survey visits: all if the quorum looks wrong, and
// otherwise only the active one. Their listener may need another login than the brokers', and would log each failed attempt.
func (v *visit) controllersToAsk() []string {
	self := v.Self()
	if self != nil && (v.lacksController() || v.seesSilentVoter() || len(self.Voters) < len(self.Controllers)) {
		return slices.AppendSeq(slices.Clone(self.Controllers), maps.Values(self.Voters))
	}
	if v.quorum == nil || v.Report == nil {
		return nil
	}
	leader := v.quorum.Topics[0].Partitions[0].LeaderID
	address := addressesOf(v.quorum)[leader]
	if address == "" || slices.ContainsFunc(v.brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == leader }) {
		return nil
	}
	return []string{address} // for its conditions
}

func (v *visit) seesSilentVoter() bool {
	if v.quorum == nil {
		return false
	}
	q := ledQuorum(v.quorum.Topics[0].Partitions[0])
	return q.Responding() < len(q.Voters)
}

// askController learns a controller's view of the quorum. If the user has named that controller, the survey also visits
// the other controllers that it knows.
func (s *Survey) askController(ctx context.Context, v *visit) {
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
func (s *Survey) askEpoch(ctx context.Context, v *visit, voters map[int32]string) (*condition.Identity, error) {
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

// voterAddresses returns the first voter set that a node has reported.
func (s *Survey) voterAddresses() map[int32]string {
	for _, v := range s.sortedVisits() {
		if view := cmp.Or(v.view, v.Self()); view != nil && len(view.Voters) > 0 {
			return view.Voters
		}
		if v.quorum != nil {
			return addressesOf(v.quorum)
		}
	}
	return nil
}

// judgeQuorum sets Quorum from the visits. It reports a quorum without a leader only if controllers have said so
// themselves, since a broker may merely be cut off from them.
func (s *Survey) judgeQuorum() {
	var withView []*visit
	var err error
	for _, v := range s.sortedVisits() {
		if v.quorum != nil {
			s.Quorum = ledQuorum(v.quorum.Topics[0].Partitions[0])
			return
		}
		if v.view != nil {
			withView = append(withView, v)
		}
		err = cmp.Or(err, v.quorumErr)
	}
	switch {
	case len(withView) > 0 && s.Broker == "" && !slices.ContainsFunc(withView, (*visit).lacksLeader):
		s.IsIncomplete = true
		s.skip("the quorum: %s takes controller %d for the leader, from which this tool got no description", withView[0].Address, withView[0].view.Leader)
	case len(withView) > 0:
		s.Quorum = s.leaderlessQuorum()
	case err != nil:
		s.IsIncomplete = s.IsIncomplete || s.Broker == ""
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			s.skip("the quorum, which needs Describe on the cluster, and the topics that this user may not describe")
		} else {
			s.skip("the quorum: %v", err)
		}
	}
}

// lacksLeader reports whether a controller follows no working leader: it knows none, it has resigned, or it cannot
// connect to the one that it remembers.
func (v *visit) lacksLeader() bool {
	isLeaders := func(s condition.Setback) bool { return s.Subject == v.view.Voters[v.view.Leader] }
	return v.view.Leader == diagnosis.NoNode || v.view.Leader == v.view.NodeID || (v.Report != nil && slices.ContainsFunc(v.Report.Setbacks, isLeaders))
}

func ledQuorum(p kmsg.DescribeQuorumResponseTopicPartition) *diagnosis.Quorum {
	q := &diagnosis.Quorum{Leader: p.LeaderID, Epoch: p.LeaderEpoch}
	var nowMs, end int64 // by the leader's clock
	for _, v := range slices.Concat(p.CurrentVoters, p.Observers) {
		nowMs = max(nowMs, v.LastFetchTimestamp)
		end = max(end, v.LogEndOffset)
	}
	for _, v := range p.CurrentVoters {
		voter := diagnosis.Voter{ID: v.ReplicaID}
		silence := duration.Millis(nowMs - v.LastFetchTimestamp)
		switch {
		case v.ReplicaID == q.Leader:
		case v.LastFetchTimestamp < 0:
			voter.IsSilent = true
			voter.State = fmt.Sprintf("controller %d has not fetched in this epoch: %s", v.ReplicaID, whySilent(p, v.ReplicaID, nowMs))
		case silence > silentAfter:
			voter.IsSilent = true
			voter.State = fmt.Sprintf("controller %d has not fetched for %v: %s", v.ReplicaID, silence.Round(time.Second), whySilent(p, v.ReplicaID, nowMs))
		case nowMs-v.LastCaughtUpTimestamp > silentAfter.Milliseconds():
			voter.State = fmt.Sprintf("controller %d lags by %s", v.ReplicaID, plural.Count(end-v.LogEndOffset, "record"))
		}
		q.Voters = append(q.Voters, voter)
	}
	return q
}

func whySilent(p kmsg.DescribeQuorumResponseTopicPartition, voter int32, nowMs int64) string {
	for _, o := range p.Observers {
		if o.ReplicaID == voter && nowMs-o.LastFetchTimestamp <= silentAfter.Milliseconds() {
			return "an observer with its node id and another directory id does, as after a new disk. " +
				"Replace the voter with ottla metadata-quorum remove-controller and add-controller"
		}
	}
	return fmt.Sprintf("it may be down, frozen, unable to write, or cut off from controller %d", p.LeaderID)
}

func (s *Survey) leaderlessQuorum() *diagnosis.Quorum {
	voters := s.voterAddresses()
	q := &diagnosis.Quorum{Leader: diagnosis.NoNode, IsGuessed: len(voters) == 0}
	for _, v := range s.sortedVisits() {
		if !v.IsController {
			continue
		}
		if q.IsGuessed || v.ID != diagnosis.NoNode {
			q.Voters = append(q.Voters, v.asVoter())
		} else if v.view != nil && s.isSilent(voters[v.view.NodeID]) {
			q.Elsewhere = append(q.Elsewhere, v.Address)
		}
	}
	return q
}

func (s *Survey) isSilent(address string) bool {
	return s.visits[address] != nil && s.visits[address].asVoter().IsSilent
}

// asVoter describes a visited controller as a voter. One that rejects this tool's TLS or login counts as running.
func (v *visit) asVoter() diagnosis.Voter {
	voter := diagnosis.Voter{ID: v.ID}
	switch {
	case v.Failure != nil:
		voter.IsSilent = slices.Contains([]diagnosis.Step{diagnosis.Name, diagnosis.Connection, diagnosis.Response}, v.Failure.Step)
		voter.State = fmt.Sprint(v.Address, " ", v.Failure)
	case v.view == nil:
		voter.State = fmt.Sprintf("%s runs, but does not show its state: %v", v.Address, v.quorumErr)
	case v.lacksLeader():
		voter.State = fmt.Sprintf("%s runs, in epoch %d, and knows no leader", v.Address, v.view.Epoch)
	default:
		voter.State = fmt.Sprintf("%s runs, and takes controller %d for the leader, in epoch %d", v.Address, v.view.Leader, v.view.Epoch)
	}
	return voter
}
