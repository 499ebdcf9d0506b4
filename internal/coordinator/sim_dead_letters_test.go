package coordinator_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

const (
	ackRelease     = 2
	brokerConfig   = 4
	takesLetters   = "errors.deadletterqueue.group.enable=true"
	namesOwnTopic  = "errors.deadletterqueue.topic.name=" + deadLetterTopic
	twoDeliveries  = "share.delivery.count.limit=2"
	refusesLetters = "max.message.bytes=10"
	acceptsLetters = "max.message.bytes=1000000"
)

// lettersIn returns the sorted offsets that the letters of a topic point to, each once.
func (r shareRun) lettersIn(topic string) (offsets []int64) {
	leader := r.LeaderOf(topic)
	if leader == nil || OnlineReplica(leader, topic) == nil {
		return nil
	}
	log := OnlineReplica(leader, topic).Log()
	for next := log.StartOffset(); next < log.HighWatermark(); {
		batch := BatchFrom(log, next)
		var stored record.Record
		for it := batch.Iter(record.GetDecompressor()); it.Next(&stored); {
			l, ok := deadletter.Parse(stored.Headers)
			r.Expect(ok && l.Group == ShareGroupID && l.TopicID == r.TopicID, "%s has the letter %+v", topic, l)
			r.Expect(topic != deadletter.Topic || stored.Value == nil, "the internal topic has a copy")
			offsets = append(offsets, l.Offset)
		}
		next = batch.NextOffset()
	}
	slices.Sort(offsets)
	return slices.Compact(offsets)
}

func (r shareRun) awaitLetters(topic string, want int) {
	r.RunUntil(time.Minute, func() bool { return len(r.lettersIn(topic)) >= want })
	r.Expect(len(r.lettersIn(topic)) == want, "%s has letters about %v, want %d", topic, r.lettersIn(topic), want)
}

// complaint returns the evidence of the condition on any broker, or "".
func (r shareRun) complaint() string {
	for _, m := range r.Brokers() {
		for _, c := range m.Node.Conditions().All() {
			if c.Kind == condition.DeadLettersWaiting {
				return c.Evidence()
			}
		}
	}
	return ""
}

func (r shareRun) awaitComplaint(want string) {
	r.RunUntil(time.Minute, func() bool { return strings.Contains(r.complaint(), want) })
	r.Expect(strings.Contains(r.complaint(), want), "the condition says %q, want %q", r.complaint(), want)
}

// exhaust fails some records twice.
func (c *shareClient) exhaust(first, last int64) {
	c.acquires(first, last, 1)
	c.acknowledges(ack(first, last, ackRelease), kerr.None)
	c.acquires(first, last, 2)
	c.acknowledges(ack(first, last, ackRelease), kerr.None)
}

// breakInternalTopic has the first record create that topic.
func (r shareRun) breakInternalTopic(a *shareClient) {
	a.exhaust(0, 0)
	r.awaitLetters(deadletter.Topic, 1)
	r.AlterResource(topicConfig, deadletter.Topic, refusesLetters)
}

func (r shareRun) restartAllBrokers() {
	for _, m := range r.Brokers() {
		r.Kill(m)
		r.Restart(m)
		r.Await("the replicas are in sync", func() bool { return r.AllRunning() && r.AllInSync() })
	}
}

// administer sends a request to the group's coordinator.
func (r shareRun) administer(req protocol.Request) (resp protocol.Response) {
	var failure error
	conn := rpc.NewClient(r.Client, r.LeaderOf(group.OffsetsTopic).Addr, "administrator")
	r.Client.Do("administer", func() {
		conn.Send(req, 0, 30*time.Second, func(got protocol.Response, err error) {
			resp = got
			failure = err
		})
	})
	r.RunUntil(time.Minute, func() bool { return resp != nil || failure != nil })
	r.Must(failure)
	return resp
}

func (r shareRun) tryReset() (code int16, message string) {
	resp := r.administer(&protocol.AlterShareGroupOffsetsRequest{GroupId: ShareGroupID, Topics: []protocol.AlterShareGroupOffsetsRequestTopic{{
		TopicName: WorkloadTopic, Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{StartOffset: 50}},
	}}}).(*protocol.AlterShareGroupOffsetsResponse)
	return resp.ErrorCode, *cmp.Or(resp.ErrorMessage, new(""))
}

func (r shareRun) setShareVersion1() {
	const safeDowngrade = 2
	resp, err := r.Request(r.Leading(), &protocol.UpdateFeaturesRequest{TimeoutMs: 5000, FeatureUpdates: []protocol.UpdateFeaturesRequestFeatureUpdateKey{
		{Feature: "share.version", MaxVersionLevel: 1, UpgradeType: safeDowngrade},
	}}, 2)
	r.Must(err)
	r.Must(kerr.FromCode(resp.(*protocol.UpdateFeaturesResponse).ErrorCode))
	r.RunFor(time.Second)
}

func TestTheFirstLettersAreWrittenBesideACordonedBroker(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.AlterResource(groupConfig, ShareGroupID, twoDeliveries)
		r.AlterResource(brokerConfig, fmt.Sprint(r.Leading().ID), "cordoned.log.dirs=*")
		r.RunFor(5 * time.Second)
		r.member("a").exhaust(0, 99)
		r.awaitLetters(deadletter.Topic, 100)
	})
}

func TestLettersAreWrittenToAFullDisk(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.AlterResource(groupConfig, ShareGroupID, twoDeliveries)
		r.RunFor(6 * time.Second) // the ballast files are written
		LeaveFree(t, TestReserve*9/10, r.Brokers()...)
		r.produce(1) // after which the brokers measure their disks
		r.RunFor(5 * time.Second)
		r.member("a").exhaust(0, 99)
		r.awaitLetters(deadletter.Topic, 100)
	}, fmt.Sprint("ottla.log.disk.reserve.bytes=", TestReserve))
}

func TestEveryWayToTheDeliveryLimitLeavesALetter(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.Alter("cleanup.policy=delete")
		r.AlterResource(brokerConfig, "", "log.cleanup.policy=compact", "ottla.topic.policy.name.regex="+WorkloadTopic)
		r.AlterResource(groupConfig, ShareGroupID, twoDeliveries, "errors.deadletterqueue.copy.record.enable=true")
		a := r.member("a")
		a.acquires(0, 9, 1)
		a.acknowledges(ack(0, 9, ackReject), kerr.None)
		r.RunFor(5 * time.Second)
		r.Expect(r.LeaderOf(deadletter.Topic) == nil, "a rejection has made a letter")

		a.exhaust(10, 19)
		for deliveries := range int16(2) {
			b := r.member("closes")
			b.acquires(20, 29, deliveries+1)
			b.close()
			r.RunFor(time.Second)
		}
		for deliveries := range int16(2) {
			a.acquires(30, 39, deliveries+1)
			r.RunFor(31 * time.Second) // the locks expire
		}
		r.awaitLetters(deadletter.Topic, 30)
		r.Expect(r.lettersIn(deadletter.Topic)[0] == 10 && r.complaint() == "", "the condition says %q", r.complaint())
		a.acquires(40, 49, 1)
	}, "auto.create.topics.enable=false")
}

func TestLettersWaitForAMendedTopicWithoutAWorker(t *testing.T) {
	for _, c := range []struct{ before, cause string }{
		{"", "topic dlq.t does not exist"},
		{"retention.ms=-1", "topic dlq.t does not have " + takesLetters},
		{takesLetters + " cleanup.policy=compact", "the write to dlq.t fails: INVALID_RECORD"},
	} {
		playShared(t, 100, func(r shareRun) {
			if c.before != "" {
				r.Must(r.CreateTopic(deadLetterTopic, 1, 3, strings.Fields(c.before)...))
			}
			r.AlterResource(groupConfig, ShareGroupID, namesOwnTopic)
			a := r.member("a")
			a.acquires(0, 19, 1)
			a.acknowledges(ack(0, 9, ackReject), kerr.None)
			a.acknowledges(ack(10, 19, AckAccept), kerr.None)
			a.close()
			r.restartAllBrokers()
			r.RunFor(3 * time.Minute)
			r.awaitComplaint(`group "s": x-0: 10 letters cannot be written: ` + c.cause)

			if c.before == "" {
				r.Must(r.CreateTopic(deadLetterTopic, 1, 3, takesLetters))
			}
			r.AlterResource(topicConfig, deadLetterTopic, takesLetters, "cleanup.policy=delete")
			r.awaitLetters(deadLetterTopic, 10)
			r.RunFor(time.Second)
			r.Expect(r.complaint() == "" && r.LeaderOf(deadletter.Topic) == nil, "the condition says %q", r.complaint())
		})
	}
}

func TestLettersDoNotWaitForTheirOwnTopicForEver(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.AlterResource(groupConfig, ShareGroupID, namesOwnTopic)
		a := r.member("a")
		a.acquires(0, 9, 1)
		a.acknowledges(ack(0, 9, ackReject), kerr.None)
		r.RunFor(100 * time.Second)
		r.awaitLetters(deadletter.Topic, 0)
		r.awaitLetters(deadletter.Topic, 10)
		r.awaitComplaint("its letters have gone to " + deadletter.Topic)
		r.RunFor(70 * time.Second)
		r.Expect(r.complaint() == "", "the condition says %q", r.complaint())
	}, "offsets.retention.minutes=2")
}

func TestAResetWritesTheLettersFirst(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.AlterResource(groupConfig, ShareGroupID, twoDeliveries)
		a := r.member("a")
		r.breakInternalTopic(a)
		r.AlterResource(groupConfig, ShareGroupID, namesOwnTopic)
		a.exhaust(1, 10)
		a.close()
		r.restartAllBrokers()

		code, message := r.tryReset()
		r.Expect(code == kerr.OperationNotAttempted.Code && strings.Contains(message, "in x-0 (10): topic dlq.t does not exist") &&
			strings.Contains(message, deadletter.Topic+" fails: MESSAGE_TOO_LARGE"), "the reset gets %s: %s", kerr.Name(code), message)
		deleted := r.administer(&protocol.DeleteShareGroupOffsetsRequest{
			GroupId: ShareGroupID, Topics: []protocol.DeleteShareGroupOffsetsRequestTopic{{TopicName: WorkloadTopic}},
		}).(*protocol.DeleteShareGroupOffsetsResponse)
		r.Expect(deleted.ErrorCode == kerr.OperationNotAttempted.Code, "the deletion of offsets gets %s", kerr.Name(deleted.ErrorCode))

		r.AlterResource(topicConfig, deadletter.Topic, acceptsLetters)
		code, message = r.tryReset()
		r.Expect(code == kerr.None && len(r.lettersIn(deadletter.Topic)) == 11, "the reset gets %s: %s", kerr.Name(code), message)
		r.member("b").acquires(50, 59, 1)
	})
}

func TestAGroupCanBeDeletedWhileItsLettersWait(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.AlterResource(groupConfig, ShareGroupID, twoDeliveries)
		a := r.member("a")
		r.breakInternalTopic(a)
		a.exhaust(1, 10)
		a.close()
		r.awaitComplaint("10 letters cannot be written")
		resp := r.administer(&protocol.DeleteGroupsRequest{GroupsNames: []string{ShareGroupID}}).(*protocol.DeleteGroupsResponse)
		r.Must(kerr.FromCode(resp.Results[0].ErrorCode))
		r.Await("the condition has ended", func() bool { return r.complaint() == "" })
		r.Expect(r.stats().LostDeadLetters == 10, "%+v", r.stats())
	})
}

func TestLettersWithShareVersion1(t *testing.T) {
	const archiving = 3
	playShared(t, 100, func(r shareRun) {
		r.setShareVersion1()
		r.AlterResource(groupConfig, ShareGroupID, twoDeliveries)
		a := r.member("a")
		r.breakInternalTopic(a)
		a.exhaust(1, 10)
		a.acquires(11, 19, 1)
		a.close()

		var stored []share.Batch
		key := share.Key{Group: ShareGroupID, Topic: r.TopicID}
		home := r.LeaderOf(share.StateTopic)
		home.Machine.Do("summarize", func() {
			home.Node.Broker().Coordinators().RunStateOp(share.Summarize, key, share.State{}, func(s share.State, _ error) { stored = s.Batches })
		})
		r.Await("the state is read", func() bool { return stored != nil })
		r.Expect(!slices.ContainsFunc(stored, func(b share.Batch) bool { return b.DeliveryState == archiving }), "the state has %+v", stored)

		r.restartAllBrokers()
		r.AlterResource(topicConfig, deadletter.Topic, acceptsLetters)
		r.awaitLetters(deadletter.Topic, 11)
		r.member("b").acquires(11, 19, 2)
	})
}

func TestAQueueWithoutMembersIsAbandonedLikeAnExpiredGroup(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		isAbandoned := func() bool {
			var queues []group.Queue
			home := r.LeaderOf(group.OffsetsTopic)
			home.Machine.Do("list", func() { home.Node.Groups().Queues("", func(all []group.Queue) { queues = all }) })
			r.Await("the queues are listed", func() bool { return queues != nil })
			return queues[0].IsAbandoned
		}
		a := r.member("a")
		a.heartbeat(0)
		a.heartbeat(-1)
		r.RunFor(9 * time.Minute)
		r.Expect(!isAbandoned(), "abandoned too early")
		r.restartAllBrokers()
		r.RunFor(time.Minute)
		r.Expect(isAbandoned(), "not abandoned")
		a.heartbeat(0)
		r.Expect(!isAbandoned(), "abandoned with a member")
	}, "offsets.retention.minutes=10")
}
