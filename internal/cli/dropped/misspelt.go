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

func (r *run) explainAbsence(ctx context.Context) (err error) {
	silent := slices.DeleteFunc(slices.Clone(r.Selection.Topics), func(topic string) bool { return r.topicsWithLetters[topic] })
	if r.hidden > 0 && (len(r.Selection.Topics) == 0 || len(silent) > 0) {
		r.Tell("Warning: left out %s about topics that this user may not read.", plural.Count(int(r.hidden), "letter"))
	}
	if len(r.topicsWithLetters) == 0 && r.hidden == 0 && r.isGroupAbsent(ctx) {
		return fmt.Errorf("found no letters, and no share group %q; ottla share-groups --list prints the groups", r.Group)
	}
	topics := r.DescribeTopics(ctx, silent)
	for _, name := range silent {
		switch _, failure := topics.Get(name); {
		case errors.Is(failure, kerr.UnknownTopicOrPartition), errors.Is(failure, kerr.InvalidTopicException):
			err = errors.Join(err, fmt.Errorf("found no letters about topic %q, and it does not exist; check --topic", name))
		case errors.Is(failure, kerr.TopicAuthorizationFailed):
			err = errors.Join(err, fmt.Errorf("cannot read the jobs of topic %q: TOPIC_AUTHORIZATION_FAILED; this user needs Read on it", name))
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
