package dropped

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// This file keeps an empty result from passing for "nothing was dropped" when it has another cause. Letters outlive
// their group and their topic, so only a name without letters must exist.

func (r *run) explainAbsence(ctx context.Context) error {
	if len(r.topicsWithLetters) == 0 && r.hidden == 0 && r.isGroupAbsent(ctx) {
		return fmt.Errorf("found no letters, and no share group %q; ottla share-groups --list prints the groups", r.Group)
	}
	if len(r.Selection.Topics) > 0 || r.hidden == 0 {
		return r.checkTopics(ctx, slices.DeleteFunc(slices.Clone(r.Selection.Topics), func(topic string) bool { return r.topicsWithLetters[topic] }))
	}
	leftOut := "left out " + plural.Count(int(r.hidden), "letter") + " about topics that this user may not read"
	if r.PositionFile != "" { // it would pass them for good
		return errors.New(leftOut + "; get Read on those topics, or name the others with --topic")
	}
	r.Tell("Warning: %s.", leftOut)
	return nil
}

// checkTopics fails unless the topics exist, and the user may read them.
func (r *run) checkTopics(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	req := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
	for i := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &names[i]})
	}
	resp, err := r.Ask(ctx, "describeTopics", req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		switch {
		case t.ErrorCode == kerr.UnknownTopicOrPartition.Code, t.ErrorCode == kerr.InvalidTopicException.Code:
			err = errors.Join(err, fmt.Errorf("found no letters about topic %q, and it does not exist; check --topic", *t.Topic))
		case t.ErrorCode == kerr.TopicAuthorizationFailed.Code, t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0:
			err = errors.Join(err, fmt.Errorf("cannot read the jobs of topic %q: TOPIC_AUTHORIZATION_FAILED; this user needs Read on it", *t.Topic))
		}
	}
	return err
}

// isGroupAbsent is false if the coordinator does not tell soon.
func (r *run) isGroupAbsent(ctx context.Context) bool {
	ctx, cancel := r.Within(ctx, r.ShortWait())
	defer cancel()
	_, err := admin.One(ctx, r.Coordinators(admin.Groups), r.Group, func(n admin.Node) (none admin.Done, _ error) {
		resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{r.Group}}).RequestWith(ctx, n)
		if err != nil || len(resp.Groups) == 0 {
			return none, err
		}
		return none, admin.AnswerError(resp.Groups[0].ErrorCode, resp.Groups[0].ErrorMessage)
	})
	return errors.Is(err, kerr.GroupIDNotFound)
}
