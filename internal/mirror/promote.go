package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/api"
	"github.com/ottla-io/ottla/internal/mirror/ledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// maxPromotedTopics keeps a promotion, with three records for each topic, within one batch.
const maxPromotedTopics = 3000

// errWaiting ends an attempt whose Progress says what it waits for.
var errWaiting = errors.New("the promotion must wait")

// promotion is one attempt to promote topics. All that it achieves is in the ledger, so any broker can
// make the next attempt.
type promotion struct {
	api.Promotion
	m         *mirror
	principal string
	progress  api.Progress
	starts    api.Starts // to which a failover has raised the group offsets

	// What a planned promotion has seen, before it seals the topics.
	def      ledger.Definition
	link     *link
	topics   []*topic
	metadata *source.Metadata
	ends     map[source.Partition]int64
}

func (s *Service) promote(req api.Promotion, principal string, done func(api.Progress, error)) {
	m, err := s.usable(req.Mirror)
	if err != nil {
		done(api.Progress{}, err)
		return
	}
	req.Topics = slices.Sorted(slices.Values(req.Topics))
	p := &promotion{Promotion: req, m: m, principal: principal, starts: api.Starts{}, def: m.def, link: m.link}
	p.topics = p.selected(ledger.Copying)
	if err := p.check(); err != nil {
		done(api.Progress{}, err)
		return
	}
	var steps []func(func(error))
	sealed := p.selected(ledger.Sealed)
	switch old := slices.DeleteFunc(slices.Concat(p.topics, sealed), func(t *topic) bool { return !t.HasOldOffsets }); {
	case len(old) > 0:
		steps = append(steps, func(next func(error)) {
			m.rewindGroups(old, func(err error) { next(cmp.Or(err, errors.New("the failback has only just lowered the group offsets"))) })
		})
	case len(p.topics) > 0 && p.Force:
		steps = append(steps, p.seal)
	case len(sealed) > 0 && !p.Force: // the source's clients may have gone on since an earlier attempt checked them
		steps = append(steps, func(next func(error)) {
			p.startAgain(unsealed(sealed), "an interrupted promotion checks the source again", next)
		})
	case len(p.topics) > 0, len(p.Topics) == 0 && !p.Force && !m.def.Closed:
		steps = append(steps, p.readSource, p.copyACLs, p.followSource, p.checkQuiet, p.copyGroups, p.copyACLs, p.checkEnds, p.seal)
	}
	inTurn(append(steps, p.finish), func(err error) {
		if err != nil && !errors.Is(err, errWaiting) {
			if errors.Is(err, kerr.ClusterAuthorizationFailed) {
				done(api.Progress{}, err)
				return
			}
			p.waitFor("%v", err)
		}
		p.progress.Done = err == nil && len(p.selected(ledger.Copying))+len(p.selected(ledger.Sealed)) == 0
		done(p.progress, nil)
	})
}

func (p *promotion) check() error {
	for _, name := range p.Topics {
		if p.m.topics[name] == nil {
			return invalid("mirror %s has no topic %q", p.Mirror, name)
		}
	}
	if n := len(p.topics) + len(p.selected(ledger.Sealed)); n > maxPromotedTopics {
		return invalid("%d topics cannot be promoted at once; name up to %d with --topic", n, maxPromotedTopics)
	}
	if p.Force {
		return nil
	}
	if p.def.Paused && (len(p.topics) > 0 || len(p.Topics) == 0 && !p.def.Closed) {
		return invalid("mirror %s is paused; resume it, or use ottla mirror failover", p.Mirror)
	}
	for _, t := range p.topics {
		if len(t.Stopped) > 0 {
			return invalid("topic %s has stopped, so it cannot catch up: %s; ottla mirror failover keeps it as it is", t.name, sortedValues(t.Stopped)[0])
		}
	}
	return nil
}

// selected returns the requested topics that are in a phase.
func (p *promotion) selected(phase ledger.Phase) []*topic {
	return slices.DeleteFunc(p.m.topicsIn(phase), func(t *topic) bool {
		_, isListed := slices.BinarySearch(p.Topics, t.name)
		return len(p.Topics) > 0 && !isListed
	})
}

func namesOf(topics []*topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.name)
	}
	return names
}

func (p *promotion) waitFor(format string, args ...any) {
	p.progress.Waiting = append(p.progress.Waiting, fmt.Sprintf(format, args...))
}

// noteAbout adds a note about some groups or topics, once. The log names all of them.
func (p *promotion) noteAbout(kind string, names []string, predicate string) {
	const shown = 10
	slices.Sort(names)
	list := fmt.Sprintf("%q", names[:min(len(names), shown)])
	if len(names) > shown {
		list += fmt.Sprintf(" and %d more", len(names)-shown)
	}
	if note := kind + " " + list + " " + predicate; len(names) > 0 && !slices.Contains(p.progress.Notes, note) {
		p.progress.Notes = append(p.progress.Notes, note)
	}
}

// outcome is errWaiting if the attempt has found something to wait for.
func (p *promotion) outcome() error {
	if len(p.progress.Waiting) > 0 {
		return errWaiting
	}
	return nil
}

func (p *promotion) readSource(next func(error)) {
	if p.link == nil {
		next(fmt.Errorf("broker %d is not connected to the source", p.m.s.Config.NodeID))
		return
	}
	p.link.Metadata(nil, func(metadata *source.Metadata, err error) {
		if p.metadata = metadata; err != nil {
			next(err)
			return
		}
		for _, t := range p.topics {
			if err := t.checkIdentity(metadata); err != nil {
				p.waitFor("%v", err)
			}
		}
		// No broker would list the groups of such a partition.
		if t := metadata.Topics[offsetsTopic]; t != nil && p.def.Groups != "" &&
			slices.ContainsFunc(t.Leaders, func(l source.Leader) bool { return l.Addr == "" }) {
			p.waitFor("a partition of the source's %s has no leader", offsetsTopic)
		}
		next(p.outcome())
	})
}

// followSource takes over the last changes of topics, partitions and settings.
func (p *promotion) followSource(next func(error)) {
	var fresh []string
	if len(p.Topics) == 0 {
		fresh = p.m.freshTopics(p.metadata)
	}
	p.m.s.surveyTopics(p.Mirror, p.def, p.link, p.metadata, fresh, p.topics, func(found survey, err error) {
		for _, problem := range found.problems {
			p.waitFor("%v", problem)
		}
		for _, change := range found.changes {
			p.waitFor("topic %s has changed at the source", change.Name)
		}
		p.m.applySurvey(p.def, found, func(failure error) { next(cmp.Or(err, failure, p.outcome())) })
	})
}

// checkQuiet requires that every record of the source is committed here, and that none has arrived lately.
func (p *promotion) checkQuiet(next func(error)) {
	p.link.Offsets(p.metadata, partitionsOf(p.topics, p.metadata), source.Latest, func(ends map[source.Partition]int64, err error) {
		if p.ends = ends; err != nil || len(p.topics) == 0 {
			next(err)
			return
		}
		p.m.s.gather(p.Mirror, namesOf(p.topics), func(status clusterStatus) {
			for _, t := range p.topics {
				for _, local := range status.of(t) {
					p.checkPartition(local)
				}
			}
			next(status.err)
		})
	})
}

func (p *promotion) checkPartition(local api.Partition) {
	end, isKnown := p.ends[source.Partition{Topic: local.Topic, Index: local.Partition}]
	p.progress.Lag += max(end-max(local.HighWatermark, 0), 0)
	producer := "a producer without an id"
	if local.LastProducer >= 0 {
		producer = fmt.Sprint("producer ", local.LastProducer)
	}
	switch {
	case local.State != api.Copying && local.Cause != "":
		p.waitFor("%s is %s: %s", local.Name(), local.State, local.Cause)
	case local.State != api.Copying:
		p.waitFor("%s is %s", local.Name(), local.State)
	case !isKnown:
		p.waitFor("the source does not list %s", local.Name())
	case local.HighWatermark < end:
		p.waitFor("%s is %d offsets behind; its last records are from %s", local.Name(), end-local.HighWatermark, producer)
	case local.End != end || local.IdleMs < p.QuietMs:
		p.waitFor("%s has not been quiet for long enough; its last records are from %s", local.Name(), producer)
	case len(local.Open) > 0:
		p.waitFor("%s has an open transaction of producer %d", local.Name(), local.Open[0].ProducerID)
	}
}

// copyGroups has every coordinator copy its groups' offsets once more. It also runs while the partitions
// are not ready, so that an operator learns of producers and groups together.
func (p *promotion) copyGroups(next func(error)) {
	if p.def.Groups == "" || len(p.topics) == 0 {
		next(p.outcome())
		return
	}
	q := api.Query{Mirror: p.Mirror, Topics: namesOf(p.topics), Offset: p.m.s.img.Provenance.Offset}
	p.m.s.askCoordinators(q, copyGroupsTimeout, func(copied api.CopiedGroups, err error) {
		for _, group := range copied.Active {
			p.waitFor("group %q has members at the source", group)
		}
		for _, group := range copied.InUse {
			p.progress.Notes = append(p.progress.Notes, fmt.Sprintf("Group %q has members here, and keeps its own offsets.", group))
		}
		for _, group := range copied.Ahead {
			p.progress.Notes = append(p.progress.Notes, fmt.Sprintf("Group %q had committed offsets beyond the last record, and continues after that record.", group))
		}
		next(cmp.Or(err, p.outcome()))
	})
}

// checkEnds requires that the source has taken no record while the offsets were copied.
func (p *promotion) checkEnds(next func(error)) {
	p.link.Offsets(p.metadata, partitionsOf(p.topics, p.metadata), source.Latest, func(ends map[source.Partition]int64, err error) {
		if err == nil && !maps.Equal(ends, p.ends) {
			p.waitFor("the source has taken new records")
			err = errWaiting
		}
		next(err)
	})
}

// seal ends the copying of all selected topics in one batch.
func (p *promotion) seal(next func(error)) {
	sums := map[string]int64{}
	for name, end := range p.ends {
		sums[name.Topic] += end
	}
	var changes []ledger.TopicChange
	for _, t := range p.topics {
		entry := t.Topic
		entry.Phase, entry.Forced, entry.End = ledger.Sealed, p.Force, sums[t.name]
		changes = append(changes, ledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
	}
	p.m.write(p.def, changes, next)
}

// finish makes the sealed topics writable in one batch, once no broker copies records or offsets for them.
func (p *promotion) finish(next func(error)) {
	m, sealed := p.m, p.selected(ledger.Sealed)
	before, def := m.text, m.def
	if !def.Closed && len(p.Topics) == 0 { // nothing is left to pause, and the source must be watched for late writes
		def.Closed, def.Paused = true, false
	}
	if len(sealed) == 0 {
		m.s.write(ledger.Change{Mirror: p.Mirror, Before: before, After: def.Text()}, next)
		return
	}
	m.s.gather(p.Mirror, namesOf(sealed), func(status clusterStatus) {
		if status.err != nil {
			next(status.err)
			return
		}
		if status.committing {
			p.waitFor("copied records or group offsets are being written")
		}
		change := ledger.Change{Mirror: p.Mirror, Before: before, After: def.Text()}
		var partitions []api.Partition
		var shortened []ledger.TopicChange
		var stopped []string
		var isForced, hasMoved bool
		for _, t := range sealed {
			entry, own := t.Topic, status.of(t)
			entry.Phase, entry.Stopped, entry.Forced, entry.End = ledger.Promoted, nil, t.Forced || p.Force, sumOfEnds(own)
			entry.PromotedMs = m.s.nowMs()
			if recordEnds(&entry, t, own); !entry.Forced && entry.End < 0 {
				p.waitFor("a partition of topic %s has no leader", t.name)
			}
			for i, cut := range t.Cuts {
				if cut.Whole && own[i].End < 0 { // a group may be beyond its end, and any guessed offset may be below its start
					p.waitFor("%s has no leader, and a failback may not have copied it again yet; start one of its brokers, "+
						"or name the other topics with --topic", own[i].Name())
				}
			}
			if cuts, isLower := cutsWithin(t, own); isLower {
				lowered := t.Topic // stays sealed, or its log could move past the lowered offsets
				lowered.Cuts, lowered.HasOldOffsets = cuts, true
				shortened = append(shortened, ledger.TopicChange{Name: t.name, Before: t.text, After: &lowered})
			}
			hasMoved = hasMoved || !entry.Forced && entry.End >= 0 && entry.End != t.End
			isForced, partitions = isForced || entry.Forced, append(partitions, own...)
			retention := t.Retention
			if entry.Forced && t.hasStopped(own) {
				retention, stopped = nil, append(stopped, t.name) // it may be the only copy
			}
			change.Topics = append(change.Topics, ledger.TopicChange{Name: t.name, Before: t.text, After: &entry, Settings: retention})
		}
		switch {
		case hasMoved:
			p.startAgain(unsealed(sealed), "records have arrived or gone since the last check", next)
		case len(shortened) > 0:
			p.startAgain(shortened, "a log is shorter than before its failback, so the group offsets are lowered again", next)
		case p.outcome() != nil:
			next(errWaiting)
		case p.Force && p.noteStarts(partitions):
			p.raiseGroups(m.s.Env.Monotonic()+raisePatience, func() { p.finish(next) })
		default:
			m.s.write(change, func(err error) {
				if err == nil {
					p.progress.Partitions, p.progress.Forced = partitions, isForced
					p.progress.Notes = append(p.progress.Notes, unfinishedCopies(sealed, status)...)
					p.noteAbout("Topics", stopped, "had stopped and may be the only copy, so their retention.ms and retention.bytes stay -1. Set them with ottla configs.")
					p.logPromoted(len(sealed), stopped)
				}
				next(err)
			})
		}
	})
}

// hasStopped reports whether the source no longer continues a sealed topic.
func (t *topic) hasStopped(partitions []api.Partition) bool {
	return t.IsOnlyCopy || len(t.Stopped) > 0 || slices.ContainsFunc(partitions, func(p api.Partition) bool { return p.State == api.Promoting && p.Cause != "" })
}

// sumOfEnds returns the sum of the log end offsets, or -1 if one is unknown.
func sumOfEnds(partitions []api.Partition) (sum int64) {
	for _, p := range partitions {
		if p.End < 0 {
			return -1
		}
		sum += p.End
	}
	return sum
}

// unsealed returns the changes with which sealed topics go back to copying.
func unsealed(sealed []*topic) (changes []ledger.TopicChange) {
	for _, t := range sealed {
		entry := t.Topic
		entry.Phase, entry.Forced, entry.End = ledger.Copying, false, 0
		changes = append(changes, ledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
	}
	return changes
}

// startAgain writes changes that call for another attempt, and ends this one.
func (p *promotion) startAgain(changes []ledger.TopicChange, reason string, next func(error)) {
	p.waitFor("%s", reason)
	p.m.write(p.m.def, changes, func(err error) { next(cmp.Or(err, errWaiting)) })
}

func (p *promotion) logPromoted(topics int, stopped []string) {
	for _, name := range stopped {
		p.m.logger.Warn("A stopped mirror topic keeps unlimited retention after its failover, since it may be the only copy; set retention.ms when it is saved", "topic", name)
	}
	if p.progress.Forced {
		p.m.logger.Warn("Failed over mirror topics; they lack the records that were not copied yet", "topics", topics, "principal", p.principal)
	} else {
		p.m.logger.Info("Promoted mirror topics", "topics", topics, "principal", p.principal)
	}
}
