package balancer

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// An older broker counts the replicas that are being added towards the effective min.insync.replicas. If it
// leads a partition with fewer replicas than that setting, a move stops acks=all writes and can lose acks=1
// records. Any broker may come to lead, so one such broker keeps all those partitions where they are.
//
// A broker that is down and has not reported does not count. Its partitions of this kind are below their
// minimum already, and only a move can end that.

// holdBelowMinISR sets olderBrokers and held. It runs after survey.
func (v *view) holdBelowMinISR(minISR func(topic string) int) {
	for _, b := range v.brokers {
		if r := v.reports[b.ID]; r != nil && !r.MinISRExcludesAdding && !b.Drain {
			v.olderBrokers = append(v.olderBrokers, b.ID)
		}
	}
	if len(v.olderBrokers) == 0 {
		return
	}
	v.held = map[protocol.PartitionID]bool{}
	for t := range v.img.Topics.All() {
		minimum := minISR(t.Name)
		for i, p := range t.Partitions {
			if len(p.Replicas) < minimum {
				v.held[protocol.PartitionID{TopicID: t.ID, Partition: int32(i)}] = true
			}
		}
	}
}

// describeHeld returns why partitions are held, followed by another problem, which may be empty.
func (v *view) describeHeld(other string) string {
	if len(v.held) == 0 {
		return other
	}
	if other != "" {
		other = "; also, " + other
	}
	return fmt.Sprintf("%d partitions with fewer replicas than min.insync.replicas are not moved, because brokers %v would stop "+
		"their acks=all writes meanwhile; upgrade those brokers, or lower that setting to each topic's replication factor%s",
		len(v.held), logattr.List(v.olderBrokers), other)
}
