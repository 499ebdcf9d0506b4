package mirror

import (
	"maps"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/aclplan"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/uuid"
)

// maxListedACLs bounds each list of ACLs in a plan.
const maxListedACLs = 1000

// localACLs returns this cluster's ACLs, and which are the copies of the mirror with that owner.
func (s *Service) localACLs(owner uuid.UUID) aclplan.Local {
	all := aclplan.Local{}
	for r := range s.img.ACLs.All() {
		b := acl.Binding{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType,
			Principal: r.Principal, Host: r.Host, Operation: r.Operation, Permission: r.PermissionType,
		}
		all[b] = all[b] || mirrorledger.IsCopy(owner, r.Id)
	}
	return all
}

// copiedACLs counts the mirror's copies.
func (m *mirror) copiedACLs() (n int) {
	if m.def.ACLOwner.IsZero() {
		return 0
	}
	for r := range m.s.img.ACLs.All() {
		if mirrorledger.IsCopy(m.def.ACLOwner, r.Id) {
			n++
		}
	}
	return n
}

func (s *Service) readACLs(tk *task.Task, l *link, metadata *source.Metadata) (*aclplan.Source, error) {
	all, err := l.acls(tk, metadata)
	return aclplan.NewSource(all, s.img.Features.MetadataVersion().CIDRACLs()), err
}

// addGroups adds the groups that match a pattern, have ACLs, and have offsets in a followed topic. It
// leaves the others out, since a group of that name here may have nothing to do with the mirror.
func addGroups(tk *task.Task, l *link, metadata *source.Metadata, pattern *regexp.Regexp, acls *aclplan.Source, modes map[aclplan.Resource]aclplan.Mode) error {
	groups, listErr := l.groups(tk, metadata, pattern)
	groups = slices.DeleteFunc(groups, func(g source.Group) bool {
		r := aclplan.Group(g.ID)
		return modes[r] != 0 || len(acls.Covering(r)) == 0
	})
	isFollowed := func(topic string) bool { return modes[aclplan.Topic(topic)] == aclplan.Follow }
	all := l.commits(tk, metadata, groups, false /* stable */, isFollowed)
	errs := []error{listErr}
	for _, g := range groups {
		errs = append(errs, all[g.ID].Err)
		if len(all[g.ID].Offsets) > 0 {
			modes[aclplan.Group(g.ID)] = aclplan.Follow
		}
	}
	return firstOf(errs)
}

// keptACLs returns the resources whose copies a promotion has taken out of the mirror's hands. A group's
// stay with the mirror until it copies no topic any more.
func (m *mirror) keptACLs(local aclplan.Local) (modes map[aclplan.Resource]aclplan.Mode, keepsGroups bool) {
	modes = map[aclplan.Resource]aclplan.Mode{}
	for name, t := range m.topics {
		if t.Phase != mirrorledger.Copying {
			modes[aclplan.Topic(name)] = aclplan.Keep
		}
	}
	keepsGroups = len(modes) > 0 && len(modes) == len(m.topics)
	for b, isCopy := range local {
		switch {
		case !isCopy:
		case b.ResourceType == acl.ResourceGroup && keepsGroups:
			modes[aclplan.ResourceOf(b)] = aclplan.Keep
		case b.ResourceType == acl.ResourceTopic && m.topics[b.ResourceName] == nil:
			// After its promotion, the topic may have been deleted, or have failed back under another mirror.
			entry, err := mirrorledger.ParseTopic(m.s.entries[mirrorledger.TopicKey(b.ResourceName)])
			if err == nil && (entry.Mirror == m.name && entry.Phase == mirrorledger.Promoted || entry.Mirror != m.name && entry.IsFailback()) {
				modes[aclplan.ResourceOf(b)] = aclplan.Keep
			}
		}
	}
	return modes, keepsGroups
}

// copyACLs brings the copies in line with the source. isDenied reports whether the source's DENYs for the
// topics that the mirror has yet to create are in place, as far as they can be.
//
// The changes rest on the copies as they were before the source was asked, so a slow round does not undo
// a later one.
func (m *mirror) copyACLs(tk *task.Task, l *link, metadata *source.Metadata) (isDenied bool, _ error) {
	def, pattern := m.def, m.groupPattern
	if !def.ACLs || def.Closed && !m.hasCopyingTopics() {
		return true, nil
	}
	topics := maps.Clone(m.topics)
	local := m.s.localACLs(def.ACLOwner)
	modes, keepsGroups := m.keptACLs(local)
	for _, name := range m.freshTopics(metadata) {
		if m.s.img.Topics.ByName(name) == nil {
			modes[aclplan.Topic(name)] = aclplan.Restrict
		}
	}
	for _, t := range m.topicsIn(mirrorledger.Copying) {
		r := aclplan.Topic(t.name)
		if modes[r] = aclplan.Follow; t.checkIdentity(metadata) != nil {
			modes[r] = aclplan.Restrict
		}
	}
	for b, isCopy := range local { // a group keeps its offsets here when it expires at the source
		if isCopy && b.ResourceType == acl.ResourceGroup && !keepsGroups && pattern.MatchString(b.ResourceName) {
			modes[aclplan.ResourceOf(b)] = aclplan.Follow
		}
	}
	acls, err := m.s.readACLs(tk, l, metadata)
	if err != nil {
		return false, err
	}
	var groupErr error
	if def.Groups != "" && !keepsGroups {
		groupErr = addGroups(tk, l, metadata, pattern, acls, modes)
	}
	plan := acls.Narrow(modes)
	err = m.writeACLs(tk, def, topics, local.Changes(plan.Wanted, modes))
	return err == nil, firstOf(append([]error{err, groupErr}, plan.Problems...))
}

// writeACLs makes changes in order, up to the first failure. Each names the entries of its topics, and
// that of one which is being copied, so the controller refuses it after a seal.
func (m *mirror) writeACLs(tk *task.Task, def mirrorledger.Definition, topics map[string]*topic, changes []mirrorledger.ACLChange) error {
	for _, acls := range changes {
		concerned := map[string]*topic{}
		all := sortedValues(topics)
		if i := slices.IndexFunc(all, func(t *topic) bool { return t.Phase == mirrorledger.Copying }); i >= 0 {
			concerned[all[i].name] = all[i]
		}
		for _, b := range slices.Concat(acls.Add, acls.Remove) {
			if t := topics[b.ResourceName]; t != nil && b.ResourceType == acl.ResourceTopic {
				concerned[t.name] = t
			}
		}
		change := mirrorledger.Change{Mirror: m.name, Before: def.Text(), After: def.Text(), ACLs: &acls}
		for _, t := range sortedValues(concerned) {
			change.Topics = append(change.Topics, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &t.Topic})
		}
		if err := m.s.write(tk, change); err != nil {
			return err
		}
		m.logger.Info("Changed the mirror's copies of ACLs", "added", len(acls.Add), "removed", len(acls.Remove),
			"first", slices.Concat(acls.Add, acls.Remove)[0].String())
	}
	return nil
}

// dropACLs removes the copies that no promotion has kept, because nothing would revoke them any more. It
// needs no source.
func (m *mirror) dropACLs(tk *task.Task) error {
	if m.copiedACLs() == 0 {
		return nil
	}
	local := m.s.localACLs(m.def.ACLOwner)
	modes, _ := m.keptACLs(local)
	return m.writeACLs(tk, m.def, maps.Clone(m.topics), local.Changes(nil, modes))
}

// tickACLs has the lead broker drop the copies after --acls=false.
func (m *mirror) tickACLs() {
	switch {
	case !m.s.isLead():
		m.setProblem("acls", nil)
	case !m.def.ACLs && m.unreadable == nil && m.droppingACLs.begin(m.s.Env.Monotonic()):
		m.s.tasks.Go(func(tk *task.Task) {
			m.setProblem("acls", m.dropACLs(tk))
			m.droppingACLs.isRunning = false
		})
	}
}

// copyACLs copies the ACLs once more.
func (p *promotion) copyACLs() error {
	if p.metadata == nil {
		return nil
	}
	_, err := p.m.copyACLs(p.tk, p.link, p.metadata)
	return err
}

// planACLs checks that a definition's ACLs can be copied, and lists them. fresh are the topics that it adds.
func (s *Service) planACLs(
	tk *task.Task, name string, l *link, metadata *source.Metadata, def mirrorledger.Definition, fresh []string,
) (*mirrorapi.PlannedACLs, error) {
	if !def.ACLs {
		return nil, nil
	}
	if m := s.mirrors[name]; m != nil {
		fresh = slices.Concat(fresh, namesOf(m.topicsIn(mirrorledger.Copying)))
	}
	modes := map[aclplan.Resource]aclplan.Mode{}
	for _, topic := range fresh {
		modes[aclplan.Topic(topic)] = aclplan.Follow
	}
	acls, err := s.readACLs(tk, l, metadata)
	if pattern, _ := mirrorledger.Pattern(def.Groups); err == nil && def.Groups != "" {
		err = addGroups(tk, l, metadata, pattern, acls, modes)
	}
	narrowed := acls.Narrow(modes)
	leftOut := slices.DeleteFunc(acls.All, func(b acl.Binding) bool { return narrowed.Used[b] })
	return &mirrorapi.PlannedACLs{
		Copies: len(narrowed.Wanted), FirstCopies: aclTexts(slices.SortedFunc(maps.Keys(narrowed.Wanted), aclplan.Compare)),
		LeftOut: len(leftOut), FirstLeftOut: aclTexts(leftOut),
	}, firstOf(append([]error{err}, narrowed.Problems...))
}

func aclTexts(all []acl.Binding) (texts []string) {
	for _, b := range all[:min(len(all), maxListedACLs)] {
		texts = append(texts, b.String())
	}
	return texts
}

// setACLs applies --acls to a definition.
func (s *Service) setACLs(def *mirrorledger.Definition, isOn *bool) error {
	if isOn != nil {
		def.ACLs = *isOn
	}
	if def.ACLs && def.ACLOwner.IsZero() {
		def.ACLOwner = uuid.Draw(s.Env.Rand().Read)
	}
	if def.ACLs && s.Config.String("authorizer.class.name") == "" {
		return invalid("broker %d has no authorizer, so it would not enforce ACLs; set authorizer.class.name on all nodes, or use --acls=false", s.Config.NodeID)
	}
	return nil
}
