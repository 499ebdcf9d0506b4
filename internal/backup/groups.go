package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

const (
	offsetsTopic = "__consumer_offsets"
	// missingGrace is how long a group stays in the checkpoints after its last listing. No broker lists a group
	// while it changes its coordinator.
	missingGrace = 5 * time.Minute
	// commitPolls, with a pause that rises to 20 ms, wait up to a third of a second for commit markers.
	commitPolls = 25
)

// readGroups gives the checkpoint the groups' offsets and settings. A group that it cannot read keeps its
// earlier offsets, from which its consumers repeat records and skip none.
func (r *round) readGroups() {
	state := &r.checkpoint.State
	listed, listErr := task.Await(r.task, func(done func([]source.Group, error)) { r.cluster.Groups(r.metadata, r.Groups, done) })
	known := slices.DeleteFunc(state.Groups.Keys(), func(id string) bool { return state.Groups[id].IsShare || !r.Groups.MatchString(id) })
	idle, idleErr := task.Await(r.task, func(done func([]source.Group, error)) { r.cluster.FindUnlisted(r.metadata, known, listed, done) })
	listed = append(listed, idle...)
	listErr = cmp.Or(listErr, idleErr, r.checkCoordinators())
	commits, _ := task.Await(r.task, func(done func(map[string]source.Commits, error)) {
		isWanted := func(topic string) bool { return state.Topics[topic] != nil }
		r.cluster.Commits(r.metadata, listed, false /* stable */, isWanted, func(all map[string]source.Commits) { done(all, nil) })
	})
	settings, settingsErr := task.Await(r.task, func(done func(map[string]map[string]string, error)) {
		r.cluster.GroupSettings(r.metadata, r.Groups, done)
	})
	if err := r.awaitCommits(); err != nil {
		r.isRead(archive.Groups, err)
		return
	}
	groups, failure := archive.Table[archive.Group]{}, listErr
	for _, g := range listed {
		old, read := state.Groups[g.ID], commits[g.ID]
		if failure = cmp.Or(failure, read.Err); read.Err == nil {
			groups[g.ID] = &archive.Group{IsShare: g.IsShare, Offsets: r.offsetsOf(read)}
		} else if old != nil {
			groups[g.ID] = &archive.Group{IsShare: old.IsShare, Offsets: old.Offsets}
		}
	}
	for id, old := range state.Groups {
		since := cmp.Or(old.MissingMs, r.checkpoint.FromMs)
		isAway := listErr != nil || r.checkpoint.FromMs-since < missingGrace.Milliseconds()
		if groups[id] == nil && len(old.Offsets) > 0 && isAway && r.Groups.MatchString(id) {
			groups[id] = &archive.Group{IsShare: old.IsShare, Offsets: old.Offsets, MissingMs: since}
		}
		if _, isRead := settings[id]; !isRead && settingsErr != nil && len(old.Settings) > 0 {
			settings[id] = old.Settings
		}
	}
	for id, own := range settings {
		if len(own) > 0 {
			groups[id] = cmp.Or(groups[id], &archive.Group{})
			groups[id].Settings = own
		}
	}
	maps.DeleteFunc(groups, func(_ string, g *archive.Group) bool { return len(g.Offsets)+len(g.Settings) == 0 })
	state.Groups = groups
	r.isRead(archive.Groups, failure)
	r.isRead(archive.GroupSettings, settingsErr)
}

// checkCoordinators fails if some groups have no coordinator. The other brokers then list theirs without an error.
func (r *round) checkCoordinators() error {
	if t := r.metadata.Topics[offsetsTopic]; t != nil && !r.SkipsGroups {
		if i := slices.IndexFunc(t.Leaders, func(l source.Leader) bool { return l.Addr == "" }); i >= 0 {
			return fmt.Errorf("%s-%d has no leader, so no broker lists its groups", offsetsTopic, i)
		}
	}
	return nil
}

func (r *round) offsetsOf(read source.Commits) (offsets map[string]archive.Offset) {
	if len(read.Offsets) > 0 {
		offsets = make(map[string]archive.Offset, len(read.Offsets))
	}
	for p, commit := range read.Offsets {
		offsets[archive.PartitionKey(r.checkpoint.State.Topics[p.Topic].ID, p.Index)] = archive.Offset{Offset: commit.Offset, Metadata: commit.Metadata}
	}
	return offsets
}

func (r *round) listTransactions() (committing map[int64]bool, _ error) {
	return task.Await(r.task, func(done func(map[int64]bool, error)) { r.cluster.Committing(r.metadata, done) })
}

// awaitCommits waits until the transactions that are being committed have all their markers. One of them may
// have moved a group's offset already. If the checkpoint aborted its output, the group would skip that input.
func (r *round) awaitCommits() error {
	waiting, err := r.listTransactions()
	r.hasTransactions = len(waiting) > 0
	for poll := 0; err == nil; poll++ {
		if maps.DeleteFunc(waiting, func(_ int64, isCommitting bool) bool { return !isCommitting }); len(waiting) == 0 {
			return nil
		}
		if poll == commitPolls {
			return errors.New("a transaction waits for its commit markers")
		}
		r.task.Sleep(duration.Millis(min(poll, 20)))
		var now map[int64]bool
		now, err = r.listTransactions()
		for id := range waiting {
			isCommitting, isListed := now[id]
			waiting[id] = isCommitting || !isListed // its coordinator is changing
		}
	}
	return err
}
