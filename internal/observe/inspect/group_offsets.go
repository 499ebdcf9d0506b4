package inspect

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/order"
	"github.com/ottla-io/ottla/internal/replica"
)

// Mark says what is unusual about a group's position in a partition.
type Mark string

// The marks, the worst first.
const (
	Stuck      Mark = "stuck"
	Stopped    Mark = "has stopped" // Stuck, for a share group
	BeyondEnd  Mark = "beyond the end"
	BelowStart Mark = "records deleted"
	PassedOver Mark = "stands still"
	NoCommit   Mark = "no commit"
)

// GroupOffset is how far a group has read a partition.
type GroupOffset struct {
	replica.TopicPartition
	Mark Mark `json:",omitempty"`
	// Offset is the committed offset, or a share group's start offset. Without one, Lag counts all offsets of the log.
	Offset, LogStart, End, Lag amount.Count
	Deleted                    int64 `json:",omitempty"` // the offsets from Offset to LogStart
	// Waited is the time for which the next record to read has been on its leader.
	Waited amount.Of[time.Duration]
	// Owners counts the members that have the partition, and Owner is the first of them. Only a share group has several.
	Owners int
	Owner  condition.Owner `json:",omitzero"`
}

// severity does not rank a missing commit, which only matters as much as the lag that it leaves.
func (o *GroupOffset) severity() int {
	return slices.Index([]Mark{PassedOver, BelowStart, BeyondEnd, Stopped, Stuck}, o.Mark)
}

// WorstFirst is the order of a group's offsets that starts with those that are marked, and goes on by lag.
const WorstFirst order.By = "state"

// OffsetColumns are those of GroupDetail.Offsets.
var OffsetColumns = order.Columns[GroupOffset]{
	order.Func("partition", func(a, b *GroupOffset) int { return ComparePartitions(a.TopicPartition, b.TopicPartition) }),
	order.Func(WorstFirst.Key(), func(a, b *GroupOffset) int {
		isUnknown := func(o *GroupOffset) int { return slices.Index([]bool{true, false}, o.Lag.IsKnown()) }
		return cmp.Or(cmp.Compare(b.severity(), a.severity()), cmp.Compare(isUnknown(b), isUnknown(a)), amount.Compare(b.Lag, a.Lag))
	}),
	order.Lag("lag", func(o *GroupOffset) amount.Count { return o.Lag }),
	order.Amount("waited", func(o *GroupOffset) amount.Of[time.Duration] { return o.Waited }),
	order.Func("owner", func(a, b *GroupOffset) int {
		return cmp.Or(cmp.Compare(a.Owner.Client, b.Owner.Client), cmp.Compare(a.Owner.Member, b.Owner.Member))
	}),
	order.Amount("offset", func(o *GroupOffset) amount.Count { return o.Offset }),
	order.Amount("end", func(o *GroupOffset) amount.Count { return o.End }),
}

// ComparePartitions puts orders-9 before orders-10.
func ComparePartitions(a, b replica.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// offsets adds the group's lag and progress, and a page of its offsets.
func (d *groupDescriber) offsets(ctx context.Context) error {
	var surveying sync.WaitGroup
	surveying.Go(func() { d.out.Progress = d.groupProgress(ctx) })
	lags, err := d.readLags(ctx, d.Viewer, map[string]bool{d.ID: true}, "")
	surveying.Wait()
	if err != nil {
		return err
	}
	var all []GroupOffset
	d.out.GroupLag = lags.sum(d.ID, func(o *GroupOffset) { all = append(all, d.annotate(*o)) })
	d.out.OffsetCount = len(all)
	isByAge := d.Offsets.By.Key() == "waited"
	if isByAge {
		d.addAges(ctx, all)
	}
	d.out.Offsets = PageOf(OffsetColumns, all, d.Offsets)
	if !isByAge {
		d.addAges(ctx, d.out.Offsets)
	}
	return nil
}

func (d *groupDescriber) groupProgress(ctx context.Context) *condition.GroupProgress {
	ctx, cancel := context.WithTimeout(ctx, Timeout*6/10) // the page is useful without it
	defer cancel()
	survey, err := Progress.local(ctx, d.Inspector, ProgressOf{Viewer: d.Viewer, ID: d.ID})
	if err != nil || len(survey.Groups) == 0 {
		return nil
	}
	if d.out.MembersHidden {
		hideMembers(&survey.Groups[0])
	}
	return &survey.Groups[0]
}

// hideMembers removes the ids, the addresses and the words of a group's members.
func hideMembers(g *condition.GroupProgress) {
	g.LastReason = ""
	for k := range g.Backlogs {
		g.Backlogs[k].Owner = condition.Owner{}
	}
	for k := range g.Waits {
		g.Waits[k].Member = condition.Owner{}
	}
	for k, d := range g.Dropouts {
		g.Dropouts[k] = condition.Dropout{Count: d.Count, HasLeft: d.HasLeft, MaxPoll: d.MaxPoll}
	}
	if g.Queue != nil {
		for k := range g.Queue.Holds {
			g.Queue.Holds[k].Worker = condition.Owner{}
		}
	}
}

// annotate adds the owner, and whether the group is stuck there.
func (d *groupDescriber) annotate(o GroupOffset) GroupOffset {
	if owners := d.owners[o.TopicPartition]; len(owners) > 0 {
		m := d.out.Members[owners[0]]
		o.Owners, o.Owner = len(owners), condition.Owner{Member: m.ID, Client: m.ClientID, Host: m.Host}
	}
	for _, b := range cmp.Or(d.out.Progress, new(condition.GroupProgress)).Backlogs {
		switch {
		case placeOf(b).TopicPartition != o.TopicPartition:
		case b.IsStuck && d.out.Progress.Queue != nil:
			o.Mark = Stopped
		case b.IsStuck:
			o.Mark = Stuck
		case b.IsPassedOver() && o.Mark == "" && d.out.Progress.Queue == nil:
			o.Mark = PassedOver
		}
	}
	return o
}

// maxAges bounds the reads of the logs for one page. Further partitions have an unknown age.
const maxAges = 5000

func (d *groupDescriber) addAges(ctx context.Context, all []GroupOffset) {
	next := func(o GroupOffset) Place { return Place{o.TopicPartition, o.Offset.Value()} }
	var places []Place
	var topics []string
	for _, o := range all {
		if o.Lag.Value() > 0 && len(places) < maxAges {
			places, topics = append(places, next(o)), append(topics, o.Topic)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout/4)
	defer cancel()
	ages := d.Ages(ctx, d.leadersOf(slices.Compact(topics)), places)
	for k, o := range all {
		all[k].Waited = amount.AtLeast(ages[next(o)])
	}
}
