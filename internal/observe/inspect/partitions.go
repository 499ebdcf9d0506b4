package inspect

import (
	"cmp"
	"context"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/replica"
)

// Topics sums up a broker's replicas of up to PageSize topics.
var Topics = defineOnBroker("topics", (*Inspector).topics)

// TopicUsage is the share of one broker in a topic.
type TopicUsage struct{ Size, BytesIn, BytesOut int64 }

func (i *Inspector) topics(_ context.Context, names []string) (map[string]TopicUsage, error) {
	usage := map[string]TopicUsage{}
	for _, name := range firstPage(names) {
		t := i.n.Image().Topics.ByName(name)
		if t == nil {
			continue
		}
		var u TopicUsage
		var traffic *replica.TopicTraffic
		for index := range t.Partitions {
			if p, log := i.replica(name, int32(index)); log != nil {
				u.Size, traffic = u.Size+log.Size(), p.Traffic()
			}
		}
		if traffic != nil {
			u.BytesIn = traffic.Sum(func(p *replica.PartitionTraffic) int64 { return p.BytesIn.Load() })
			u.BytesOut = traffic.Sum(func(p *replica.PartitionTraffic) int64 { return p.BytesOut.Load() })
		}
		usage[name] = u
	}
	return usage, nil
}

func firstPage[T any](all []T) []T { return all[:min(len(all), PageSize)] }

// replica returns nil for a partition that is not here, and a nil log for one that is offline.
func (i *Inspector) replica(topic string, index int32) (*replica.Partition, replica.Log) {
	p, err := i.n.Replicas().Partition(replica.TopicPartition{Topic: topic, Partition: index})
	if err != nil {
		return nil, nil
	}
	return p, p.Log()
}

// Replicas describes a broker's replicas of up to PageSize partitions, by index.
var Replicas = defineOnBroker("replicas", (*Inspector).replicas)

// Range is some consecutive partitions of a topic.
type Range struct {
	Topic        string
	First, Count int32
}

// Replica is a replica as its own broker sees it.
type Replica struct {
	replica.Status
	Size int64
	// Epochs are the latest leader epochs, newest first. Only a Range of one partition has them.
	Epochs []Epoch
	// Producers are those with an open transaction, then the most recent. Only leaders have them.
	Producers []replica.Producer
}

// Epoch is the offsets that were written in a leader epoch.
type Epoch struct {
	Epoch      int32
	Start, End int64
}

const maxEpochs, maxProducers = 12, 20

func (i *Inspector) replicas(_ context.Context, of Range) (map[int32]*Replica, error) {
	all := map[int32]*Replica{}
	for k := range min(of.Count, PageSize) {
		p, log := i.replica(of.Topic, of.First+k)
		if p == nil {
			continue
		}
		r := new(Replica)
		all[p.Index] = r
		if p.Describe(&r.Status, i.n.Env().Monotonic()); log == nil {
			continue
		}
		if r.Size = log.Size(); r.Leads {
			r.Producers = producers(log)
		}
		if of.Count == 1 {
			r.Epochs = epochs(log, r.LogStart, r.LogEnd)
		}
	}
	return all, nil
}

func producers(log replica.Log) []replica.Producer {
	all := slices.Concat(log.OpenTransactions(), log.LatestProducers(maxProducers))
	return all[:min(len(all), maxProducers)]
}

// epochs walks back through the leader epoch cache: an epoch starts where the one before it ends.
func epochs(log replica.Log, logStart, end int64) (chain []Epoch) {
	for epoch := log.LatestEpoch(); epoch >= 0 && len(chain) < maxEpochs; {
		before, start := log.EndOffsetForEpoch(epoch - 1)
		if chain = append(chain, Epoch{epoch, max(start, logStart), end}); start <= logStart {
			break
		}
		epoch, end = before, start
	}
	return chain
}

// Held lists the partitions led by a broker whose last stable offset is furthest behind. It has
// only topics that the viewer may read, as DescribeProducers does.
var Held = defineOnBroker("held", (*Inspector).held)

// HeldPartition is a partition with the open transaction that holds its last stable offset back.
type HeldPartition struct {
	replica.TopicPartition
	LastStable, Behind int64
	Producer           replica.Producer
}

func (i *Inspector) held(_ context.Context, v Viewer) (all []HeldPartition, _ error) {
	access := i.Context(v)
	var s replica.Status
	i.n.Replicas().Each(func(p *replica.Partition) {
		if p.Describe(&s, 0); s.Leads && s.LastStable < s.HighWatermark && access.May(acl.Read, acl.ResourceTopic, p.Topic) {
			all = append(all, HeldPartition{p.Name(), s.LastStable, s.HighWatermark - s.LastStable, replica.Producer{TxnStart: -1}})
		}
	})
	slices.SortStableFunc(all, func(a, b HeldPartition) int { return cmp.Compare(b.Behind, a.Behind) })
	all = firstPage(all)
	for k, h := range all {
		if _, log := i.replica(h.Topic, h.Partition); log != nil {
			if list := log.OpenTransactions(); len(list) > 0 {
				all[k].Producer = list[0]
			}
		}
	}
	return slices.DeleteFunc(all, func(h HeldPartition) bool { return h.Producer.TxnStart < 0 }), nil
}
