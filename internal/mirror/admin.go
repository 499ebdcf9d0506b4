package mirror

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// entriesPerWrite keeps the deletion of a mirror's entries below the controller's limit for one batch.
const entriesPerWrite = 2000

// Handle serves the Mirror API on a broker. The server has authorized the request.
func (s *Service) Handle(ctx *rpc.Context, req *protocol.MirrorRequest, respond func(*protocol.MirrorResponse)) {
	op, body := req.Op, req.Body
	s.queue.Post("request", func() {
		s.applyLatest()
		s.tasks.Go(func(tk *task.Task) { respond(s.dispatch(tk, op, body, ctx)) })
	})
}

func (s *Service) dispatch(tk *task.Task, op protocol.MirrorOp, body []byte, access *rpc.Context) *protocol.MirrorResponse {
	principal := access.Principal
	switch op {
	case protocol.MirrorDescribe:
		return serve(body, func(name mirrorapi.Name) ([]mirrorapi.Mirror, error) {
			mirrors, err := s.describe(tk, name)
			hideFrom(access, s.img, mirrors)
			return mirrors, err
		})
	case protocol.MirrorCreate, protocol.MirrorAlter:
		return serve(body, func(spec mirrorapi.Spec) (mirrorapi.Plan, error) {
			return s.define(tk, spec, op == protocol.MirrorCreate, principal)
		})
	case protocol.MirrorPause, protocol.MirrorResume:
		return serve(body, func(name mirrorapi.Name) (mirrorapi.Empty, error) {
			return mirrorapi.Empty{}, s.setPaused(tk, name.Mirror, op == protocol.MirrorPause, principal)
		})
	case protocol.MirrorDelete:
		return serve(body, func(name mirrorapi.Name) (mirrorapi.Empty, error) {
			return mirrorapi.Empty{}, s.delete(tk, name.Mirror, principal)
		})
	case protocol.MirrorPromote:
		return serve(body, func(p mirrorapi.Promotion) (mirrorapi.Progress, error) { return s.promote(tk, p, principal) })
	case protocol.MirrorPlan:
		return serve(body, func(c mirrorapi.Cutover) (mirrorapi.Comparison, error) { return s.plan(tk, c) })
	case protocol.MirrorApplyRetention:
		return serve(body, func(r mirrorapi.Retention) ([]mirrorapi.TopicRetention, error) {
			return s.applyRetention(tk, r, principal)
		})
	case protocol.MirrorStatus:
		return serve(body, func(q mirrorapi.Query) (mirrorapi.Status, error) { return s.serveStatus(tk, q) })
	case protocol.MirrorCopyGroups:
		return serve(body, func(q mirrorapi.Query) (mirrorapi.CopiedGroups, error) { return s.serveCopyGroups(tk, q) })
	case protocol.MirrorWrite: // only controllers serve it
	}
	return mirrorapi.Response(mirrorapi.Empty{}, mirrorapi.Errorf(kerr.UnsupportedVersion, "broker %d does not serve mirror operation %d", s.Config.NodeID, op))
}

func serve[Req, Resp any](body []byte, handle func(Req) (Resp, error)) *protocol.MirrorResponse {
	var req Req
	if json.Unmarshal(body, &req) != nil { // its error could quote a secret
		return mirrorapi.Response(mirrorapi.Empty{}, mirrorapi.Errorf(kerr.InvalidRequest, "the request is malformed"))
	}
	return mirrorapi.Response(handle(req))
}

func (s *Service) serveStatus(tk *task.Task, q mirrorapi.Query) (status mirrorapi.Status, err error) {
	err = s.awaitApplied(tk, q.Offset)
	m := s.mirrors[q.Mirror]
	if m != nil {
		status = m.status(slices.Sorted(slices.Values(q.Topics)))
	}
	if err == nil {
		status.Tails, err = s.tails(q.Origins)
	}
	if m != nil && q.Expiry {
		m.addExpiry(tk, status.Partitions)
		m.probeTier(tk, status.Partitions)
	}
	return status, err
}

func (s *Service) serveCopyGroups(tk *task.Task, q mirrorapi.Query) (mirrorapi.CopiedGroups, error) {
	if err := s.awaitApplied(tk, q.Offset); err != nil {
		return mirrorapi.CopiedGroups{}, err
	}
	m, err := s.usable(q.Mirror)
	if err != nil {
		return mirrorapi.CopiedGroups{}, err
	}
	return m.copyGroupsNow(tk, q)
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

// setPaused pauses or resumes a mirror. Resuming also makes the stopped partitions compare themselves
// with the source again, and calls off an interrupted promotion.
func (s *Service) setPaused(tk *task.Task, name string, isPaused bool, principal string) error {
	m, err := s.usable(name)
	if err != nil {
		return err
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
	if err := s.write(tk, change); err != nil {
		return err
	}
	m.logger.Info("Paused or resumed mirror", "paused", isPaused, "principal", principal)
	return nil
}

// delete removes a mirror whose topics are all promoted or deleted.
func (s *Service) delete(tk *task.Task, name, principal string) error {
	m, err := s.usable(name)
	if err != nil {
		return err
	}
	if err := m.checkDeletable(s.gather(tk, name, nil)); err != nil {
		return err
	}
	var removals []mirrorledger.TopicChange
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		if topic, isTopic := mirrorledger.TopicOf(key); isTopic && m.entryOf(topic) != nil {
			removals = append(removals, mirrorledger.TopicChange{Name: topic, Before: s.entries[key]})
		}
	}
	// Closed first, so that a topic whose entry is gone is not mirrored again.
	closed := m.def
	closed.Closed = true
	if err := s.write(tk, mirrorledger.Change{Mirror: name, Before: m.text, After: closed.Text()}); err != nil {
		return err
	}
	if err := m.dropACLs(tk); err != nil { // while the entries still say which topics were promoted
		return err
	}
	for some := range slices.Chunk(removals, entriesPerWrite) {
		if err := m.write(tk, closed, some); err != nil {
			return err
		}
	}
	if err := s.write(tk, mirrorledger.Change{Mirror: name, Before: closed.Text()}); err != nil {
		return err
	}
	m.logger.Info("Deleted mirror", "principal", principal)
	return nil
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
