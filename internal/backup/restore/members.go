package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// checkMembers refuses a restore whose groups have members. Their coordinators would take no offsets, and the
// members would begin the new topics where auto.offset.reset tells them to. The promotion checks again, so only a
// dry run fails if the groups cannot be listed.
func (r *run) checkMembers() error {
	if r.plan.IsResumed || len(r.plan.Groups) == 0 {
		return nil
	}
	active, err := r.activeGroups()
	switch {
	case len(active) > 0:
		return fmt.Errorf("%d of the restored groups have members in the cluster, such as %q; stop their consumers, or leave them out with --groups",
			len(active), slices.Min(slices.Collect(maps.Keys(active))))
	case err != nil && r.DryRun:
		return fmt.Errorf("cannot check that the groups have no members; if a broker has just failed, try again in a few seconds: %w", err)
	}
	return nil
}

func (r *run) activeGroups() (map[string]bool, error) {
	metadata, err := r.metadata([]string{})
	if err != nil {
		return nil, err
	}
	groups, listErr := task.Await(r.task, func(done func([]source.Group, error)) { r.cluster.Groups(metadata, r.Groups, done) })
	groups = slices.DeleteFunc(groups, func(g source.Group) bool { return r.plan.Groups[g.ID] == nil || len(r.plan.Groups[g.ID].Offsets) == 0 })
	active, err := task.Await(r.task, func(done func(map[string]bool, error)) { r.cluster.Active(metadata, groups, done) })
	return active, cmp.Or(listErr, err)
}
