package console

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// deadPartitionWait is the shortest wait when only the records of dead partitions are left. Their delivery.timeout.ms
// counts from the input, as in Java's producer.
const deadPartitionWait = time.Second

// deadPartitions are the partitions whose records have timed out, and that still lack the same leader or replicas.
// The records that were read meanwhile hold the other partitions' lines back only briefly. That lasts until they have lost
// buffer.memory, which is what Java's producer gives up in each timeout; the sender then waits in full again.
type deadPartitions struct {
	outages   map[int32]string // what the metadata said at the timeout
	lostBytes int64
}

func (d *deadPartitions) has(partition int32) bool { return d.outages[partition] != "" }

// rememberDead runs after a full wait for the given partitions.
func (s *sender) rememberDead(topic string, timedOut map[int32]bool) {
	outages := s.outages(topic)
	maps.DeleteFunc(outages, func(partition int32, _ string) bool { return !timedOut[partition] })
	s.dead = deadPartitions{outages: outages}
}

// forgetRevived runs before each chunk.
func (s *sender) forgetRevived(topic string) {
	if len(s.dead.outages) == 0 || s.dead.lostBytes >= s.settings.Long("buffer.memory") {
		s.dead = deadPartitions{}
		return
	}
	current := s.outages(topic)
	maps.DeleteFunc(current, func(partition int32, outage string) bool { return s.dead.outages[partition] != outage })
	s.dead.outages = current
}

// outages describes the partitions that lack a leader or a replica. It returns none if no broker responds,
// or if the topic has no other partition whose lines could go on.
func (s *sender) outages(topic string) map[int32]string {
	ctx, cancel := context.WithTimeout(context.Background(), s.settings.Stretch(noticeDelay))
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) < 2 {
		return nil
	}
	outages := map[int32]string{}
	for _, p := range resp.Topics[0].Partitions {
		if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
			outages[p.Partition] = fmt.Sprint(p.Leader, p.LeaderEpoch, p.ISR)
		}
	}
	return outages
}
