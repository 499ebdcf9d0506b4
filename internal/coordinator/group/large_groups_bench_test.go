package group

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// BenchmarkLargeAssignment has one more member join a group of 500 with 50,000 partitions. stall-ms
// is the longest wait of another group's heartbeat until the assignment is done, as a median.
func BenchmarkLargeAssignment(b *testing.B) {
	w := &world{topics: topicTable{}, settings: map[string]string{"group.consumer.assignment.interval.ms": "3600000"}}
	for i := range 100 {
		name := fmt.Sprint("wide-", i)
		w.topics[name] = Topic{Name: name, ID: uuid.UUID{1, byte(i)}, Partitions: 500}
	}
	cfg := testConfig()
	cfg.OffsetsTopicPartitions = 1
	w.svc = NewService(real.New(real.Options{Logger: slog.New(slog.DiscardHandler)}), cfg, Deps{Topics: w.topics, Logs: &memlog.Logs{}, Host: testHost{w: w}})
	w.svc.OnElection(0, 0)
	defer w.svc.runtime.Close(func() {})
	for (<-w.joinAsync("other", 0, "none")).ErrorCode != kerr.None {
		time.Sleep(time.Millisecond)
	}
	var members int32
	for regex := "none"; members < 500; members, regex = members+1, "wide-.*" {
		<-w.joinAsync("large", members, regex)
	}
	w.settings["group.consumer.assignment.interval.ms"] = "0"
	var stalls []time.Duration
	for b.Loop() {
		var longest time.Duration
		members++
		for epoch := int32(0); epoch <= members; {
			began, large := time.Now(), w.joinAsync("large", members, "wide-.*")
			<-w.joinAsync("other", 0, "none")
			epoch, longest = (<-large).MemberEpoch, max(longest, time.Since(began))
		}
		stalls = append(stalls, longest)
	}
	slices.Sort(stalls)
	b.ReportMetric(stalls[len(stalls)/2].Seconds()*1000, "stall-ms")
}

func (w *world) joinAsync(group string, member int32, regex string) <-chan *protocol.ConsumerGroupHeartbeatResponse {
	done := make(chan *protocol.ConsumerGroupHeartbeatResponse, 1)
	w.svc.ConsumerGroupHeartbeat(&rpc.Context{APIVersion: 1}, &consumerBeat{
		GroupId: group, MemberId: fmt.Sprint(member), RebalanceTimeoutMs: 60_000, SubscribedTopicRegex: &regex,
		TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	}, func(r *protocol.ConsumerGroupHeartbeatResponse) { done <- r })
	return done
}
