package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// This file is --force. A coordinator takes offsets from a tool only while the group is empty. So the tool removes all
// members, and commits before the first of them has noticed that and rejoined. A member that rejoins forgets its
// positions, and reads the committed offsets. The accepted commit proves that the tool has won that race. But some
// clients of the classic protocol commit their old positions once more before they rejoin; reset_overwritten.go detects that.

const (
	// maxRaces bounds the times that a group's members are removed.
	maxRaces = 5
	// settleTime is how long a group of the consumer or the streams protocol must have been stable. Java's client
	// fails in poll if it is removed between getting its partitions and fetching their offsets.
	settleTime = 10 * time.Second
	// maxSettleWait ends the wait for a group that never settles, as in a crash loop.
	maxSettleWait = time.Minute
	settlePoll    = 200 * time.Millisecond
	// headStart is how long the removal may take before the commit follows it on the same connection.
	// Over a slow network, the members would otherwise have a round trip's time to rejoin.
	headStart = 2 * time.Millisecond
)

func (v groupView) isRunning() bool { return v.err == nil && v.state != "Empty" && v.state != "Dead" }

// needsToSettle is false for a classic group, which gets its first try at once. Its rebalance may be waiting for dead
// members, and that try removes them.
func (v groupView) needsToSettle() bool { return v.isRunning() && v.epoch >= 0 }

// settleAll waits for the groups that need it, before their offsets are planned.
func (t *groupTool) settleAll(ctx context.Context, views []groupView) {
	ids := healthyIDs(slices.DeleteFunc(slices.Clone(views), func(v groupView) bool { return !v.needsToSettle() }))
	results := admin.Singly(ctx, t.Coordinators(admin.Groups), ids, func(n admin.Node, id string) (admin.Done, error) {
		return admin.Done{}, t.settle(ctx, n, id)
	})
	for i, v := range views {
		views[i].err = cmp.Or(v.err, results[v.id].Err)
	}
}

// settle waits until a group is empty or stable.
func (t *groupTool) settle(ctx context.Context, n admin.Node, id string) error {
	defer t.WaitFor(fmt.Sprintf("group %q to be stable, for at most %v", id, maxSettleWait))()
	began := time.Now()
	stableSince, epoch := began, int32(-1)
	for {
		v, err := t.describeAt(ctx, n, id)
		if err != nil || !v.isRunning() {
			return err
		}
		if v.state != "Stable" || v.epoch != epoch {
			stableSince, epoch = time.Now(), v.epoch
		}
		if v.state == "Stable" && (!v.needsToSettle() || time.Since(stableSince) >= settleTime) {
			return nil
		}
		if time.Since(began) >= maxSettleWait {
			t.Warn(fmt.Sprintf("group %q is reset without having settled", id),
				errors.New("a Java member that has just got its partitions can fail, and then needs a restart"))
			return nil
		}
		if err := admin.Sleep(ctx, settlePoll); err != nil {
			return err
		}
	}
}

func (t *groupTool) describeAt(ctx context.Context, n admin.Node, id string) (groupView, error) {
	out := groupViews{}
	if err := t.describeBatch(ctx, n, []string{id}, out); err != nil {
		return groupView{}, err
	}
	return out.Get(id)
}

// forcedReset is the reset of one group. Its commit sends the offsets that stored does not have as confirmed.
type forcedReset struct {
	id     string
	to     targets
	stored partitionResults
	commit func() error
}

// commitByForce repeats a commit that a group's members stand in the way of. It removes nobody while the commit also
// fails for another reason, such as a missing right.
func (t *groupTool) commitByForce(ctx context.Context, n admin.Node, r forcedReset) error {
	isResumed := len(r.stored) > 0 // at a new coordinator, so the check of the offsets may be missing
	err := r.commit()
	if err == nil && isResumed {
		err = t.checkOffsetsLast(ctx, n, r)
	}
	for race := 0; hasMembers(err); race++ {
		if race == maxRaces {
			return fmt.Errorf("its members have rejoined %d times before the new offsets were stored; stop them, and reset the group then", maxRaces)
		}
		if race > 0 {
			t.Warn(fmt.Sprintf("trying group %q again", r.id), errors.New("a member has rejoined before the new offsets were stored"))
			if err := t.settle(ctx, n, r.id); err != nil {
				return err
			}
		}
		err = t.race(ctx, n, r)
	}
	return err
}

// hasMembers reports whether a commit has failed only because the group is not empty.
func hasMembers(err error) bool {
	return err != nil && isEachCause(err, func(cause error) bool {
		return errors.Is(cause, kerr.UnknownMemberID) || errors.Is(cause, kerr.RebalanceInProgress) || errors.Is(cause, kerr.IllegalGeneration)
	})
}

// race removes a group's members, and commits.
func (t *groupTool) race(ctx context.Context, n admin.Node, r forcedReset) error {
	v, err := t.describeAt(ctx, n, r.id)
	if err != nil {
		return err
	}
	var removalErr error
	removed := make(chan struct{})
	go func() {
		defer close(removed)
		removalErr = t.removeMembers(ctx, n, r.id, v.members)
	}()
	select {
	case <-removed:
	case <-time.After(headStart):
	}
	err = r.commit()
	<-removed
	if hasMembers(err) && removalErr != nil {
		return fmt.Errorf("cannot remove its members: %w", removalErr)
	}
	if hasMembers(err) { // the commit may have overtaken the removal
		err = r.commit()
	}
	if err == nil && !v.needsToSettle() {
		err = t.checkOffsetsLast(ctx, n, r)
	}
	if err == nil && len(v.members) > 0 {
		t.Tell("Removed %s from group %q. Each rejoins at its next heartbeat, and goes on from the new offsets.", plural.Count(len(v.members), "member"), r.id)
	}
	return err
}

func (t *groupTool) removeMembers(ctx context.Context, n admin.Node, id string, members []memberView) error {
	if t.kind == streamsKind {
		return removeStreamsMembers(ctx, n, id, members)
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = id
	for _, m := range members {
		req.Members = append(req.Members, kmsg.LeaveGroupRequestMember{
			MemberID: m.id, InstanceID: command.NonEmpty(m.instance), Reason: new("an administrator resets the group's offsets"),
		})
	}
	resp, err := req.RequestWith(ctx, n)
	if err != nil {
		return err
	}
	return removalError(resp.ErrorCode, nil) // a member's own error means that it has gone
}

// removeStreamsMembers sends the last heartbeat of each member, since LeaveGroup does not apply to streams groups.
func removeStreamsMembers(ctx context.Context, n admin.Node, id string, members []memberView) error {
	const leaveEpoch = -1
	errs := make([]error, len(members))
	var leaving sync.WaitGroup
	for i, m := range members {
		leaving.Go(func() {
			req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			req.Group, req.MemberID = id, m.id
			req.MemberEpoch, req.InstanceID = leaveEpoch, command.NonEmpty(m.instance)
			resp, err := req.RequestWith(ctx, n)
			if err == nil {
				err = removalError(resp.ErrorCode, resp.ErrorMessage)
			}
			errs[i] = err
		})
	}
	leaving.Wait()
	return cmp.Or(errs...)
}

func removalError(code int16, message *string) error {
	if code == kerr.UnknownMemberID.Code {
		return nil
	}
	return admin.AnswerError(code, message)
}
