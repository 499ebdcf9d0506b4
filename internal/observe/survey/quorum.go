package survey

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// silentAfter is how long after its last fetch a voter counts as down. It is the default of
// controller.quorum.fetch.timeout.ms, and a healthy voter fetches several times in that period.
const silentAfter = 2 * time.Second

// voterAddresses returns the first voter set that a node has reported.
func (s *Survey) voterAddresses() map[int32]string {
	for _, c := range s.contacts {
		if view := cmp.Or(c.View, c.Self()); view != nil && len(view.Voters) > 0 {
			return view.Voters
		}
		if c.Quorum != nil && len(c.Quorum.Addresses) > 0 {
			return c.Quorum.Addresses
		}
	}
	return nil
}

// judgeQuorum sets Quorum from the description of the latest leader. It reports a quorum without a leader only if
// controllers have responded, since a broker may merely be cut off from them.
func (s *Survey) judgeQuorum() {
	var led *condition.Quorum
	var withView []Contact
	var err error
	for _, c := range s.contacts {
		if c.Quorum != nil && (led == nil || c.Quorum.Epoch > led.Epoch) {
			led = c.Quorum
		}
		if c.View != nil {
			withView = append(withView, c)
		}
		err = cmp.Or(err, c.QuorumErr)
	}
	s.VoterAddresses = s.voterAddresses()
	if led != nil && len(led.Addresses) > 0 { // a node that is cut off may remember an older voter set
		s.VoterAddresses = led.Addresses
	}
	hasCutOffBroker := slices.ContainsFunc(s.contacts, func(c Contact) bool { return c.QuorumError != "" })
	switch {
	case led != nil:
		s.Quorum = ledQuorum(led)
	case len(withView) > 0 && (hasCutOffBroker || slices.ContainsFunc(withView, Contact.lacksLeader)):
		s.Quorum = s.leaderlessQuorum()
	case len(withView) > 0:
		s.IsIncomplete = true
		s.skip("the quorum: %s takes controller %d for the leader, which has not described it", withView[0].Address, withView[0].View.Leader)
	case errors.Is(err, ErrQuorumDenied):
		s.IsIncomplete = s.IsIncomplete || s.Image == nil
		s.skip("the quorum, which needs Describe on the cluster, and the topics that this user may not describe")
	case err != nil:
		s.IsIncomplete = s.IsIncomplete || s.Image == nil
		s.skip("the quorum: %v", err)
	}
}

// lacksLeader reports whether a controller follows no working leader: it knows none, it has resigned, or it cannot
// connect to the one that it remembers.
func (c Contact) lacksLeader() bool {
	isLeaders := func(s condition.Setback) bool { return s.Subject == c.View.Voters[c.View.Leader] }
	return c.View.Leader == diagnosis.NoNode || c.View.Leader == c.View.NodeID || (c.Report != nil && slices.ContainsFunc(c.Report.Setbacks, isLeaders))
}

// HasSilentVoter reports whether the leader has not heard from a voter lately.
func HasSilentVoter(described *condition.Quorum) bool {
	q := ledQuorum(described)
	return q.Responding() < len(q.Voters)
}

func ledQuorum(p *condition.Quorum) *diagnosis.Quorum {
	q := &diagnosis.Quorum{Leader: p.Leader, Epoch: p.Epoch}
	var nowMs, end int64 // by the leader's clock
	for _, v := range slices.Concat(p.Voters, p.Observers) {
		nowMs = max(nowMs, v.FetchedMs)
		end = max(end, v.LogEnd)
	}
	for _, v := range p.Voters {
		voter := diagnosis.Voter{ID: v.ID}
		silence := duration.Millis(nowMs - v.FetchedMs)
		switch {
		case v.ID == q.Leader:
		case v.FetchedMs < 0:
			voter.IsSilent = true
			voter.State = fmt.Sprintf("controller %d has not fetched in this epoch: %s", v.ID, whySilent(p, v.ID, nowMs))
		case silence > silentAfter:
			voter.IsSilent = true
			voter.State = fmt.Sprintf("controller %d has not fetched for %v: %s", v.ID, silence.Round(time.Second), whySilent(p, v.ID, nowMs))
		case nowMs-v.CaughtUpMs > silentAfter.Milliseconds():
			voter.State = fmt.Sprintf("controller %d lags by %s", v.ID, plural.Count(end-v.LogEnd, "record"))
		}
		q.Voters = append(q.Voters, voter)
	}
	return q
}

func whySilent(p *condition.Quorum, voter int32, nowMs int64) string {
	for _, o := range p.Observers {
		if o.ID == voter && nowMs-o.FetchedMs <= silentAfter.Milliseconds() {
			return "an observer with its node id and another directory id does, as after a new disk. " +
				"Replace the voter with ottla metadata-quorum remove-controller and add-controller"
		}
	}
	return fmt.Sprintf("it may be down, frozen, unable to write, or cut off from controller %d", p.Leader)
}

func (s *Survey) leaderlessQuorum() *diagnosis.Quorum {
	voters := s.voterAddresses()
	q := &diagnosis.Quorum{Leader: diagnosis.NoNode, IsGuessed: len(voters) == 0}
	for _, c := range s.contacts {
		if !c.IsController {
			continue
		}
		_, isVoter := voters[c.ID]
		if q.IsGuessed || isVoter {
			q.Voters = append(q.Voters, c.asVoter())
		} else if c.View != nil && s.isSilent(voters[c.View.NodeID]) {
			q.Elsewhere = append(q.Elsewhere, c.Address)
		}
	}
	return q
}

func (s *Survey) isSilent(address string) bool {
	return slices.ContainsFunc(s.contacts, func(c Contact) bool { return c.IsController && c.Address == address && c.asVoter().IsSilent })
}

// asVoter describes a controller as a voter. One that rejects the observer's TLS or login counts as running.
func (c Contact) asVoter() diagnosis.Voter {
	voter := diagnosis.Voter{ID: c.ID}
	switch {
	case c.Failure != nil:
		voter.IsSilent = slices.Contains([]diagnosis.Step{diagnosis.Name, diagnosis.Connection, diagnosis.Response}, c.Failure.Step)
		voter.State = fmt.Sprint(c.Address, " ", c.Failure)
	case c.View == nil && c.QuorumErr != nil:
		voter.State = fmt.Sprintf("%s runs, but does not show its state: %v", c.Address, c.QuorumErr)
	case c.View == nil:
		voter.State = c.Address + " runs, but does not show its state"
	case c.lacksLeader():
		voter.State = fmt.Sprintf("%s runs, in epoch %d, and knows no leader", c.Address, c.View.Epoch)
	default:
		voter.State = fmt.Sprintf("%s runs, and takes controller %d for the leader, in epoch %d", c.Address, c.View.Leader, c.View.Epoch)
	}
	return voter
}
