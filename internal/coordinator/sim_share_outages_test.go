package coordinator_test

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/uuid"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

const (
	ackReject       = 3
	groupConfig     = 32
	topicConfig     = 2
	deadLetterTopic = "dlq.t"
)

// shareRun is a share group that starts at offset 0 of a partition with three replicas.
type shareRun struct{ *TierRun }

func playShared(t *testing.T, records int, story func(shareRun), settings ...string) {
	t.Helper()
	settings = append(settings, "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1")
	PlayTiered(t, 1, settings, func(base *TierRun) {
		r := shareRun{base}
		r.Must(r.CreateTopic(WorkloadTopic, 1, 3))
		r.Await("the topic has a leader", func() bool { return r.Leading() != nil })
		r.TopicID = r.Log(r.Leading()).TopicID()
		for range records / 100 {
			r.produce(100)
		}
		r.resetOffset(0)
		story(r)
	})
}

func (r shareRun) produce(records int) { r.produceTo(0, records) }

func (r shareRun) produceTo(partition int32, records int) {
	b := record.NewBuilder(0, record.None)
	for range records {
		b.Append(r.Client.Now().UnixMilli(), nil, []byte("v"))
	}
	batch, err := b.Build()
	r.Must(err)
	resp, err := r.Request(r.Leading(), &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{{
		Name: WorkloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}},
	}}}, 9)
	r.Must(err)
	r.Must(kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode))
}

func (r shareRun) resetOffset(offset int64) {
	r.Await("the offset is reset", func() bool {
		_, err := r.Request(r.Leading(), &protocol.FindCoordinatorRequest{CoordinatorKeys: []string{ShareGroupID}}, 4)
		if r.Must(err); r.LeaderOf(group.OffsetsTopic) == nil {
			return false
		}
		resp, err := r.Request(r.LeaderOf(group.OffsetsTopic), &protocol.AlterShareGroupOffsetsRequest{GroupId: ShareGroupID, Topics: []protocol.AlterShareGroupOffsetsRequestTopic{{
			TopicName: WorkloadTopic, Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{StartOffset: offset}},
		}}}, 0)
		r.Must(err)
		altered := resp.(*protocol.AlterShareGroupOffsetsResponse)
		return altered.ErrorCode == kerr.None && altered.Responses[0].Partitions[0].ErrorCode == kerr.None
	})
}

// bystander is a broker that leads neither the partition nor a topic, nor the state if possible.
func (r shareRun) bystander(topic string) *Member {
	others := slices.DeleteFunc(r.Brokers(), func(m *Member) bool { return m == r.Leading() || m == r.LeaderOf(topic) })
	if others[0] == r.LeaderOf(share.StateTopic) {
		return others[len(others)-1]
	}
	return others[0]
}

func (r shareRun) stats() sharepartition.Stats {
	return r.Leading().Node.Broker().Coordinators().SharePartitions().Stats()
}

func (r shareRun) expectJustLogged(message string) {
	r.Expect(slices.ContainsFunc(r.LastEvents(200), func(line string) bool { return strings.Contains(line, message) }), "no node has logged %q", message)
}

// shareClient is a member with a connection of its own, and the request timeout of the Java client.
type shareClient struct {
	shareRun
	id    string
	epoch int32
	conn  *rpc.Client
}

func (r shareRun) member(id string) *shareClient {
	return &shareClient{shareRun: r, id: id, conn: rpc.NewClient(r.Client, r.Leading().Addr, id)}
}

type shareAck = protocol.ShareFetchRequestAcknowledgementBatch

func ack(first, last int64, kind int8) shareAck {
	return shareAck{FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{kind}}
}

func (c *shareClient) send(req *protocol.ShareFetchRequest) (resp *protocol.ShareFetchResponse) {
	req.GroupId, req.MemberId, req.ShareSessionEpoch = &ShareGroupID, &c.id, c.epoch
	var failure error
	c.Client.Do("share fetch", func() {
		c.conn.Send(req, 2, 30*time.Second, func(r protocol.Response, err error) {
			resp, _ = r.(*protocol.ShareFetchResponse)
			failure = err
		})
	})
	c.RunUntil(time.Minute, func() bool { return resp != nil || failure != nil })
	c.Must(failure)
	c.epoch++
	return resp
}

// poll fails the story at any error that the Java client would throw for.
func (c *shareClient) poll(records int32, acks ...shareAck) (p protocol.ShareFetchResponsePartitionData) {
	resp := c.send(&protocol.ShareFetchRequest{
		MaxWaitMs: 500, MaxBytes: 1 << 20, MaxRecords: records, BatchSize: records, ShareAcquireMode: 1,
		Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: c.TopicID, Partitions: []protocol.ShareFetchRequestFetchPartition{{AcknowledgementBatches: acks}}}},
	})
	if c.Must(kerr.FromCode(resp.ErrorCode)); len(resp.Responses) > 0 {
		p = resp.Responses[0].Partitions[0]
	}
	c.Must(kerr.FromCode(p.ErrorCode))
	return p
}

func (c *shareClient) acquires(first, last int64, deliveries int16) {
	got := c.poll(int32(last - first + 1)).AcquiredRecords
	want := protocol.ShareFetchResponseAcquiredRecords{FirstOffset: first, LastOffset: last, DeliveryCount: deliveries}
	c.Expect(len(got) == 1 && got[0].FirstOffset == first && got[0].LastOffset == last && got[0].DeliveryCount == deliveries, "%s acquires %+v, want %+v", c.id, got, want)
}

func (c *shareClient) acknowledges(a shareAck, want int16) {
	got := c.poll(0, a).AcknowledgeErrorCode
	c.Expect(got == want, "%s acknowledges %v: %s, want %s", c.id, a, kerr.Name(got), kerr.Name(want))
}

func (c *shareClient) heartbeat(epoch int32) {
	resp, err := c.Request(c.LeaderOf(group.OffsetsTopic), &protocol.ShareGroupHeartbeatRequest{
		GroupId: ShareGroupID, MemberId: c.id, MemberEpoch: epoch, SubscribedTopicNames: []string{WorkloadTopic},
	}, 1)
	c.Must(err)
	c.Must(kerr.FromCode(resp.(*protocol.ShareGroupHeartbeatResponse).ErrorCode))
}

func (c *shareClient) forgetPartition() {
	c.send(&protocol.ShareFetchRequest{ForgottenTopicsData: []protocol.ShareFetchRequestForgottenTopic{{TopicId: c.TopicID, Partitions: []int32{0}}}})
}

func (c *shareClient) close() {
	c.epoch = -1
	c.send(&protocol.ShareFetchRequest{})
}

func TestShareLocksEndWithTheSessionThatDroppedTheirPartition(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		a := r.member("a")
		a.acquires(0, 9, 1)
		a.forgetPartition()
		a.close()
		r.RunFor(time.Second)
		r.member("b").acquires(0, 9, 2)
	})
}

func TestShareOffsetResetReachesAnOpenPartition(t *testing.T) {
	for _, leave := range []func(*shareClient){
		func(a *shareClient) { a.forgetPartition(); a.close() },
		(*shareClient).forgetPartition,
		func(*shareClient) {},
	} {
		playShared(t, 100, func(r shareRun) {
			a := r.member("a")
			a.heartbeat(0)
			a.acquires(0, 99, 1)
			leave(a)
			a.heartbeat(-1)
			r.resetOffset(50)
			r.member("b").acquires(50, 59, 1)
		})
	}
}

func TestShareLocksSurviveANewEpochOfTheSameLeader(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		a, leader := r.member("a"), r.Leading()
		a.acquires(0, 9, 1)
		_, before := OnlineReplica(leader, WorkloadTopic).Leadership()
		r.Reassign(leader.ID, r.ReplicaThat(false).ID)
		r.Await("the leader has a new epoch", func() bool {
			_, epoch := OnlineReplica(leader, WorkloadTopic).Leadership()
			return epoch > before
		})
		r.member("b").acquires(10, 19, 1)
		a.acknowledges(ack(0, 9, AckAccept), kerr.None)
	})
}

func TestShareStateTopicOutage(t *testing.T) {
	for _, hung := range []bool{false, true} {
		playShared(t, 100, func(r shareRun) {
			r.AlterResource(groupConfig, ShareGroupID, "share.record.lock.duration.ms=60000")
			r.AlterResource(topicConfig, share.StateTopic, "min.insync.replicas=3")
			a, b, down := r.member("a"), r.member("b"), r.bystander(share.StateTopic)
			a.acquires(0, 9, 1)
			b.acquires(10, 19, 1)
			if hung {
				r.Cut(down.Name, r.LeaderOf(share.StateTopic).Name)
			} else {
				r.Must(r.Shutdown(down))
			}
			began := r.Now()
			b.acknowledges(ack(10, 14, AckAccept), kerr.CoordinatorNotAvailable.Code)
			r.expectJustLogged("Cannot reach a share group's state")
			b.acknowledges(ack(15, 19, AckAccept), kerr.CoordinatorNotAvailable.Code)
			r.Expect(r.Now()-began < 32*time.Second, "two acknowledgements have waited for %v", r.Now()-began)
			r.member("c").acquires(20, 29, 1)
			r.Expect(r.stats().Failures[sharepartition.StateTopic] > 0, "the outage is not counted")

			if r.HealAll(); !hung {
				r.Restart(down)
			}
			a.acknowledges(ack(0, 9, AckAccept), kerr.None)
			r.member("d").acquires(30, 39, 1)
		})
	}
}

func TestShareFetchWaitsForAnUnavailableStateTopic(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.AlterResource(groupConfig, ShareGroupID, "share.auto.offset.reset=earliest")
		r.resetOffset(-1) // the leader has to store a start offset before it delivers
		r.AlterResource(topicConfig, share.StateTopic, "min.insync.replicas=3")
		a, down := r.member("a"), r.bystander(share.StateTopic)
		r.Must(r.Shutdown(down))
		for end := r.Now() + 35*time.Second; r.Now() < end; {
			r.Expect(len(a.poll(10).AcquiredRecords) == 0, "records are delivered without a stored start offset")
		}
		r.Restart(down)
		r.Await("records are delivered", func() bool { return len(a.poll(10).AcquiredRecords) > 0 })
	})
}

// drain accepts a range of records, but rejects every 25th.
func (c *shareClient) drain(from, to int64) {
	var acks []shareAck
	for next, deadline := from, c.Now()+10*time.Minute; next < to || len(acks) > 0; {
		p := c.poll(int32(min(to-next, 500)), acks...)
		c.Expect(p.AcknowledgeErrorCode == kerr.None && c.Now() < deadline, "at offset %d: %s %s", next, kerr.Name(p.AcknowledgeErrorCode), c.complaint())
		acks = nil
		for _, got := range p.AcquiredRecords {
			for next = got.FirstOffset; next <= got.LastOffset; next++ {
				acks = append(acks, ack(next, next, map[bool]int8{true: ackReject, false: AckAccept}[next%25 == 0]))
			}
		}
	}
}

func TestShareDeadLetterTopicOutage(t *testing.T) {
	const records, rejected = 5000, 200 // more than the window takes
	for _, c := range []struct {
		name       string
		hung       bool
		lasts      time.Duration
		maxSeconds int
	}{
		{"refusing", false, math.MaxInt64, 70},
		{"hung", true, math.MaxInt64, 100},
		{"refusing and back", false, 20 * time.Second, 40},
		{"slow", true, 10 * time.Second, 20},
	} {
		playShared(t, records, func(r shareRun) {
			r.Must(r.CreateTopic(deadLetterTopic, 1, 3, "errors.deadletterqueue.group.enable=true", "min.insync.replicas=3"))
			r.AlterResource(groupConfig, ShareGroupID, namesOwnTopic, "share.partition.max.record.locks=100")
			r.AlterResource(topicConfig, share.StateTopic, "min.insync.replicas=1")
			_, err := r.Request(r.Leading(), CreateOn(deadletter.Topic, []int32{r.Leading().ID}), 7) // where the outage does not reach it
			r.Must(err)
			down := r.bystander(deadLetterTopic)
			if c.hung {
				r.Cut(down.Name, r.LeaderOf(deadLetterTopic).Name)
			} else {
				r.Must(r.Shutdown(down))
			}
			if c.lasts < math.MaxInt64 {
				r.After(c.lasts, "the outage ends", func() {
					if r.HealAll(); !c.hung {
						r.Restart(down)
					}
				})
			}
			began := r.Now()
			a := r.member("a")
			a.acquires(0, 0, 1)
			a.acknowledges(ack(0, 0, ackReject), kerr.None)
			r.RunUntil(time.Minute, func() bool { return r.stats().Failures[sharepartition.DeadLetterTopic] > 0 })
			r.expectJustLogged("Cannot write dead letters")
			a.drain(1, records)
			r.Await("a letter has an outcome", func() bool { return r.stats().WrittenDeadLetters+r.stats().LostDeadLetters > 0 })
			r.Expect(r.Now()-began < time.Duration(c.maxSeconds)*time.Second, "%s: the records have taken %v", c.name, r.Now()-began)
			r.Expect(c.lasts < math.MaxInt64 || len(r.lettersIn(deadletter.Topic)) > 0, "%s: no letter has gone to the internal topic", c.name)
			r.HealAll()
			r.AlterResource(topicConfig, deadLetterTopic, "min.insync.replicas=2")
			r.Await(c.name+": all letters are written", func() bool { return r.stats().WrittenDeadLetters == rejected })
			letters := slices.Concat(r.lettersIn(deadLetterTopic), r.lettersIn(deadletter.Topic))
			slices.Sort(letters)
			r.Expect(len(slices.Compact(letters)) == rejected && r.stats().LostDeadLetters == 0, "%s: the letters are about %v; %+v", c.name, letters, r.stats())
		})
	}
}

func TestShareSessionsAreBoundedInBytes(t *testing.T) {
	const limit = 1 << 20
	playShared(t, 100, func(r shareRun) {
		sessions := r.Leading().Node.Budgets().Of(budget.ShareSessions)
		name := func(c *shareClient, from, partitions int32) int16 {
			topic := protocol.ShareFetchRequestFetchTopic{TopicId: uuid.UUID{9}}
			for i := range partitions {
				topic.Partitions = append(topic.Partitions, protocol.ShareFetchRequestFetchPartition{PartitionIndex: from + i})
			}
			return c.send(&protocol.ShareFetchRequest{Topics: []protocol.ShareFetchRequestFetchTopic{topic}}).ErrorCode
		}
		established, refused := r.member("established"), kerr.ShareSessionLimitReached.Code
		established.acquires(0, 9, 1)
		used := sessions.Used()
		r.Expect(name(r.member("greedy"), 0, 60_000) == refused && sessions.Used() == used, "a session of 60,000 unknown partitions holds %d bytes", sessions.Used()-used)
		growing := r.member("greedy")
		r.Expect(name(growing, 0, 600) == kerr.None && name(growing, 600, 600) == refused, "a session grows without a bound")

		var open []*shareClient
		for c := r.member("0"); name(c, 0, 1000) == kerr.None; c = r.member(fmt.Sprint(len(open))) {
			open = append(open, c)
			r.Expect(sessions.Used() <= limit*9/8, "%d sessions hold %d bytes", len(open), sessions.Used())
		}
		established.acknowledges(ack(0, 9, AckAccept), kerr.None)
		refusals := map[string]int64{}
		for client, n := range sessions.Refused.Counts() {
			refusals[client.ID] += n
		}
		r.Expect(len(open) > 2 && maps.Equal(refusals, map[string]int64{"greedy": 2, fmt.Sprint(len(open)): 1}), "after %d sessions, the refusals are %v", len(open), refusals)

		for _, c := range open {
			r.Client.Do("disconnect", func() { c.conn.Close() })
		}
		r.Await("the sessions have ended with their connections", func() bool { return sessions.Used() == used })
	}, fmt.Sprint("ottla.share.session.max.bytes=", limit))
}

// The simulated disk never has records in its page cache.
func TestAShareGroupGoesOnWhileAReadWaitsForTheDisk(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		a := r.member("a")
		a.acquires(0, 99, 1)
		release := r.Leading().Machine.HoldJobs("prefetch for a share group")
		r.produce(100)
		r.Expect(len(a.poll(100).AcquiredRecords) == 0, "the group's queue has read from the disk")
		a.acknowledges(ack(0, 99, AckAccept), kerr.None)
		r.After(100*time.Millisecond, "the disk responds", release)
		began := r.Now()
		a.acquires(100, 199, 1)
		r.Expect(r.Now()-began < 400*time.Millisecond, "the end of the read has not woken the fetch")
	})
}
