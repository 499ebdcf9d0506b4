package applications

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestToolsOnAStoppedStreamsApplication(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1))
	tool := toolOf(t, c)
	tool("topics $B --create --topic in --partitions 2", `exit 0`)
	tool("topics $B --create --topic other --config cleanup.policy=", `exit 0`)
	tool("configs $B --describe --topic other", `cleanup.policy= sensitive`)
	tool("consumer-groups $B --reset-offsets --group app --topic in:0 --to-earliest --execute", `app in 0 0 exit 0`)

	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	join, leave := kmsg.NewPtrStreamsGroupHeartbeatRequest(), kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group = "app"
	join.MemberID = "m"
	join.RebalanceTimeoutMillis = 60_000
	join.ActiveTasks = []kmsg.TaskIDs{}
	join.StandbyTasks = []kmsg.TaskIDs{}
	join.WarmupTasks = []kmsg.TaskIDs{}
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"in"}}},
	}
	leave.Group = "app"
	leave.MemberID = "m"
	leave.MemberEpoch = -1
	for _, req := range []*kmsg.StreamsGroupHeartbeatRequest{join, leave} {
		if resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0]); err != nil || resp.ErrorCode != 0 {
			t.Fatal(resp, err)
		}
	}

	tool("streams-groups $B --describe --group app", `OFFSET-LAG app in 0 0 Streams group 'app' has no active members. exit 0`)
	tool("consumer-groups $B --reset-offsets --group app --topic in --to-latest --execute", `is a streams group; reset it with streams-groups.* exit 1`)
	tool("streams-groups $B --reset-offsets --group app --all-input-topics --to-current --dry-run", `NEW-OFFSET app in 0 0 exit 0`)
	tool("streams-groups $B --reset-offsets --group app --all-input-topics --to-earliest --dry-run", `app in 0 0 app in 1 0 exit 0`)
	tool("streams-groups $B --reset-offsets --group app --input-topic other --to-earliest --execute", `not part of the group.* exit 1`)
	tool("streams-groups $B --reset-offsets --group app --input-topic in --to-earliest --execute", `app in 0 0 app in 1 0 exit 0`)
}
