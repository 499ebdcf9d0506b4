package inspect

import (
	"cmp"
	"context"
	"sync"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

// This file compares what groups read with the logs. A partition without a commit counts, although Kafka's tools give it no lag.

// GroupLag sums up a group's partitions.
type GroupLag struct {
	// Lag includes the records of subscribed partitions without a commit. It is unknown for a group that reads nothing.
	Lag amount.Count
	// Partitions counts those that the group reads. The next three count those without a commit that hold records, those with an
	// offset beyond the log's end, and those with an offset below its start.
	Partitions                      int
	NoCommit, BeyondEnd, BelowStart int `json:",omitempty"`
}

// lags has what some groups read, and the bounds of those partitions.
type lags struct {
	readings map[string]*group.Reading
	bounds   map[string][]logBounds // by topic and partition; a topic that the viewer may not describe has no entry
	shared   map[sharedPartition]sharedOffset
}

type logBounds struct{ start, end amount.Count }

type sharedPartition struct {
	group string
	replica.TopicPartition
}

type sharedOffset struct{ start, lag int64 }

// maxSharedPartitions bounds the requests that one query makes to the share coordinators. Further partitions have an unknown lag.
const maxSharedPartitions = 5000

// readLags reads the offsets before the logs' ends, so that a sound offset never seems to lie beyond the end.
func (i *Inspector) readLags(ctx context.Context, v Viewer, ids map[string]bool, topic string) (*lags, error) {
	readings, err := Await(ctx, func(done func([]group.Reading)) { i.n.Groups().Readings(ids, topic, done) })
	if err != nil {
		return nil, err
	}
	l := &lags{readings: make(map[string]*group.Reading, len(readings)), bounds: map[string][]logBounds{}}
	access, topics := i.Context(v), i.n.Image().Topics
	for k, r := range readings {
		l.readings[r.Group] = &readings[k]
		for _, t := range r.Topics {
			if l.bounds[t.Topic] == nil && access.May(acl.Describe, acl.ResourceTopic, t.Topic) {
				l.bounds[t.Topic] = make([]logBounds, len(cmp.Or(topics.ByName(t.Topic), new(image.Topic)).Partitions))
			}
		}
	}
	var partitions []Position
	for name, bounds := range l.bounds {
		for index := range bounds {
			partitions = append(partitions, Position{TopicPartition: replica.TopicPartition{Topic: name, Partition: int32(index)}})
		}
	}
	var starts, ends map[replica.TopicPartition]int64
	var asking sync.WaitGroup
	asking.Go(func() { starts = i.offsetsAt(ctx, replica.EarliestTimestamp, partitions) })
	asking.Go(func() { ends = i.offsetsAt(ctx, replica.LatestTimestamp, partitions) })
	asking.Go(func() { l.shared = i.sharedOffsets(ctx, readings, l.bounds) })
	asking.Wait()
	for _, p := range partitions {
		l.bounds[p.Topic][p.Partition] = logBounds{lookUp(starts, p.TopicPartition), lookUp(ends, p.TopicPartition)}
	}
	return l, nil
}

func lookUp(offsets map[replica.TopicPartition]int64, p replica.TopicPartition) amount.Count {
	if offset, ok := offsets[p]; ok {
		return amount.Exactly(offset)
	}
	return amount.Count{}
}

// sharedOffsets leaves out the partitions whose state does not arrive in time.
func (i *Inspector) sharedOffsets(ctx context.Context, readings []group.Reading, bounds map[string][]logBounds) map[sharedPartition]sharedOffset {
	req, left := new(protocol.DescribeShareGroupOffsetsRequest), maxSharedPartitions
	for _, r := range readings {
		if !r.IsShare {
			continue
		}
		var topics []protocol.DescribeShareGroupOffsetsRequestTopic
		for _, t := range r.Topics {
			indexes := make([]int32, min(len(bounds[t.Topic]), left))
			for k := range indexes {
				indexes[k] = int32(k)
			}
			left -= len(indexes)
			topics = append(topics, protocol.DescribeShareGroupOffsetsRequestTopic{TopicName: t.Topic, Partitions: indexes})
		}
		if topics != nil {
			req.Groups = append(req.Groups, protocol.DescribeShareGroupOffsetsRequestGroup{GroupId: r.Group, Topics: topics})
		}
	}
	if req.Groups == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout/2)
	defer cancel()
	resp, err := handle(ctx, i.n.Groups().DescribeShareGroupOffsets, 1, req)
	if err != nil {
		return nil
	}
	all := map[sharedPartition]sharedOffset{}
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					all[sharedPartition{g.GroupId, replica.TopicPartition{Topic: t.TopicName, Partition: p.PartitionIndex}}] = sharedOffset{p.StartOffset, p.Lag}
				}
			}
		}
	}
	return all
}

// sum visits the partitions that a group reads and the viewer may describe. Each is valid until visit returns.
func (l *lags) sum(id string, visit func(*GroupOffset)) (total GroupLag) {
	r := l.readings[id]
	if r == nil {
		return total
	}
	total.Lag = amount.Exactly[int64](0)
	var o GroupOffset
	for _, t := range r.Topics {
		bounds, isVisible := l.bounds[t.Topic]
		total.Lag = total.Lag.PartialIf(!isVisible)
		committed := t.Offsets
		for index, b := range bounds {
			o = GroupOffset{TopicPartition: replica.TopicPartition{Topic: t.Topic, Partition: int32(index)}, LogStart: b.start, End: b.end}
			switch {
			case r.IsShare:
				o.setShared(l.shared, id)
			case len(committed) > 0 && committed[0].Partition == o.Partition:
				o.setCommitted(committed[0].Offset)
				committed = committed[1:]
			default:
				o.setUncommitted()
			}
			total.add(&o, t.IsSubscribed)
			visit(&o)
		}
	}
	if total.Partitions == 0 {
		total.Lag = amount.Count{}
	}
	return total
}

func (g *GroupLag) add(o *GroupOffset, isSubscribed bool) {
	g.Partitions++
	lag := o.Lag
	switch o.Mark {
	case NoCommit:
		if lag.Value() > 0 {
			g.NoCommit++
		}
		if lag.Value() > 0 && !isSubscribed { // its consumers may assign partitions themselves, and not want this one
			lag = amount.Count{}
		}
	case BeyondEnd:
		g.BeyondEnd++
	case BelowStart:
		g.BelowStart++
	case Stuck, Stopped, PassedOver: // only a group's own page finds that out
	}
	g.Lag = g.Lag.Plus(lag)
}

func (o *GroupOffset) setCommitted(offset int64) {
	o.Offset = amount.Exactly(offset)
	if !o.End.IsKnown() {
		return
	}
	o.Lag = amount.Exactly(o.End.Value() - offset)
	switch {
	case offset > o.End.Value():
		o.Mark = BeyondEnd
	case offset < o.LogStart.Value():
		o.Mark, o.Deleted = BelowStart, o.LogStart.Value()-offset
	}
}

func (o *GroupOffset) setUncommitted() {
	o.Mark = NoCommit
	if o.LogStart.IsKnown() && o.End.IsKnown() {
		o.Lag = amount.Exactly(o.End.Value() - o.LogStart.Value())
	}
}

func (o *GroupOffset) setShared(all map[sharedPartition]sharedOffset, id string) {
	switch s, ok := all[sharedPartition{id, o.TopicPartition}]; {
	case !ok:
	case s.start < 0:
		o.setUncommitted()
	default:
		o.Offset, o.Lag = amount.Exactly(s.start), amount.Exactly(s.lag)
		if s.start < o.LogStart.Value() && s.lag >= o.End.Value()-o.LogStart.Value() {
			o.Mark = BelowStart
			o.Deleted = o.LogStart.Value() - s.start
		}
	}
}
