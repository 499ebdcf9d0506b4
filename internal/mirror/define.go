package mirror

import (
	"cmp"
	"errors"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/pattern"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

const defaultConnections, maxConnections = 8, 32

var validName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,100}$`)

// proposal is a new or altered definition, and what its checks have found.
type proposal struct {
	s     *Service
	tk    *task.Task
	spec  mirrorapi.Spec
	isNew bool

	def    mirrorledger.Definition
	change mirrorledger.Change // with the topics that the mirror would create
	back   *failback
	plan   mirrorapi.Plan
}

// define creates or alters a mirror. It writes nothing unless the brokers, the source and every new topic
// pass their checks.
func (s *Service) define(tk *task.Task, spec mirrorapi.Spec, isNew bool, principal string) (mirrorapi.Plan, error) {
	if m := s.mirrors[spec.Mirror]; spec.Failback && m != nil && m.def.Failback && !m.def.Closed {
		isNew = false // an interrupted run goes on
	}
	def, before, err := s.definition(spec, isNew)
	if err != nil {
		return mirrorapi.Plan{}, err
	}
	def.Failback = def.Failback || spec.Failback
	p := &proposal{
		s: s, tk: tk, spec: spec, isNew: isNew, def: def, back: &failback{s: s, tk: tk, mirror: spec.Mirror},
		change: mirrorledger.Change{Mirror: spec.Mirror, Before: before}, plan: mirrorapi.Plan{AcceptsDamage: def.AcceptsDamage},
	}
	if isNew {
		if p.change.Brokers, err = s.checkBrokers(tk, spec.SkipsFenced && !spec.Failback); err != nil {
			return p.plan, err
		}
	}
	l, err := s.openLink(tk, spec.Mirror, def)
	if err != nil {
		return p.plan, err
	}
	err = p.check(l)
	if err == nil && !spec.DryRun {
		err = p.store(principal)
	}
	l.close()
	return p.plan, err
}

// check reads the source, fills the plan, and has the controller validate the change.
func (p *proposal) check(l *link) error {
	s, tk, name := p.s, p.tk, p.spec.Mirror
	metadata, err := l.metadata(tk, nil)
	if err != nil {
		return mirrorapi.Errorf(kerr.BrokerNotAvailable, "broker %d cannot use the source; check --source and --source-config: %v",
			s.Config.NodeID, l.explainClose(err))
	}
	p.def.ClusterID = metadata.ClusterID
	p.plan.ClusterID = metadata.ClusterID
	fresh, err := p.freshTopics(metadata)
	if err != nil {
		return err
	}
	if err := l.checkRead(tk, metadata, fresh); err != nil {
		return err
	}
	ancestors, err := readLineage(tk, l, metadata, fresh, p.spec.Failback)
	if err != nil {
		return err
	}
	if p.def.Upstream, err = s.checkLoop(ancestors, fresh, p.def.Upstream); err != nil {
		return err
	}
	if p.spec.Failback {
		p.back.topics = slices.DeleteFunc(slices.Clone(fresh), func(name string) bool { return s.img.Topics.ByName(name) == nil })
		fresh = slices.DeleteFunc(fresh, func(name string) bool { return s.img.Topics.ByName(name) != nil })
	}
	if err := p.back.plan(l, metadata, ancestors); err != nil {
		return err
	}
	found, err := s.surveyTopics(tk, name, p.def, l, metadata, fresh, nil)
	if err := firstOf(append([]error{err}, sortedValues(found.problems)...)); err != nil {
		return err
	}
	if p.plan.Groups, err = planGroups(tk, l, metadata, p.def, p.isNew || p.spec.Groups != nil || p.spec.Client != nil); err != nil {
		return err
	}
	if p.plan.ACLs, err = s.planACLs(tk, name, l, metadata, p.def, slices.Concat(fresh, p.back.topics)); err != nil {
		return err
	}
	return p.validate(metadata, found.changes)
}

// freshTopics returns the source's topics that the definition adds.
func (p *proposal) freshTopics(metadata *source.Metadata) (fresh []string, _ error) {
	s := p.s
	if selects, _ := p.def.TopicFilter(); !p.def.Closed {
		fresh = s.newTopics(p.spec.Mirror, selects, metadata)
	}
	// A topic that the mirror already fails to copy must not prevent a change of something else.
	if m := s.mirrors[p.spec.Mirror]; m != nil && m.unreadable == nil && !p.spec.Failback {
		fresh = slices.DeleteFunc(fresh, m.selectsTopic)
	}
	switch {
	case metadata.ClusterID == s.ClusterID:
		return nil, invalid("the source has this cluster's id, %s; a cluster cannot mirror itself", s.ClusterID)
	case p.isNew && len(fresh) == 0:
		return nil, invalid("no topic of the source matches %q; %s", p.def.Topics, whyNoTopics(p.def, metadata))
	}
	return fresh, nil
}

// validate asks the controller whether it would take the definition with its new topics.
func (p *proposal) validate(metadata *source.Metadata, creations []mirrorledger.TopicChange) error {
	p.plan.Cuts = p.back.cuts
	clusterSettings := p.s.img.Configs.Get(image.ResourceBroker, "")
	p.plan.TopicPolicy = topicpolicy.Settings(func(key string) string { return clusterSettings[key] })
	if p.def.ACLs {
		p.change.ACLs = &mirrorledger.ACLChange{} // the controller needs an authorizer too
	}
	p.change.After = p.def.Text()
	trial := p.change
	trial.Topics = slices.Concat(creations, p.back.changes)
	trial.ValidateOnly = true
	err := p.s.write(p.tk, trial) // which tells the controller's default replication factor
	for _, t := range creations {
		at := metadata.Topics[t.Name]
		p.plan.Topics = append(p.plan.Topics, mirrorapi.PlannedTopic{
			Name: t.Name, Partitions: t.Partitions, ReplicationFactor: p.s.replicasFor(at), IsTiered: t.Settings[tieredSetting] != "",
			WantedReplicas: p.s.wantedReplicas(at.MostReplicas()),
		})
	}
	return err
}

// store writes the definition and the failback. The lead broker then creates the topics.
func (p *proposal) store(principal string) error {
	if err := p.s.write(p.tk, p.change); err != nil {
		return err
	}
	if err := p.back.apply(p.change.After, principal); err != nil {
		return err
	}
	p.s.logger.Info("Defined mirror", "mirror", p.spec.Mirror, "isNew", p.isNew, "sourceClusterId", p.def.ClusterID,
		"topics", p.def.Topics, "exclude", p.def.Exclude, "groups", p.def.Groups, "principal", principal)
	return nil
}

// definition returns the definition that a spec asks for, and the stored text that it replaces.
func (s *Service) definition(spec mirrorapi.Spec, isNew bool) (def mirrorledger.Definition, before string, err error) {
	switch {
	case !validName.MatchString(spec.Mirror):
		return def, "", invalid("mirror name %.120q is invalid; use up to 100 letters, digits, '.', '_' and '-'", spec.Mirror)
	case isNew && s.mirrors[spec.Mirror] != nil:
		return def, "", invalid("mirror %s already exists", spec.Mirror)
	case isNew:
		def = mirrorledger.Definition{Groups: ".*", Connections: defaultConnections}
	default:
		m, err := s.usable(spec.Mirror)
		if err != nil {
			return def, "", err
		}
		def, before = m.def, m.text
	}
	if len(spec.Source) > 0 {
		// The stored secrets must not go to an address that the caller chooses.
		if len(def.Client) > 0 && spec.Client == nil && !slices.Equal(def.Source, spec.Source) {
			return def, "", invalid("a new --source needs --source-config again")
		}
		def.Source = spec.Source
	}
	if err := checkPatternSizes(spec.Topics, spec.Exclude, spec.Groups); err != nil {
		return def, "", err
	}
	def.Client, def.Throttle = *cmp.Or(spec.Client, &def.Client), *cmp.Or(spec.Throttle, &def.Throttle)
	def.Topics, def.Groups = *cmp.Or(spec.Topics, &def.Topics), *cmp.Or(spec.Groups, &def.Groups)
	def.Exclude, def.Connections = *cmp.Or(spec.Exclude, &def.Exclude), *cmp.Or(spec.Connections, &def.Connections)
	def.SkipsHidden = *cmp.Or(spec.SkipsHidden, &def.SkipsHidden)
	def.AcceptsDamage = def.AcceptsDamage || spec.AcceptsDamage
	_, topicErr := def.TopicFilter()
	_, groupErr := mirrorledger.Pattern(def.Groups)
	switch {
	case len(def.Source) == 0 || slices.Contains(def.Source, ""):
		err = invalid("the mirror needs the addresses of its source")
	case topicErr != nil:
		err = invalid("%v", topicErr)
	case groupErr != nil:
		err = invalid("--groups: %v", groupErr)
	case def.Throttle < 0:
		err = invalid("--throttle is %d; use bytes per second, or 0 for no limit", def.Throttle)
	case def.Connections < 1 || def.Connections > maxConnections:
		err = invalid("--connections is %d; use 1 to %d", def.Connections, maxConnections)
	case def.Closed && (spec.Topics != nil || spec.Exclude != nil):
		err = invalid("mirror %s has been promoted and takes no new topics; create another mirror", spec.Mirror)
	}
	return def, before, cmp.Or(err, s.setACLs(&def, spec.ACLs), s.setLocalRetention(&def, spec.LocalRetentionMs))
}

// checkPatternSizes applies to the expressions that a request sets. Stored ones stay in use, whatever their size.
func checkPatternSizes(expressions ...*string) error {
	for _, e := range expressions {
		if e == nil {
			continue
		}
		if len(*e) > mirrorledger.MaxBytes {
			return mirrorapi.Errorf(kerr.InvalidRequest, "a pattern has more than %d bytes", mirrorledger.MaxBytes)
		}
		if _, err := pattern.Size(*e); errors.Is(err, pattern.ErrTooLarge) {
			return mirrorapi.Errorf(kerr.InvalidRequest, "pattern %.40q: %v", *e, err)
		}
	}
	return nil
}

// planGroups lists the matching groups. With checksAccess, it fails for one that the mirror's user may not read.
func planGroups(tk *task.Task, l *link, metadata *source.Metadata, def mirrorledger.Definition, checksAccess bool) (ids []string, _ error) {
	if def.Groups == "" {
		return nil, nil
	}
	selected, _ := mirrorledger.Pattern(def.Groups)
	groups, err := l.groups(tk, metadata, selected)
	for _, g := range groups {
		ids = append(ids, g.ID)
	}
	if !checksAccess {
		groups = nil
	}
	// With Describe on the cluster, the list has groups that the user may not read.
	all := l.commits(tk, metadata, groups, false /* stable */, func(string) bool { return false })
	for _, g := range groups {
		if errors.Is(all[g.ID].Err, kerr.GroupAuthorizationFailed) {
			err = cmp.Or(err, all[g.ID].Err)
		}
	}
	return ids, err
}

// checkBrokers fails unless every registered broker serves the Mirror API, and returns their epochs.
func (s *Service) checkBrokers(tk *task.Task, skipsFenced bool) (map[int32]int64, error) {
	brokers, epochs := slices.Collect(s.img.Cluster.Brokers()), map[int32]int64{}
	return epochs, task.Parallel(tk, len(brokers), len(brokers), func(tk *task.Task, i int) error {
		b := brokers[i]
		epochs[b.ID] = b.Epoch
		isDown := b.Fenced && b.ID != s.Config.NodeID // just after a start, the image can still show this one as fenced
		if isDown && skipsFenced {
			return nil
		} else if isDown {
			return invalid("broker %d is down, so it is unknown whether it can enforce a mirror; start or unregister it", b.ID)
		}
		_, err := askBroker[mirrorapi.Status](tk, s, b.ID, protocol.MirrorStatus, mirrorapi.Query{}, statusTimeout)
		if errors.Is(err, rpc.ErrDisconnected) {
			return invalid("broker %d cannot enforce a mirror, because it runs Apache Kafka; migrate it first", b.ID)
		}
		return err
	})
}
