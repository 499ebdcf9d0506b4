package mirror

import (
	"maps"
	"regexp"
	"slices"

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

func (s *Service) readACLs(l *link, metadata *source.Metadata, done func(*aclplan.Source, error)) {
	l.ACLs(metadata, func(all []acl.Binding, err error) {
		done(aclplan.NewSource(all, s.img.Features.MetadataVersion().CIDRACLs()), err)
	})
}

// addGroups adds the groups that match a pattern, have ACLs, and have offsets in a followed topic. It
// leaves the others out, since a group of that name here may have nothing to do with the mirror.
func addGroups(l *link, metadata *source.Metadata, pattern *regexp.Regexp, acls *aclplan.Source, modes map[aclplan.Resource]aclplan.Mode, done func(error)) {
	isFollowed := func(topic string) bool { return modes[aclplan.Topic(topic)] == aclplan.Follow }
	l.Groups(metadata, pattern, func(groups []source.Group, listErr error) {
		groups = slices.DeleteFunc(groups, func(g source.Group) bool {
			r := aclplan.Group(g.ID)
			return modes[r] != 0 || len(acls.Covering(r)) == 0
		})
		l.Commits(metadata, groups, false /* stable */, isFollowed, func(all map[string]source.Commits) {
			errs := []error{listErr}
			for _, g := range groups {
				if errs = append(errs, all[g.ID].Err); len(all[g.ID].Offsets) > 0 {
					modes[aclplan.Group(g.ID)] = aclplan.Follow
				}
			}
			done(firstOf(errs))
		})
	})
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
func (m *mirror) copyACLs(l *link, metadata *source.Metadata, done func(isDenied bool, err error)) {
	def, topics, pattern := m.def, m.topics, m.groupPattern
	if !def.ACLs || def.Closed && !m.hasCopyingTopics() {
		done(true, nil)
		return
	}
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
	m.s.readACLs(l, metadata, func(acls *aclplan.Source, err error) {
		if err != nil {
			done(false, err)
			return
		}
		write := func(groupErr error) {
			plan := acls.Narrow(modes)
			m.writeACLs(def, topics, local.Changes(plan.Wanted, modes), func(err error) {
				done(err == nil, firstOf(append([]error{err, groupErr}, plan.Problems...)))
			})
		}
		if def.Groups == "" || keepsGroups {
			write(nil)
		} else {
			addGroups(l, metadata, pattern, acls, modes, write)
		}
	})
}

// writeACLs makes changes in order, up to the first failure. Each names the entries of its topics, and
// that of one which is being copied, so the controller refuses it after a seal.
func (m *mirror) writeACLs(def mirrorledger.Definition, topics map[string]*topic, changes []mirrorledger.ACLChange, done func(error)) {
	var steps []func(func(error))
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
		steps = append(steps, func(next func(error)) {
			m.s.write(change, func(err error) {
				if err == nil {
					m.logger.Info("Changed the mirror's copies of ACLs", "added", len(acls.Add), "removed", len(acls.Remove),
						"first", slices.Concat(acls.Add, acls.Remove)[0].String())
				}
				next(err)
			})
		})
	}
	inTurn(steps, done)
}

// dropACLs removes the copies that no promotion has kept, because nothing would revoke them any more. It
// needs no source.
func (m *mirror) dropACLs(done func(error)) {
	if m.copiedACLs() == 0 {
		done(nil)
		return
	}
	local := m.s.localACLs(m.def.ACLOwner)
	modes, _ := m.keptACLs(local)
	m.writeACLs(m.def, m.topics, local.Changes(nil, modes), done)
}

// tickACLs has the lead broker drop the copies after --acls=false.
func (m *mirror) tickACLs() {
	switch {
	case !m.s.isLead():
		m.setProblem("acls", nil)
	case !m.def.ACLs && m.unreadable == nil && m.droppingACLs.begin(m.s.Env.Monotonic()):
		m.dropACLs(func(err error) {
			m.droppingACLs.isRunning = false
			m.setProblem("acls", err)
		})
	}
}

// copyACLs is the step that copies the ACLs once more.
func (p *promotion) copyACLs(next func(error)) {
	if p.metadata == nil {
		next(nil)
		return
	}
	p.m.copyACLs(p.link, p.metadata, func(_ bool, err error) { next(err) })
}

// planACLs checks that a definition's ACLs can be copied, and lists them. fresh are the topics that it adds.
func (s *Service) planACLs(name string, l *link, metadata *source.Metadata, def mirrorledger.Definition, fresh []string, plan *mirrorapi.Plan, done func(error)) {
	if !def.ACLs {
		done(nil)
		return
	}
	if m := s.mirrors[name]; m != nil {
		fresh = slices.Concat(fresh, namesOf(m.topicsIn(mirrorledger.Copying)))
	}
	modes := map[aclplan.Resource]aclplan.Mode{}
	for _, topic := range fresh {
		modes[aclplan.Topic(topic)] = aclplan.Follow
	}
	s.readACLs(l, metadata, func(acls *aclplan.Source, err error) {
		list := func(err error) {
			narrowed := acls.Narrow(modes)
			leftOut := slices.DeleteFunc(acls.All, func(b acl.Binding) bool { return narrowed.Used[b] })
			plan.ACLs = &mirrorapi.PlannedACLs{
				Copies: len(narrowed.Wanted), FirstCopies: aclTexts(slices.SortedFunc(maps.Keys(narrowed.Wanted), aclplan.Compare)),
				LeftOut: len(leftOut), FirstLeftOut: aclTexts(leftOut),
			}
			done(firstOf(append([]error{err}, narrowed.Problems...)))
		}
		if pattern, _ := mirrorledger.Pattern(def.Groups); err != nil || def.Groups == "" {
			list(err)
		} else {
			addGroups(l, metadata, pattern, acls, modes, list)
		}
	})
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
