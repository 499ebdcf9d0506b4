package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file finds out what a command may ask on its own account. A request that names a forbidden topic or group would
// be a denial in the audit log, and health would report it.

// allRights are the operations on a cluster. A super user has them all, as everybody has without an authorizer.
const allRights = 1<<kmsg.ACLOperationCreate | 1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationDescribe | 1<<kmsg.ACLOperationClusterAction |
	1<<kmsg.ACLOperationDescribeConfigs | 1<<kmsg.ACLOperationAlterConfigs | 1<<kmsg.ACLOperationIdempotentWrite

// isAdmin reports whether the user has allRights, and so is very likely allowed to describe anything. If the client has
// no home yet, that costs no further request.
func (a *Client) isAdmin(ctx context.Context) (bool, error) {
	a.mu.Lock()
	isLate := a.home != "" && !a.asksRights
	a.mu.Unlock()
	a.AskForRights()
	home, err := a.Connect(ctx)
	if err != nil {
		return false, err
	}
	if isLate {
		cluster, err := a.DescribeCluster(ctx, WithoutFenced)
		if err != nil {
			return false, err
		}
		a.noteCluster(home, cluster)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.rights&allRights == allRights, nil
}

// isPlainAdmin connects, and calls isAdmin if the client has neither TLS nor SASL, because such a cluster rarely has an
// authorizer. For a secured cluster it reports false without asking, because Kafka may log the question as a denial.
func (a *Client) isPlainAdmin(ctx context.Context) (bool, error) {
	if a.settings.Is("security.protocol", "PLAINTEXT") {
		return a.isAdmin(ctx)
	}
	_, err := a.Connect(ctx)
	return false, err
}

func (a *Client) hasReachedOttla() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.isOttla
}

// mayInventIDs reports whether the user may describe ids that do not exist. An ACL can grant allRights without that, and
// no response tells such a user from a super user. So one id is tried, which costs that user one denial.
func (a *Client) mayInventIDs(ctx context.Context, kind CoordinatorType) bool {
	if isAdmin, _ := a.isAdmin(ctx); !isAdmin { // the listing reports a cluster that fails
		return false
	}
	id := probeIDs(1)[0]
	codes, err := describeIDs(ctx, a, kind, []string{id})
	return err == nil && codes[id] != kerr.GroupAuthorizationFailed.Code && codes[id] != kerr.TransactionalIDAuthorizationFailed.Code
}

// DescribeIfVisible describes a topic without causing a denial: a listing of all topics just omits the forbidden ones.
// A topic that is missing from that listing may exist, so its error is TOPIC_AUTHORIZATION_FAILED.
func (a *Client) DescribeIfVisible(ctx context.Context, name string) (none kmsg.MetadataResponseTopic, _ error) {
	isVisible, err := a.isPlainAdmin(ctx)
	if err == nil && !isVisible && a.hasReachedOttla() {
		isVisible, err = a.isListed(ctx, name)
		if err == nil && !isVisible {
			err = AnswerError(kerr.TopicAuthorizationFailed.Code, nil)
		}
	}
	if err != nil {
		return none, err
	}
	if isVisible {
		return a.DescribeTopics(ctx, []string{name}).Get(name)
	}
	topics, err := a.Topics(ctx)
	if i := slices.IndexFunc(topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == name }); i >= 0 {
		return topics[i], AnswerError(topics[i].ErrorCode, nil)
	}
	return none, cmp.Or(err, AnswerError(kerr.TopicAuthorizationFailed.Code, nil))
}

// isListed asks a broker of Ottla for one partition of the listing of all topics, starting at a name.
func (a *Client) isListed(ctx context.Context, name string) (bool, error) {
	req := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1, Cursor: &kmsg.DescribeTopicPartitionsRequestCursor{Topic: name}}
	resp, err := req.RequestWith(ctx, a)
	return err == nil && len(resp.Topics) > 0 && *cmp.Or(resp.Topics[0].Topic, new("")) == name, err
}
