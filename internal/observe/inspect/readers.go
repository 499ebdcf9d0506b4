package inspect

import (
	"cmp"
	"context"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Readers lists a coordinator's groups that have an offset in the partition of Filter.Record.
var Readers = defineOnBroker("sorted-readers", (*Inspector).readers)

// Reader is a group's progress relative to a record.
type Reader struct {
	Group  string
	Offset amount.Count // the committed offset, or a share group's start offset
	Passed bool
	Error  string `json:",omitempty"` // why the offset is unknown
}

// ReaderColumns are those of Readers.
var ReaderColumns = order.Columns[Reader]{
	order.Name("group", func(r *Reader) string { return r.Group }),
	order.Amount("offset", func(r *Reader) amount.Count { return r.Offset }),
}

// readerList collects the readers of a record.
type readerList struct {
	at  Place
	all []Reader
}

func (i *Inspector) readers(ctx context.Context, f Filter) (l Listing[Reader], _ error) {
	groups, err := i.matchingGroups(ctx, f)
	if err != nil {
		return l, err
	}
	var committing, sharing []string
	for _, g := range groups {
		if g.Type == "share" {
			sharing = append(sharing, g.ID)
		} else if g.Offsets > 0 {
			committing = append(committing, g.ID)
		}
	}
	list := readerList{at: f.Record}
	if err := list.addCommitted(ctx, i, committing); err != nil {
		return l, err
	}
	if err := list.addShared(ctx, i, sharing); err != nil {
		return l, err
	}
	return listingOf(ReaderColumns, list.all, f.Page, i.n.Groups().Stats()), nil
}

func (l *readerList) add(group string, offset int64, errorCode int16) {
	if err := kerr.FromCode(errorCode); err != nil {
		l.all = append(l.all, Reader{Group: group, Error: err.Error()})
	} else if offset >= 0 {
		l.all = append(l.all, Reader{Group: group, Offset: amount.Exactly(offset), Passed: offset > l.at.Offset})
	}
}

func (l *readerList) addCommitted(ctx context.Context, i *Inspector, groups []string) error {
	if len(groups) == 0 {
		return nil
	}
	req := protocol.NewOffsetFetchRequest()
	for _, id := range groups {
		topics := []protocol.OffsetFetchRequestTopics{{Name: l.at.Topic, PartitionIndexes: []int32{l.at.Partition}}}
		req.Groups = append(req.Groups, protocol.OffsetFetchRequestGroup{GroupId: id, MemberEpoch: -1, Topics: topics})
	}
	resp, err := handle(ctx, i.n.Groups().OffsetFetch, 9, req)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if len(g.Topics) == 0 || len(g.Topics[0].Partitions) == 0 {
			l.add(g.GroupId, -1, g.ErrorCode)
			continue
		}
		p := g.Topics[0].Partitions[0]
		l.add(g.GroupId, p.CommittedOffset, cmp.Or(g.ErrorCode, p.ErrorCode))
	}
	return nil
}

func (l *readerList) addShared(ctx context.Context, i *Inspector, groups []string) error {
	if len(groups) == 0 {
		return nil
	}
	req := new(protocol.DescribeShareGroupOffsetsRequest)
	for _, id := range groups {
		topics := []protocol.DescribeShareGroupOffsetsRequestTopic{{TopicName: l.at.Topic, Partitions: []int32{l.at.Partition}}}
		req.Groups = append(req.Groups, protocol.DescribeShareGroupOffsetsRequestGroup{GroupId: id, Topics: topics})
	}
	resp, err := handle(ctx, i.n.Groups().DescribeShareGroupOffsets, 1, req)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if len(g.Topics) == 0 || len(g.Topics[0].Partitions) == 0 {
			l.add(g.GroupId, -1, g.ErrorCode)
			continue
		}
		p := g.Topics[0].Partitions[0]
		l.add(g.GroupId, p.StartOffset, cmp.Or(g.ErrorCode, p.ErrorCode))
	}
	return nil
}
