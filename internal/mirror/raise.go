package mirror

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// The log start offset follows the source's at once, and the group offsets some seconds later. If the source deletes
// records soon after they are read, a failover therefore finds offsets below the log start. With
// auto.offset.reset=latest their groups would skip the whole log, so every coordinator raises them to the start.

const (
	// raisePatience is for how long a failover waits for a coordinator. Producers must not depend on one.
	raisePatience = 15 * time.Second
	raiseRetry    = 500 * time.Millisecond
)

// noteStarts stores the log start offsets of sealed partitions, and reports whether any is higher than before.
func (p *promotion) noteStarts(partitions []mirrorapi.Partition) (isHigher bool) {
	for _, part := range partitions {
		if part.Start > p.starts[part.Topic][part.Partition] {
			if p.starts[part.Topic] == nil {
				p.starts[part.Topic] = map[int32]int64{}
			}
			p.starts[part.Topic][part.Partition], isHigher = part.Start, true
		}
	}
	return isHigher
}

// raiseGroups has every coordinator raise the offsets to p.starts. It retries for raisePatience, and notes the outcome.
func (p *promotion) raiseGroups() {
	s := p.m.s
	deadline := s.Env.Monotonic() + raisePatience
	for {
		q := mirrorapi.Query{Mirror: p.Mirror, Offset: s.img.Provenance.Offset, Starts: p.starts}
		result, err := s.askCoordinators(p.tk, q, deadline-s.Env.Monotonic())
		p.noteAbout("Groups", result.Raised, "had offsets of records that the source has deleted, and continue at the log start.")
		p.noteAbout("Groups", result.InUse, "have members here, and keep offsets below the log start. Start their consumers with auto.offset.reset=earliest.")
		if err == nil {
			return
		}
		if s.Env.Monotonic()+2*raiseRetry >= deadline {
			p.m.logger.Warn("Cannot check all group offsets for a failover; some may be below the log start, so start consumers with auto.offset.reset=earliest", "cause", err)
			p.progress.Notes = append(p.progress.Notes, fmt.Sprintf("Some groups may have offsets below the log start, since they could not be checked: %v. "+
				"Start their consumers with auto.offset.reset=earliest.", err))
			return
		}
		p.tk.Pause(raiseRetry, "raise group offsets")
	}
}

func (c *groupCopy) raiseGroup(tk *task.Task, group string) error {
	if c.isShareGroup(group) { // which goes on at the log start by itself
		return nil
	}
	isSealed := func(name string) bool {
		t := c.m.topics[name]
		return c.starts[name] != nil && t != nil && t.Phase == mirrorledger.Sealed
	}
	// A group with members refuses the commit and is only named, so its transactions must not delay the failover.
	commits, err := c.readLocal(tk, group, !source.HasMembers(c.local[group].GroupState), isSealed)
	if err != nil {
		return err
	}
	raised := map[source.Partition]source.Commit{}
	for name, commit := range commits {
		// A commit with one of the mirror's leader epochs is no copy: its consumer has fallen behind here.
		start := c.starts[name.Topic][name.Index]
		if commit.Offset < start && commit.LeaderEpoch < c.m.topics[name.Topic].FirstEpoch {
			commit.Offset = start
			raised[name] = commit
		}
	}
	err = c.send(tk, group, false /* isShare */, raised)
	switch {
	case slices.Contains(c.result.InUse, group):
		c.m.logger.Warn("A group with members keeps offsets below the log start after a failover; start its consumers with auto.offset.reset=earliest", "group", group)
	case err == nil && len(raised) > 0:
		c.result.Raised = append(c.result.Raised, group)
		c.m.logger.Warn("Raised a group's offsets to the log start for a failover; the source had deleted the records at its copied offsets", "group", group)
	}
	return err
}
