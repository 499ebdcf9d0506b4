package cli

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// awaitOffset polls until a record comes, which must have an offset.
func awaitOffset(t *testing.T, consumer *kgo.Client, want int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		records := consumer.PollFetches(ctx).Records() // its errors tell of the removal
		if len(records) == 0 {
			continue
		}
		if records[0].Offset != want {
			t.Fatalf("the member goes on from offset %d, want %d", records[0].Offset, want)
		}
		return
	}
	t.Fatal("the member gets no record")
}

func TestForceMovesARunningGroup(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]kgo.Opt{
		"classic":  nil,
		"static":   {kgo.InstanceID("one")},
		"consumer": {kgo.ServerSideBalancer()},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "consumer" {
				thorough.Only(t) // the group must settle
			}
			t.Parallel()
			c := ottlatest.Start(t, ottlatest.Topic("t", 1))
			c.Produce("t", make([]ottlatest.Record, 10)...)
			consumer := newClient(t, c, append(options, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.HeartbeatInterval(500*time.Millisecond))...)
			awaitOffset(t, consumer, 0)
			needs(t, consumer.CommitUncommittedOffsets(t.Context()))
			reset := "ottla consumer-groups --reset-offsets --group g --topic t --shift-by -3 -b " + c.BootstrapServers()
			expectResult(t, reset+" --execute", 1, `only be reset if the group 'g' is inactive.*add --force`)
			expectResult(t, reset+" --dry-run --force", 0, `g +t +0 +7\n$`)
			expectResult(t, reset+" --execute --force", 0, `g +t +0 +7\n.*Removed 1 member from group "g"`)
			awaitOffset(t, consumer, 7)
		})
	}
}

// The member acts as aiokafka does: when it finds itself removed, it commits its position without a member id.
func TestForceFailsIfARemovedMemberOverwritesTheOffsets(t *testing.T) {
	t.Parallel()
	for name, v := range map[string]struct {
		to    int64
		delay string
	}{"skip": {8, "0"}, "rewind": {2, "3000"}} {
		t.Run(name, func(t *testing.T) {
			if name == "rewind" {
				thorough.Only(t) // each join waits for the delay
			}
			t.Parallel()
			c := ottlatest.Start(t, ottlatest.Topic("t", 1), ottlatest.Setting("group.initial.rebalance.delay.ms", v.delay))
			c.Produce("t", make([]ottlatest.Record, 10)...)
			other := newClient(t, c)
			commitOldPosition := sync.OnceFunc(func() {
				req := kmsg.NewPtrOffsetCommitRequest()
				req.Group = "g"
				req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5, LeaderEpoch: -1}}}}
				if _, err := req.RequestWith(t.Context(), other); err != nil {
					t.Error(err)
				}
			})
			consumer := newClient(t, c, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(500*time.Millisecond),
				kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { commitOldPosition() }))
			awaitOffset(t, consumer, 0)
			reset := fmt.Sprintf("ottla consumer-groups --reset-offsets --group g --topic t --to-offset %d --execute --force -b %s", v.to, c.BootstrapServers())
			expectResult(t, reset, 1, `t-0.*committed its old position over the new offset.*stop the members`)
		})
	}
}

func TestForceRemovesNobodyIfTheCommitWouldFail(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1), ottlatest.User("admin", "secret"), ottlatest.User("operator", "secret"),
		ottlatest.Allow("operator", "Read", ottlatest.OnGroup("g")), ottlatest.Allow("operator", "Describe", ottlatest.OnTopic("t")))
	consumer := newClient(t, c, loggedInAs("admin", "secret"), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	c.AwaitGroupStable("g", 1)
	member, generation := consumer.GroupMetadata()
	flags := " -b " + c.BootstrapServers() + " --command-config " + loginFile(t, "operator", "secret")
	expectResult(t, "ottla consumer-groups --reset-offsets --group g --topic t --to-latest --execute --force"+flags, 1, `TopicAuthorization`)
	resp, err := (&kmsg.HeartbeatRequest{Group: "g", MemberID: member, Generation: generation}).RequestWith(t.Context(), consumer)
	if err != nil || resp.ErrorCode != 0 {
		t.Errorf("the member's heartbeat gets %+v, %v", resp, err)
	}
	expectResult(t, "ottla consumer-groups --delete --group g --force"+flags, 1, `--force cannot be combined`)
}
