package topics

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// failureLogInterval is the time between two lines about one error of one internal topic, or of
	// all other topics together. Clients repeat their requests many times a second.
	failureLogInterval = time.Minute
	// failureLifetime is how long a failure counts after the last client has asked for the topic. It is
	// shorter than the alert's delay, so that a single request raises no alert.
	failureLifetime = time.Minute
)

// creationFailures tells the operator why topics are not created on first use. Clients only see a
// retriable error, so they hang without a message of their own.
type creationFailures struct {
	env        env.Env
	conditions *condition.Set

	mu      sync.Mutex
	nextLog map[failureKind]time.Duration
	// lasting has the latest failure that the cluster's settings cause, by failureKind.setting.
	lasting map[string]failure
}

// failureKind has a bounded number of values, whatever names clients ask for.
type failureKind struct {
	setting string // the setting with the topic's replication factor
	code    int16
}

type failure struct {
	topic, detail string
	at            time.Duration
}

func newCreationFailures(e env.Env, conditions *condition.Set) *creationFailures {
	return &creationFailures{env: e, conditions: conditions, nextLog: map[failureKind]time.Duration{}, lasting: map[string]failure{}}
}

func replicationFactorSetting(topic string) string {
	switch topic {
	case group.OffsetsTopic:
		return "offsets.topic.replication.factor"
	case txn.StateTopic:
		return "transaction.state.log.replication.factor"
	case share.StateTopic, deadletter.Topic:
		return "share.coordinator.state.topic.replication.factor"
	}
	return "default.replication.factor"
}

// note records that the controller has refused to create a topic. reason is its message.
func (f *creationFailures) note(topic string, code int16, reason string) {
	kind, remedy := failureKind{replicationFactorSetting(topic), code}, "remove the cause, or create the topic with ottla topics"
	lasting, reason := IsInternal(topic), strings.TrimPrefix(reason, "topic "+topic+": ")
	switch code {
	case kerr.TopicAlreadyExists.Code, kerr.NotController.Code, kerr.RequestTimedOut.Code, kerr.ThrottlingQuotaExceeded.Code:
		f.env.Logger().Debug("Automatic topic creation failed", "topic", topic, "error", kerr.Name(code))
		return
	case kerr.PolicyViolation.Code:
		remedy = "correct the client's name for the topic, create the topic with ottla topics, or follow the reason"
	case kerr.InvalidReplicationFactor.Code:
		lasting, remedy = true, "start more brokers, or lower "+kind.setting+" on all brokers"
		if topic == deadletter.Topic {
			remedy = "start a broker, or uncordon a log directory"
		} else if !IsInternal(topic) {
			remedy += " and controllers"
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.env.Monotonic()
	if lasting {
		f.lasting[kind.setting] = failure{topic, fmt.Sprintf("%s: %s (%s)", topic, reason, remedy), now}
		f.publish()
	}
	if now >= f.nextLog[kind] {
		f.nextLog[kind] = now + failureLogInterval
		f.env.Logger().Warn("Cannot create a topic on first use, so its clients wait",
			"topic", topic, "error", kerr.Name(code), "reason", reason, "remedy", remedy)
	}
}

// caseOf identifies the client of a request in the table of refusals. It returns nil without a client.
func caseOf(ctx *rpc.Context) *condition.Case {
	if ctx == nil {
		return nil
	}
	client := ctx.Client()
	return &condition.Case{Listener: ctx.Listener, Client: client.ID, User: client.Principal, Address: client.Address}
}

// noteViolations shows in health whose topics a rule has refused. The client's Metadata response
// has already left, and says only that the topic is unknown.
func (f *creationFailures) noteViolations(requester *condition.Case, resp *protocol.CreateTopicsResponse) {
	for _, t := range resp.Topics {
		if requester == nil || t.ErrorCode != kerr.PolicyViolation.Code || t.ErrorMessage == nil {
			continue
		}
		c := *requester
		c.Reason, c.Topic = condition.Reason(kerr.PolicyViolation.Name), t.Name
		f.conditions.Refuse(condition.Refusal{Case: c, Request: "Metadata", Detail: *t.ErrorMessage})
	}
}

// prune forgets the failures of topics that exist now, or that no client has asked for in a while.
func (f *creationFailures) prune(img *image.Image) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.lasting) == 0 {
		return
	}
	now := f.env.Monotonic()
	maps.DeleteFunc(f.lasting, func(_ string, x failure) bool {
		return img.Topics.ByName(x.topic) != nil || now-x.at >= failureLifetime
	})
	f.publish()
}

// publish makes the condition match lasting. The caller holds mu.
func (f *creationFailures) publish() {
	if len(f.lasting) == 0 {
		f.conditions.ClearKind(condition.TopicCreationFailing)
		return
	}
	var details []string
	for _, x := range f.lasting {
		details = append(details, x.detail)
	}
	slices.Sort(details)
	f.conditions.Raise(condition.TopicCreationFailing, condition.Subject{}, strings.Join(details, "; "))
}
