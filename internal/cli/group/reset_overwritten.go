package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// A removed member of a classic group may commit its old position before it rejoins, as aiokafka does. It has no member
// id then, so an empty group takes that commit just as it took the tool's. Once the group has a member, it refuses them.
// Another try does not help: such a client does that after each removal, and rejoins at once if it is removed while it joins.

const (
	// maxRejoinWait is more than three of the usual heartbeat intervals. It ends the wait for members that are dead.
	maxRejoinWait = 10 * time.Second
	rejoinPoll    = 50 * time.Millisecond
)

var errOverwritten = errors.New("a removed member has committed its old position over the new offset, as aiokafka does; " +
	"stop the members, and reset the group then")

// checkOffsetsLast waits for the first member to rejoin. It fails each partition whose new offset has not lasted until then.
func (t *groupTool) checkOffsetsLast(ctx context.Context, n admin.Node, r forcedReset) error {
	if err := t.awaitRejoin(ctx, n, r.id); err != nil {
		return err
	}
	fetched := admin.Results[string, admin.Commits]{}
	if err := admin.FetchCommits(ctx, n, []string{r.id}, fetched); err != nil {
		return err
	}
	commits, err := fetched.Get(r.id)
	if err != nil {
		return err
	}
	v, err := t.describeAt(ctx, n, r.id)
	if err != nil {
		return err
	}
	mayHaveAdvanced := v.isRunning() && v.state != "PreparingRebalance"
	for tp, offset := range r.to {
		found, exists := commits[tp]
		if !exists || found.ErrorCode != 0 {
			continue
		}
		if found.Offset < offset || (found.Offset > offset && !mayHaveAdvanced) {
			r.stored.Set(tp, admin.Done{}, errOverwritten)
		}
	}
	return r.stored.Failures("partition")
}

func (t *groupTool) awaitRejoin(ctx context.Context, n admin.Node, id string) error {
	defer t.WaitFor(fmt.Sprintf("a member to rejoin group %q, for at most %v", id, maxRejoinWait))()
	for deadline := time.Now().Add(maxRejoinWait); time.Now().Before(deadline); {
		if v, err := t.describeAt(ctx, n, id); err != nil || v.isRunning() {
			return err
		}
		if err := admin.Sleep(ctx, rejoinPoll); err != nil {
			return err
		}
	}
	return nil
}
