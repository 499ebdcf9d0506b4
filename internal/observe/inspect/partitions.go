package inspect

import (
	"context"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica"
)

// Topics sums up a broker's replicas of up to PageSize topics, or without names those of all topics.
var Topics = defineOnBroker("topics", (*Inspector).topics)

// TopicUsage is the share of one broker in a topic.
type TopicUsage struct {
	Size int64
	Logs int // the replicas that Size includes
}

func (i *Inspector) topics(_ context.Context, names []string) (map[string]TopicUsage, error) {
	usage, topics := map[string]TopicUsage{}, i.n.Image().Topics
	if len(names) == 0 {
		for t := range topics.All() {
			if u := i.sizeOf(t); u.Logs > 0 {
				usage[t.Name] = u
			}
		}
	}
	for _, name := range firstPage(names) {
		if t := topics.ByName(name); t != nil {
			usage[name] = i.sizeOf(t)
		}
	}
	return usage, nil
}

func (i *Inspector) sizeOf(t *image.Topic) (u TopicUsage) {
	for index, state := range t.Partitions {
		if !state.HasReplica(i.n.ID()) {
			continue
		}
		if _, log := i.replica(t.Name, int32(index)); log != nil {
			u.Size += log.Size()
			u.Logs++
		}
	}
	return u
}

// Extents describes the logs that a broker leads among some partitions, by index.
var Extents = defineOnBroker("extents", (*Inspector).extents)

// Partitions are up to PageSize partitions of a topic, or without indexes all of them.
type Partitions struct {
	Topic   string
	Indexes []int32
}

// Extent is the committed offsets and the local size of a leader's log.
type Extent struct{ LogStart, HighWatermark, Size int64 }

func (i *Inspector) extents(_ context.Context, of Partitions) (map[int32]Extent, error) {
	all := map[int32]Extent{}
	for index, log := range i.ledLogs(of) {
		all[index] = Extent{log.StartOffset(), log.HighWatermark(), log.Size()}
	}
	return all, nil
}

// ledLogs returns the logs of those partitions that the broker leads.
func (i *Inspector) ledLogs(of Partitions) map[int32]replica.Log {
	indexes := firstPage(of.Indexes)
	if t := i.n.Image().Topics.ByName(of.Topic); t != nil && len(indexes) == 0 {
		for index := range t.Partitions {
			indexes = append(indexes, int32(index))
		}
	}
	logs := map[int32]replica.Log{}
	for _, index := range indexes {
		if log, err := i.leaderLog(of.Topic, index); err == nil {
			logs[index] = log
		}
	}
	return logs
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
}

// Epoch is the offsets that were written in a leader epoch.
type Epoch struct {
	Epoch      int32
	Start, End int64
}

const maxEpochs = 12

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
		r.Size = log.Size()
		if of.Count == 1 {
			r.Epochs = epochs(log, r.LogStart, r.LogEnd)
		}
	}
	return all, nil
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
