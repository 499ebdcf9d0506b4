package inspect

import (
	"context"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/samples"
)

// This file counts the unhealthy partitions for a sample, by the rule with which ottla health counts them.

// partitions returns nil while the node's metadata may be stale. An active controller appends a record twice a second, so
// metadata that is still at the last sample's offset is stale, unless this node is that controller.
func (s *sampler) partitions(img *image.Image, lastOffset int64) *samples.Partitions {
	leader := s.n.Quorum().LeaderAndEpoch().LeaderID
	isStill := img.Provenance.Offset == lastOffset && leader != s.n.ID()
	if img == image.Empty || leader < 0 || isStill {
		return nil
	}
	if s.countedIn == nil || s.countedIn.Topics != img.Topics || s.countedIn.Configs != img.Configs {
		s.counted = s.i.countUnhealthy(img)
	}
	s.countedIn = img
	s.counted.Offset = img.Provenance.Offset
	return new(s.counted)
}

func (i *Inspector) countUnhealthy(img *image.Image) samples.Partitions {
	c := samples.Partitions{OutOfSyncOn: map[int32]int64{}}
	for t := range img.Topics.All() {
		states := i.stateCounter(img, t.Name, &c.States)
		for _, p := range t.Partitions {
			states.add(p)
			for _, id := range p.Replicas {
				if !slices.Contains(p.ISR, id) {
					c.OutOfSyncOn[id]++
				}
			}
		}
	}
	c.OutOfSync = c.OutOfSyncOn[i.n.ID()]
	return c
}

// stateCounter counts partitions of one topic.
type stateCounter struct {
	i      *Inspector
	img    *image.Image
	topic  string
	minISR int // 0 until a partition needs it
	counts *samples.States
}

func (i *Inspector) stateCounter(img *image.Image, topic string, counts *samples.States) stateCounter {
	return stateCounter{i: i, img: img, topic: topic, counts: counts}
}

func (c *stateCounter) add(p *image.Partition) {
	if c.minISR == 0 && len(p.ISR) < len(p.Replicas) {
		c.minISR = c.i.MinISR(c.img, c.topic)
	}
	switch diagnosis.PartitionState(p, explain.MinISR{}, c.minISR) {
	case diagnosis.Offline:
		c.counts.Offline++
	case diagnosis.UnderMinISR:
		c.counts.UnderMinISR++
		c.counts.UnderReplicated++
	case diagnosis.UnderReplicated:
		c.counts.UnderReplicated++
	}
}

// MinISR returns a topic's min.insync.replicas, with this node's setting as the default.
func (i *Inspector) MinISR(img *image.Image, topic string) int {
	return img.Configs.Topic(i.n.Config(), topic).Int("min.insync.replicas")
}

// ledPartitions are partitions that a broker believes to lead.
type ledPartitions struct {
	Broker     int32
	Partitions condition.Partitions
}

// ledCount counts those of them that it leads as of a metadata offset.
type ledCount struct {
	Offset, Count int64
	samples.States
}

var stillLed = define("still-led", func(i *Inspector, _ context.Context, led ledPartitions) (ledCount, error) {
	return i.countLed(led), nil
})

func (i *Inspector) countLed(led ledPartitions) ledCount {
	img := i.n.Image()
	c := ledCount{Offset: img.Provenance.Offset}
	for topic, indexes := range led.Partitions {
		states := i.stateCounter(img, topic, &c.States)
		for _, index := range indexes {
			if p := img.Topics.Partition(topic, index); p != nil && p.Leader == led.Broker {
				c.Count++
				states.add(p)
			}
		}
	}
	return c
}

// recountUnwritable asks the voters, because a broker whose disk hangs does not learn that it has lost most of its leaderships.
func (s *sampler) recountUnwritable(end time.Duration, led ledPartitions, newest ledCount) {
	ctx, cancel := context.WithTimeout(context.Background(), Timeout/2) // a console reads the sample a second after its end
	defer cancel()
	for _, reply := range stillLed.AskAll(ctx, s.i, s.n.Quorum().Voters().IDs(), led) {
		if reply.Err == nil && reply.Value.Offset > newest.Offset {
			newest = reply.Value
		}
	}
	s.ring.SetUnwritable(end, newest.Count, newest.States)
}
