package budget

import "slices"

// CoordinatorTopics names the topics whose state only the leader of a partition holds. Every replica has the
// state of producers already.
var CoordinatorTopics = [KindCount]string{Groups: "__consumer_offsets", Transactions: "__transaction_state"}

// Partition is a partition of one of CoordinatorTopics.
type Partition struct {
	Kind             Kind
	Leader           int32
	Replicas, InSync []int32
	Bytes            int64 // the memory of its state
}

// successor returns the replica that the controller elects when the leader fails, or -1.
func (p Partition) successor() int32 {
	for _, id := range p.Replicas {
		if id != p.Leader && slices.Contains(p.InSync, id) {
			return id
		}
	}
	return -1
}

// Apportion sets the Bytes of all partitions to the mean of those that a broker with usage u leads. Ids
// are spread over the partitions by a hash, so that is a good estimate when there are many.
func (u Usage) Apportion(partitions []Partition, broker int32) {
	var led [KindCount]int64
	for _, p := range partitions {
		if p.Leader == broker {
			led[p.Kind]++
		}
	}
	for i := range partitions {
		p := &partitions[i]
		p.Bytes = 0
		if led[p.Kind] > 0 {
			p.Bytes = u.Used[p.Kind] / led[p.Kind]
		}
	}
}

// AfterFailover returns a broker's usage once it has loaded its part of what a failed broker has led.
func (u Usage) AfterFailover(partitions []Partition, broker, failed int32) Usage {
	for _, p := range partitions {
		if p.Leader == failed && p.successor() == broker {
			u.Used[p.Kind] += p.Bytes
		}
	}
	return u
}

// AfterWorstFailover is AfterFailover for the one broker whose failure brings a kind closest to its limit.
func (u Usage) AfterWorstFailover(partitions []Partition, broker int32, k Kind) Usage {
	worst, seen := u, map[int32]bool{}
	for _, p := range partitions {
		if seen[p.Leader] {
			continue
		}
		seen[p.Leader] = true
		if after := u.AfterFailover(partitions, broker, p.Leader); after.Fullness(k) > worst.Fullness(k) {
			worst = after
		}
	}
	return worst
}

// Fullness returns the used part of a kind's limit. From 1 on, new state is refused.
func (u Usage) Fullness(k Kind) float64 { return float64(u.Used[k]) / float64(max(u.Limit(k), 1)) }
