package mirror

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/pattern"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	defaultConnections, maxConnections = 8, 32
	// entriesPerWrite keeps the deletion of a mirror's entries below the controller's limit for one batch.
	entriesPerWrite = 2000
)

var validName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,100}$`)

// Handle serves the Mirror API on a broker. The server has authorized the request.
func (s *Service) Handle(ctx *rpc.Context, req *protocol.MirrorRequest, respond func(*protocol.MirrorResponse)) {
	op, body, principal := req.Op, req.Body, ctx.Principal
	s.queue.Post("request", func() {
		s.applyLatest()
		switch op {
		case protocol.MirrorDescribe:
			serve(body, respond, s.describe)
		case protocol.MirrorCreate, protocol.MirrorAlter:
			serve(body, respond, func(spec mirrorapi.Spec, done func(mirrorapi.Plan, error)) {
				s.define(spec, op == protocol.MirrorCreate, principal, done)
			})
		case protocol.MirrorPause, protocol.MirrorResume:
			serve(body, respond, func(name mirrorapi.Name, done func(mirrorapi.Empty, error)) {
				s.setPaused(name.Mirror, op == protocol.MirrorPause, principal, func(err error) { done(mirrorapi.Empty{}, err) })
			})
		case protocol.MirrorDelete:
			serve(body, respond, func(name mirrorapi.Name, done func(mirrorapi.Empty, error)) {
				s.delete(name.Mirror, principal, func(err error) { done(mirrorapi.Empty{}, err) })
			})
		case protocol.MirrorPromote:
			serve(body, respond, func(p mirrorapi.Promotion, done func(mirrorapi.Progress, error)) { s.promote(p, principal, done) })
		case protocol.MirrorPlan:
			serve(body, respond, s.plan)
		case protocol.MirrorApplyRetention:
			serve(body, respond, func(r mirrorapi.Retention, done func([]mirrorapi.TopicRetention, error)) {
				s.applyRetention(r, principal, done)
			})
		case protocol.MirrorStatus:
			serve(body, respond, s.serveStatus)
		case protocol.MirrorCopyGroups:
			serve(body, respond, s.serveCopyGroups)
		case protocol.MirrorWrite:
			fallthrough
		default:
			respond(mirrorapi.Response(mirrorapi.Empty{}, mirrorapi.Errorf(kerr.UnsupportedVersion, "broker %d does not serve mirror operation %d", s.Config.NodeID, op)))
		}
	})
}

func serve[Req, Resp any](body []byte, respond func(*protocol.MirrorResponse), handle func(Req, func(Resp, error))) {
	var req Req
	if json.Unmarshal(body, &req) != nil { // its error could quote a secret
		respond(mirrorapi.Response(mirrorapi.Empty{}, mirrorapi.Errorf(kerr.InvalidRequest, "the request is malformed")))
		return
	}
	handle(req, func(resp Resp, err error) { respond(mirrorapi.Response(resp, err)) })
}

func (s *Service) serveStatus(q mirrorapi.Query, done func(mirrorapi.Status, error)) {
	s.whenApplied(q.Offset, func(err error) {
		var status mirrorapi.Status
		m := s.mirrors[q.Mirror]
		if m != nil {
			status = m.status(slices.Sorted(slices.Values(q.Topics)))
		}
		if err == nil {
			status.Tails, err = s.tails(q.Origins)
		}
		if m != nil && q.Expiry {
			m.addExpiry(status.Partitions, func() {
				m.probeTier(status.Partitions, func() { done(status, err) })
			})
		} else {
			done(status, err)
		}
	})
}

func (s *Service) serveCopyGroups(q mirrorapi.Query, done func(mirrorapi.CopiedGroups, error)) {
	s.whenApplied(q.Offset, func(err error) {
		m, unusable := s.usable(q.Mirror)
		if err = cmp.Or(err, unusable); err != nil {
			done(mirrorapi.CopiedGroups{}, err)
			return
		}
		m.copyGroupsNow(q, done)
	})
}

func errUnknownMirror(name string) error {
	return mirrorapi.Errorf(kerr.ResourceNotFound, "mirror %q does not exist; ottla mirror list shows the mirrors", name)
}

func invalid(format string, args ...any) error {
	return mirrorapi.Errorf(kerr.InvalidRequest, format, args...)
}

// usable returns a mirror whose definition this broker can read.
func (s *Service) usable(name string) (*mirror, error) {
	m := s.mirrors[name]
	switch {
	case m == nil:
		return nil, errUnknownMirror(name)
	case m.unreadable != nil:
		return nil, invalid("mirror %s: %v", name, m.unreadable)
	}
	return m, nil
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

// define creates or alters a mirror. It writes nothing unless the brokers, the source and every new topic
// pass their checks.
func (s *Service) define(spec mirrorapi.Spec, isNew bool, principal string, done func(mirrorapi.Plan, error)) {
	if m := s.mirrors[spec.Mirror]; spec.Failback && m != nil && m.def.Failback && !m.def.Closed {
		isNew = false // an interrupted run goes on
	}
	def, before, err := s.definition(spec, isNew)
	if err != nil {
		done(mirrorapi.Plan{}, err)
		return
	}
	def.Failback = def.Failback || spec.Failback
	back := &failback{s: s, mirror: spec.Mirror}
	change := mirrorledger.Change{Mirror: spec.Mirror, Before: before, ValidateOnly: true}
	plan := mirrorapi.Plan{AcceptsDamage: def.AcceptsDamage}
	var l *link
	var metadata *source.Metadata
	var fresh []string
	steps := []func(next func(error)){
		func(next func(error)) {
			if isNew {
				change.Brokers = map[int32]int64{}
				s.checkBrokers(change.Brokers, spec.SkipsFenced && !spec.Failback, next)
			} else {
				next(nil)
			}
		},
		func(next func(error)) {
			s.openLink(spec.Mirror, def, func(opened *link, err error) { l = opened; next(err) })
		},
		func(next func(error)) {
			l.Metadata(nil, func(m *source.Metadata, err error) {
				if metadata = m; err != nil {
					err = mirrorapi.Errorf(kerr.BrokerNotAvailable, "broker %d cannot use the source; check --source and --source-config: %v",
						s.Config.NodeID, l.explainClose(err))
				}
				next(err)
			})
		},
		func(next func(error)) {
			def.ClusterID, plan.ClusterID = metadata.ClusterID, metadata.ClusterID
			if selects, _ := def.TopicFilter(); !def.Closed {
				fresh = s.newTopics(spec.Mirror, selects, metadata)
			}
			// A topic that the mirror already fails to copy must not prevent a change of something else.
			if m := s.mirrors[spec.Mirror]; m != nil && m.unreadable == nil && !spec.Failback {
				fresh = slices.DeleteFunc(fresh, m.selectsTopic)
			}
			switch {
			case metadata.ClusterID == s.ClusterID:
				next(invalid("the source has this cluster's id, %s; a cluster cannot mirror itself", s.ClusterID))
			case isNew && len(fresh) == 0:
				next(invalid("no topic of the source matches %q; %s", def.Topics, whyNoTopics(def, metadata)))
			default:
				l.CheckRead(metadata, fresh, next)
			}
		},
		func(next func(error)) {
			s.readLineage(l, metadata, fresh, spec.Failback, func(found lineage, err error) {
				if back.link, back.metadata, back.lineage = l, metadata, found; err == nil {
					def.Upstream, err = s.checkLoop(found, fresh, def.Upstream)
				}
				next(err)
			})
		},
		func(next func(error)) {
			if spec.Failback {
				back.topics = slices.DeleteFunc(slices.Clone(fresh), func(name string) bool { return s.img.Topics.ByName(name) == nil })
				fresh = slices.DeleteFunc(fresh, func(name string) bool { return s.img.Topics.ByName(name) != nil })
			}
			back.plan(next)
		},
		func(next func(error)) {
			s.surveyTopics(spec.Mirror, def, l, metadata, fresh, nil, func(found survey, err error) {
				change.Topics = found.changes
				next(firstOf(append([]error{err}, sortedValues(found.problems)...)))
			})
		},
		func(next func(error)) {
			planGroups(l, metadata, def, isNew || spec.Groups != nil || spec.Client != nil, &plan, next)
		},
		func(next func(error)) {
			s.planACLs(spec.Mirror, l, metadata, def, slices.Concat(fresh, back.topics), &plan, next)
		},
		func(next func(error)) {
			for _, t := range change.Topics {
				plan.Topics = append(plan.Topics, mirrorapi.PlannedTopic{
					Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor, IsTiered: t.Settings[tieredSetting] != "",
					WantedReplicas: s.wantedReplicas(metadata.Topics[t.Name]),
				})
			}
			if def.ACLs {
				change.ACLs = &mirrorledger.ACLChange{} // the controller needs an authorizer too
			}
			change.After, change.Topics, plan.Cuts = def.Text(), append(change.Topics, back.changes...), back.cuts
			s.write(change, next)
		},
	}
	if !spec.DryRun {
		steps = append(steps, func(next func(error)) {
			change.Topics, change.ValidateOnly = nil, false // the lead broker creates the topics
			s.write(change, next)
		}, func(next func(error)) { back.apply(change.After, principal, next) })
	}
	inTurn(steps, func(err error) {
		if l != nil {
			l.close()
		}
		if err == nil && !spec.DryRun {
			s.logger.Info("Defined mirror", "mirror", spec.Mirror, "isNew", isNew, "sourceClusterId", def.ClusterID,
				"topics", def.Topics, "exclude", def.Exclude, "groups", def.Groups, "principal", principal)
		}
		done(plan, err)
	})
}

// inTurn runs the steps one after the other, until one fails.
func inTurn(steps []func(next func(error)), done func(error)) {
	if len(steps) == 0 {
		done(nil)
		return
	}
	steps[0](func(err error) {
		if err != nil {
			done(err)
			return
		}
		inTurn(steps[1:], done)
	})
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
func planGroups(l *link, metadata *source.Metadata, def mirrorledger.Definition, checksAccess bool, plan *mirrorapi.Plan, done func(error)) {
	if def.Groups == "" {
		done(nil)
		return
	}
	selected, _ := mirrorledger.Pattern(def.Groups)
	l.Groups(metadata, selected, func(groups []source.Group, err error) {
		for _, g := range groups {
			plan.Groups = append(plan.Groups, g.ID)
		}
		if !checksAccess {
			groups = nil
		}
		// With Describe on the cluster, the list has groups that the user may not read.
		l.Commits(metadata, groups, false /* stable */, func(string) bool { return false }, func(all map[string]source.Commits) {
			for _, g := range groups {
				if errors.Is(all[g.ID].Err, kerr.GroupAuthorizationFailed) {
					err = cmp.Or(err, all[g.ID].Err)
				}
			}
			done(err)
		})
	})
}

// checkBrokers fails unless every registered broker serves the Mirror API, and notes their epochs.
func (s *Service) checkBrokers(epochs map[int32]int64, skipsFenced bool, done func(error)) {
	brokers := slices.Collect(s.img.Cluster.Brokers())
	source.Each(len(brokers), len(brokers), func(i int, next func(error)) {
		b := brokers[i]
		epochs[b.ID] = b.Epoch
		isDown := b.Fenced && b.ID != s.Config.NodeID // just after a start, the image can still show this one as fenced
		if isDown && skipsFenced {
			next(nil)
			return
		} else if isDown {
			next(invalid("broker %d is down, so it is unknown whether it can enforce a mirror; start or unregister it", b.ID))
			return
		}
		askBroker(s, b.ID, protocol.MirrorStatus, mirrorapi.Query{}, statusTimeout, func(_ mirrorapi.Status, err error) {
			if errors.Is(err, rpc.ErrDisconnected) {
				err = invalid("broker %d cannot enforce a mirror, because it runs Apache Kafka or an older Ottla; upgrade it first", b.ID)
			}
			next(err)
		})
	}, done)
}

// setPaused pauses or resumes a mirror. Resuming also makes the stopped partitions compare themselves
// with the source again, and calls off an interrupted promotion.
func (s *Service) setPaused(name string, isPaused bool, principal string, done func(error)) {
	m, err := s.usable(name)
	if err != nil {
		done(err)
		return
	}
	def := m.def
	def.Paused = isPaused
	change := mirrorledger.Change{Mirror: name, Before: m.text, After: def.Text()}
	for _, t := range m.topicsIn(mirrorledger.Copying) {
		if entry := t.Topic; !isPaused && len(entry.Stopped) > 0 {
			entry.Stopped = nil
			change.Topics = append(change.Topics, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
		}
	}
	if !isPaused {
		change.Topics = append(change.Topics, unsealed(m.topicsIn(mirrorledger.Sealed))...)
	}
	s.write(change, func(err error) {
		if err == nil {
			m.logger.Info("Paused or resumed mirror", "paused", isPaused, "principal", principal)
		}
		done(err)
	})
}

// delete removes a mirror whose topics are all promoted or deleted.
func (s *Service) delete(name, principal string, done func(error)) {
	m, err := s.usable(name)
	if err != nil {
		done(err)
		return
	}
	s.gather(name, nil, func(status clusterStatus) {
		if err := m.checkDeletable(status); err != nil {
			done(err)
			return
		}
		var removals []mirrorledger.TopicChange
		for _, key := range slices.Sorted(maps.Keys(s.entries)) {
			if topic, isTopic := mirrorledger.TopicOf(key); isTopic {
				if entry, err := mirrorledger.ParseTopic(s.entries[key]); err == nil && entry.Mirror == name {
					removals = append(removals, mirrorledger.TopicChange{Name: topic, Before: s.entries[key]})
				}
			}
		}
		// Closed first, so that a topic whose entry is gone is not mirrored again.
		closed := m.def
		closed.Closed = true
		changes := []mirrorledger.Change{{Mirror: name, Before: m.text, After: closed.Text()}}
		for some := range slices.Chunk(removals, entriesPerWrite) {
			changes = append(changes, mirrorledger.Change{Mirror: name, Before: closed.Text(), After: closed.Text(), Topics: some})
		}
		var steps []func(func(error))
		for _, change := range append(changes, mirrorledger.Change{Mirror: name, Before: closed.Text()}) {
			steps = append(steps, func(next func(error)) { s.write(change, next) })
		}
		steps = slices.Insert(steps, 1, m.dropACLs) // while the entries still say which topics were promoted
		inTurn(steps, func(err error) {
			if err == nil {
				m.logger.Info("Deleted mirror", "principal", principal)
			}
			done(err)
		})
	})
}

func (m *mirror) checkDeletable(status clusterStatus) error {
	for _, t := range sortedValues(m.topics) {
		if t.Phase != mirrorledger.Promoted {
			return invalid("topic %s still belongs to mirror %s; keep it with ottla mirror promote or failover, "+
				"or, if the source still has its records, pause the mirror and delete the topic", t.name, m.name)
		}
		for _, p := range status.of(t) {
			if p.State != mirrorapi.Promoted || len(p.Open) > 0 || p.IsAborting {
				return invalid("%s may still have open transactions of the source; try again when it has a leader and enough replicas", p.Name())
			}
			if state := t.local.Partitions[p.Partition]; t.IsFailback() && len(state.ISR) < len(state.Replicas) {
				return invalid("a replica of %s is out of sync, and may not have set aside its unmirrored records; start its broker, or reassign it", p.Name())
			}
		}
	}
	return nil
}
