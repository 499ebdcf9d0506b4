package cutover

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// What a coordinator knows of its last copy of an offset, if not the offset itself.
const (
	// CopyUnknown means that another coordinator may have copied one.
	CopyUnknown int64 = -1
	// NeverCopied means that the group had no offset for the partition when the coordinator last looked.
	NeverCopied int64 = -2
)

// Evidence is what shows who has written an offset at the destination.
type Evidence struct {
	Offset int64
	// LeaderEpoch is -1 in a copy, and in the commits of some clients.
	LeaderEpoch int32
	// LastCopy is an offset, CopyUnknown or NeverCopied.
	LastCopy int64
	// IsRewound is set if the source's offset is below LastCopy.
	IsRewound bool
	// IsUsed is set if the group has had members at the destination.
	IsUsed bool
	// IsFailback is set if the partition was cut at offset Cut, and has copied from leader epoch FirstEpoch on.
	IsFailback bool
	Cut        int64
	FirstEpoch int32
}

// Writer returns who has written the offset. A member that has joined and read nothing leaves a copy a copy.
func (e Evidence) Writer() mirrorapi.Writer {
	hasMoved := e.LastCopy >= 0 && e.LastCopy != e.Offset
	switch {
	case e.LastCopy == e.Offset:
		return mirrorapi.ByMirror
	case e.IsFailback: // only its leader epoch proves that a commit beyond the cut is not of an unmirrored record
		if e.LeaderEpoch >= e.FirstEpoch || hasMoved && e.Offset <= e.Cut {
			return mirrorapi.ByConsumer
		}
		return mirrorapi.ByMirror
	case hasMoved && e.IsRewound: // the consumer has started beyond records that the group is to read again
		return mirrorapi.ByUnknown
	case hasMoved:
		return mirrorapi.ByConsumer
	case e.LastCopy == NeverCopied: // the consumer has started where auto.offset.reset told it to
		return mirrorapi.ByUnknown
	case e.LeaderEpoch >= 0:
		return mirrorapi.ByConsumer
	case e.IsUsed:
		return mirrorapi.ByUnknown
	}
	return mirrorapi.ByMirror
}

// MayOverwrite reports whether a mirror may replace a group's offset by the source's. Consumers that have moved to the
// destination keep their progress, also while they are stopped, so only a copy ever moves back.
func MayOverwrite(o mirrorapi.GroupOffset) bool {
	return o.Source >= 0 && (o.Destination < 0 || o.Writer == mirrorapi.ByMirror || o.Source > o.Destination)
}

// verdict is what follows from a group's two offsets of a partition.
type verdict int8

const (
	missing     verdict = iota // only the source has one
	behind                     // the group would repeat records, or skip those that are deleted
	ahead                      // it would skip records
	redelivered                // a share group has processed records beyond its start offset
	moved                      // it has read further at the destination
	begun                      // it has read a partition at the destination for which the source has no offset
	beyondEnd                  // the source's offset is beyond the last record
	expired                    // the source no longer has the offset that was copied
	equal
)

// blocks reports whether the group would skip or repeat records.
func (v verdict) blocks() bool {
	switch v {
	case missing, behind, ahead, redelivered:
		return true
	case moved, begun, beyondEnd, expired, equal:
	}
	return false
}

// tally is the first offset of a group with some verdict, and how many have it.
type tally struct {
	first  mirrorapi.GroupOffset
	want   int64
	count  int
	blocks bool
}

func (c *comparison) compareGroups() {
	switch {
	case c.Purpose == FailingOver && c.OffsetsAgeMs >= 0 && c.isCopying():
		c.about(mirrorapi.KindOffsets, "", "").warn("expect consumers to repeat records", "some group offsets were last copied %s ago or earlier", seconds(c.OffsetsAgeMs))
	case c.GroupsUnread != "":
		c.about(mirrorapi.KindOffsets, "", "").block("remove the cause", "not all groups were compared: %s", c.GroupsUnread)
	}
	for _, g := range c.Groups {
		c.compareGroup(g)
	}
}

func (c *comparison) compareGroup(g mirrorapi.Group) {
	if g.Unreadable != "" {
		// A group that only has commits of its own may never have existed at the source.
		matters := g.IsListed || g.WasCopied && c.isCopying()
		for _, o := range g.Offsets {
			t := c.topics[o.Topic]
			matters = matters || t != nil && c.mustMatch(t) && o.Writer != mirrorapi.ByConsumer
		}
		c.about(mirrorapi.KindOffsets, "", g.ID).add(matters, "remove the cause, or change the groups with "+c.command("alter")+" --groups", "%s", g.Unreadable)
		return
	}
	var tallies [equal]tally
	var readsCopy bool
	for _, o := range g.Offsets {
		t := c.topics[o.Topic]
		if t == nil || int(o.Partition) >= min(len(t.Source), len(t.Destination)) {
			continue // the topic has a finding of its own
		}
		readsCopy = readsCopy || t.State == Copying && o.Source >= 0
		if v, want := c.judge(g, o, t); v != equal {
			blocks := v.blocks() && c.mustMatch(t)
			if tallies[v].count++; tallies[v].count == 1 || blocks && !tallies[v].blocks {
				tallies[v].first, tallies[v].want, tallies[v].blocks = o, want, blocks
			}
		}
	}
	if g.IsActive && readsCopy {
		c.about(mirrorapi.KindConsumers, "", g.ID).block("stop its consumers there", "group %q has members at the source", g.ID)
	} else if g.IsCommitting && readsCopy {
		c.about(mirrorapi.KindConsumers, "", g.ID).warn("if a consumer with assigned partitions still runs there, stop it",
			"group %q has no members at the source, but has recently committed offsets there", g.ID)
	}
	for v, t := range tallies {
		if t.count > 0 {
			c.reportOffsets(g, verdict(v), t)
		}
	}
}

// judge returns the verdict on an offset, and the offset that the destination should have.
func (c *comparison) judge(g mirrorapi.Group, o mirrorapi.GroupOffset, t *Topic) (_ verdict, want int64) {
	if o.Source < 0 {
		if o.Writer == mirrorapi.ByMirror && t.State == Copying {
			return expired, -1
		}
		if g.IsListed && o.Destination > 0 && t.State == Copying {
			return begun, -1
		}
		return equal, -1
	}
	end := t.Source[o.Partition].HighWatermark
	if want = o.Source; end >= 0 {
		want = min(want, end)
	}
	// A copy is lowered to the destination's high watermark, and a partition that lags has a finding of its own.
	least := want
	if t.State == Copying {
		least = min(want, max(t.Destination[o.Partition].HighWatermark, 0))
	}
	if c.Purpose == Planning && t.State == Copying && !g.IsInUse && g.Uncopied == "" && MayOverwrite(o) {
		o.Destination = want
	}
	// A group below the log start continues there at the earliest, and no reset can set it lower.
	start := t.Destination[o.Partition].Start
	isBelowStart := want < start
	want = max(want, start)
	switch {
	case o.Destination < 0:
		return missing, want
	case isBelowStart && o.Destination <= start:
		return equal, want
	case o.Destination < least:
		return behind, want
	case o.Destination > want && t.isWritable() && (o.Writer == mirrorapi.ByConsumer || o.Destination > end):
		return equal, want
	case o.Destination > want && o.Writer == mirrorapi.ByConsumer:
		return moved, want
	case o.Destination > want:
		return ahead, want
	case o.Unfinished != nil && *o.Unfinished < end-o.Source && t.State == Copying:
		return redelivered, end - o.Source - *o.Unfinished
	case o.Source > want && t.State == Copying:
		return beyondEnd, want
	}
	return equal, want
}

func (c *comparison) reportOffsets(g mirrorapi.Group, v verdict, t tally) {
	o, tool := t.first, "consumer-groups"
	if g.IsShare {
		tool = "share-groups"
	}
	name, more := fmt.Sprintf("%s-%d", o.Topic, o.Partition), andMore(t.count, "partitions")
	reset := fmt.Sprintf("ottla %s --reset-offsets --execute --group %s --topic %s:%d --to-offset %d", tool, ShellWord(g.ID), o.Topic, o.Partition, t.want)
	forget := fmt.Sprintf("ottla %s --delete-offsets --group %s --topic %s", tool, ShellWord(g.ID), o.Topic)
	remedy := "set it at the destination with " + reset
	switch mayCopy := c.topics[o.Topic].State == Copying && MayOverwrite(o); {
	case mayCopy && g.IsInUse:
		remedy = "it has members at the destination, so stop its consumers there for a moment"
	case mayCopy && g.Uncopied != "":
		remedy = "remove the cause: " + g.Uncopied
	}
	about := c.about(mirrorapi.KindOffsets, o.Topic, g.ID)
	if v == ahead && o.Writer == mirrorapi.ByUnknown {
		accept := "use --accept offsets"
		if c.topics[o.Topic].isWritable() {
			accept = c.accepting(mirrorapi.KindOffsets)
		}
		remedy = "if its consumers have read that far, " + accept + "; otherwise " + remedy
	}
	both := fmt.Sprintf("group %q is at offset %d of %s at the destination, and at %d at the source", g.ID, o.Destination, name, o.Source)
	switch v {
	case missing:
		about.add(t.blocks, remedy, "group %q has no offset for %s at the destination, and is at %d at the source%s", g.ID, name, o.Source, more)
	case behind:
		about.add(t.blocks, remedy, "%s, so it would repeat records, or skip some if its offset is out of range%s", both, more)
	case ahead:
		about.add(t.blocks, remedy, "%s, so it would skip records%s", both, more)
	case moved:
		about.warn("if that was only a test, run "+reset, "%s, since its consumers have read on at the destination%s", both, more)
	case redelivered:
		c.about(mirrorapi.KindRedelivery, o.Topic, g.ID).block("let its consumers finish all records at the source, or use --accept redelivery",
			"share group %q has processed %d records of %s beyond its start offset %d, and would get them again%s", g.ID, t.want, name, o.Source, more)
	case begun:
		about.warn("if that was only a test, run "+forget+"; the mirror then copies the source's offsets again",
			"group %q is at offset %d of %s at the destination, and has no offset for it at the source%s", g.ID, o.Destination, name, more)
	case beyondEnd:
		about.warn("it continues after that record", "group %q has committed offset %d of %s, beyond the last record%s", g.ID, o.Source, name, more)
	case expired:
		about.warn("to let it start afresh, run "+forget, "group %q keeps the copied offset %d of %s, which the source no longer has%s", g.ID, o.Destination, name, more)
	case equal:
	}
}
