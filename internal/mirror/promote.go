package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// maxPromotedTopics keeps a promotion, with three records for each topic, within one batch.
const maxPromotedTopics = 3000

// errWaiting ends an attempt whose Progress says what it waits for.
var errWaiting = errors.New("the promotion must wait")

// promotion is one attempt to promote topics. All that it achieves is in the ledger, so any broker can
// make the next attempt.
type promotion struct {
	mirrorapi.Promotion
	// reading is what a planned promotion has seen, before it seals the topics.
	*reading
	principal string
	progress  mirrorapi.Progress
	starts    mirrorapi.Starts // to which a failover has raised the group offsets

	copying []*topic // those to seal
	// incomplete has the topics for which the operator has accepted that records are missing.
	incomplete map[string]bool
}

func (s *Service) promote(req mirrorapi.Promotion, principal string, done func(mirrorapi.Progress, error)) {
	m, err := s.usable(req.Mirror)
	if err != nil {
		done(mirrorapi.Progress{}, err)
		return
	}
	purpose := cutover.Promoting
	if req.Force {
		purpose = cutover.FailingOver
	}
	p := &promotion{Promotion: req, reading: m.newReading(req.Topics, purpose, req.QuietMs), principal: principal, starts: mirrorapi.Starts{}}
	p.copying = p.selected(mirrorledger.Copying)
	if err := p.check(); err != nil {
		done(mirrorapi.Progress{}, err)
		return
	}
	var steps []func(func(error))
	sealed := p.selected(mirrorledger.Sealed)
	switch old := slices.DeleteFunc(slices.Concat(p.copying, sealed), func(t *topic) bool { return !t.HasOldOffsets }); {
	case len(old) > 0:
		steps = append(steps, func(next func(error)) {
			m.rewindGroups(old, func(err error) { next(cmp.Or(err, errors.New("the failback has only just lowered the group offsets"))) })
		})
	case len(p.copying) > 0 && p.Force:
		steps = append(steps, p.seal)
	case len(sealed) > 0 && !p.Force: // the source's clients may have gone on since an earlier attempt checked them
		steps = append(steps, func(next func(error)) {
			p.startAgain(unsealed(sealed), "an interrupted promotion checks the source again", next)
		})
	case !p.Force:
		steps = append(steps, p.readMetadata, p.copyACLs, p.followSource, p.readTopics, p.readGroups, p.compare,
			p.copyACLs, p.copyGroupSettings, p.readWarnings, p.compare, p.announce, p.checkEnds, p.seal)
	}
	inTurn(append(steps, p.finish), func(err error) {
		if err != nil && !errors.Is(err, errWaiting) {
			if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.As(err, new(refusal)) {
				done(mirrorapi.Progress{}, err)
				return
			}
			p.waitFor("%v", err)
		}
		p.progress.Done = err == nil && len(p.selected(mirrorledger.Copying))+len(p.selected(mirrorledger.Sealed)) == 0
		done(p.progress, nil)
	})
}

func (p *promotion) check() error {
	if err := p.checkNames(); err != nil {
		return err
	}
	for _, kind := range p.Accept {
		if !slices.Contains(mirrorapi.BlockingKinds, kind) {
			return invalid("%.40q is no kind of finding that blocks a promotion; use one of %s", kind, mirrorapi.BlockingKinds)
		}
	}
	if n := len(p.copying) + len(p.selected(mirrorledger.Sealed)); n > maxPromotedTopics {
		return invalid("%d topics cannot be promoted at once; name up to %d with --topic", n, maxPromotedTopics)
	}
	if p.Force {
		return nil
	}
	if p.def.Paused && (len(p.copying) > 0 || len(p.Topics) == 0 && !p.def.Closed) {
		return invalid("mirror %s is paused; resume it, or use ottla mirror failover", p.Mirror)
	}
	for _, t := range p.copying {
		if len(t.Stopped) > 0 && !slices.Contains(p.Accept, mirrorapi.KindTopics) {
			return invalid("topic %s has stopped, so it cannot catch up: %s; ottla mirror failover keeps it as it is", t.name, sortedValues(t.Stopped)[0])
		}
	}
	return nil
}

// selected returns the requested topics that are in a phase.
func (p *promotion) selected(phase mirrorledger.Phase) []*topic {
	return slices.DeleteFunc(p.m.topicsIn(phase), func(t *topic) bool { return !p.isNamed(t.name) })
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

// followSource takes over the last changes of topics, partitions and settings.
func (p *promotion) followSource(next func(error)) {
	if p.metadata == nil && (len(p.copying) > 0 || len(p.Topics) == 0 && !p.def.Closed) {
		next(errors.New("cannot read the source: " + p.clusters.Unread))
		return
	}
	p.survey(func(found survey, err error) {
		p.m.applySurvey(p.def, found, func() {
			for _, change := range found.changes {
				if found.problems[change.Name] == nil {
					p.waitFor("topic %s has changed at the source", change.Name)
				}
			}
			next(cmp.Or(err, p.outcome()))
		})
	})
}

func (p *promotion) copyGroupSettings(next func(error)) {
	if p.metadata == nil {
		next(nil)
		return
	}
	p.m.copyGroupSettings(p.link, p.metadata, func() { next(nil) })
}

// compare ends the attempt if a finding blocks that the operator has not accepted.
func (p *promotion) compare(next func(error)) {
	p.incomplete = map[string]bool{}
	p.progress.Lag = 0
	for _, f := range cutover.Compare(&p.clusters) {
		switch {
		case !f.Blocks:
		case !slices.Contains(p.Accept, f.Kind):
			p.waitFor("%v", f)
			p.progress.Blocking = append(p.progress.Blocking, f)
		case f.Group == "":
			p.incomplete[f.Topic] = true
		}
	}
	for _, t := range p.clusters.Topics {
		for i, at := range t.Source[:min(len(t.Source), len(t.Destination))] {
			if t.State == cutover.Copying {
				p.progress.Lag += max(at.HighWatermark-max(t.Destination[i].HighWatermark, 0), 0)
			}
		}
	}
	next(p.outcome())
}

// announce reports the findings that do not block. It ends the attempt if the caller has yet to say that records will be deleted.
func (p *promotion) announce(next func(error)) {
	p.progress.Unread = p.clusters.Unread
	p.progress.Findings = cutover.Compare(&p.clusters)
	p.progress.IsAnnouncement = p.Announce && len(p.copying) > 0 &&
		slices.ContainsFunc(p.progress.Findings, func(f mirrorapi.Finding) bool { return f.Kind == mirrorapi.KindRetention })
	if p.progress.IsAnnouncement {
		p.waitFor("the retention would delete records")
	}
	next(p.outcome())
}

// checkEnds requires that the source has taken no record while the groups were copied and compared.
func (p *promotion) checkEnds(next func(error)) {
	topics := slices.DeleteFunc(slices.Clone(p.copying), func(t *topic) bool { return p.incomplete[t.name] })
	if len(topics) == 0 {
		next(nil)
		return
	}
	p.readEnds(topics, func(highWatermarks, logEnds map[source.Partition]int64, err error) {
		if err == nil && slices.ContainsFunc(partitionsOf(topics, p.metadata), func(name source.Partition) bool {
			return max(highWatermarks[name], logEnds[name]) != p.highWatermarks[name]
		}) {
			p.waitFor("the source has taken new records")
		}
		next(cmp.Or(err, p.outcome()))
	})
}

// seal ends the copying of all selected topics in one batch.
func (p *promotion) seal(next func(error)) {
	sums := map[string]int64{}
	for name, end := range p.highWatermarks {
		sums[name.Topic] += end
	}
	var changes []mirrorledger.TopicChange
	for _, t := range p.copying {
		entry := t.Topic
		entry.Phase, entry.Forced, entry.End = mirrorledger.Sealed, p.Force || p.incomplete[t.name], sums[t.name]
		changes = append(changes, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
	}
	if len(changes) == 0 {
		next(nil)
		return
	}
	p.m.write(p.def, changes, next)
}

// finish makes the sealed topics writable in one batch, once no broker copies records or offsets for them.
func (p *promotion) finish(next func(error)) {
	m, sealed := p.m, p.selected(mirrorledger.Sealed)
	before, def := m.text, m.def
	if !def.Closed && len(p.Topics) == 0 { // nothing is left to pause, and the source must be watched for late writes
		def.Closed, def.Paused = true, false
	}
	if len(sealed) == 0 {
		m.s.write(mirrorledger.Change{Mirror: p.Mirror, Before: before, After: def.Text()}, next)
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
		change := mirrorledger.Change{Mirror: p.Mirror, Before: before, After: def.Text()}
		var partitions []mirrorapi.Partition
		var shortened []mirrorledger.TopicChange
		var stopped, unlimited []string
		var isForced, hasMoved bool
		for _, t := range sealed {
			entry, own := t.Topic, status.of(t)
			entry.Phase, entry.Stopped, entry.Forced, entry.End = mirrorledger.Promoted, nil, t.Forced || p.Force, sumOfEnds(own)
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
				shortened = append(shortened, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &lowered})
			}
			hasMoved = hasMoved || !entry.Forced && entry.End >= 0 && entry.End != t.End
			isForced, partitions = isForced || entry.Forced, append(partitions, own...)
			retention := validSettings(config.ScopeTopic, t.Retention)
			if entry.IsOnlyCopy = entry.Forced && t.hasStopped(own); entry.IsOnlyCopy {
				stopped = append(stopped, t.name)
			} else if entry.Forced && cutover.IsLimited(retention) {
				unlimited = append(unlimited, t.name)
			}
			if entry.Forced { // it may be the only copy of records that have expired while the source was away
				retention = nil
			}
			settings := map[string]string{}
			maps.Copy(settings, retention)
			maps.Copy(settings, p.deferred[t.name])
			change.Topics = append(change.Topics, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry, Settings: settings})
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
					p.noteAbout("Topics", unlimited, "keep an unlimited retention, so no record is deleted. When their consumers have caught up, "+
						"apply the source's with ottla mirror apply-retention --mirror "+p.Mirror+".")
					p.noteAbout("Topics", namesOf(slices.DeleteFunc(slices.Clone(sealed), m.s.hasMinISR)), "have fewer in-sync replicas than min.insync.replicas, "+
						"so they refuse writes with acks=all, and consumers do not get their last records. Start their brokers, or lower that setting with ottla configs.")
					p.logPromoted(len(sealed), stopped)
				}
				next(err)
			})
		}
	})
}

// hasStopped reports whether the source no longer continues a sealed topic.
func (t *topic) hasStopped(partitions []mirrorapi.Partition) bool {
	return t.IsOnlyCopy || len(t.Stopped) > 0 || slices.ContainsFunc(partitions, func(p mirrorapi.Partition) bool { return p.State == mirrorapi.Promoting && p.Cause != "" })
}

// hasMinISR reports whether every partition of a topic that has a leader can commit records.
func (s *Service) hasMinISR(t *topic) bool {
	text, _ := s.img.Configs.Topic(s.Config, t.name).Lookup(minISRSetting)
	minISR, _ := strconv.Atoi(text) // the controller has validated it
	for _, p := range t.local.Partitions {
		if p.Leader >= 0 && len(p.ISR) < min(minISR, len(p.Replicas)) {
			return false
		}
	}
	return true
}

// sumOfEnds returns the sum of the log end offsets, or -1 if one is unknown.
func sumOfEnds(partitions []mirrorapi.Partition) (sum int64) {
	for _, p := range partitions {
		if p.End < 0 {
			return -1
		}
		sum += p.End
	}
	return sum
}

// unsealed returns the changes with which sealed topics go back to copying.
func unsealed(sealed []*topic) (changes []mirrorledger.TopicChange) {
	for _, t := range sealed {
		entry := t.Topic
		entry.Phase, entry.Forced, entry.End = mirrorledger.Copying, false, 0
		changes = append(changes, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
	}
	return changes
}

// startAgain writes changes that call for another attempt, and ends this one.
func (p *promotion) startAgain(changes []mirrorledger.TopicChange, reason string, next func(error)) {
	p.waitFor("%s", reason)
	p.m.write(p.m.def, changes, func(err error) { next(cmp.Or(err, errWaiting)) })
}

func (p *promotion) logPromoted(topics int, stopped []string) {
	for _, name := range stopped {
		p.m.logger.Warn("A stopped mirror topic keeps unlimited retention after its failover, since it may be the only copy; set retention.ms when it is saved", "topic", name)
	}
	if p.progress.Forced {
		p.m.logger.Warn("Failed over mirror topics; they lack the records that were not copied yet, and keep an unlimited retention until ottla mirror apply-retention", "topics", topics, "principal", p.principal)
	} else {
		p.m.logger.Info("Promoted mirror topics", "topics", topics, "accepted", p.Accept, "principal", p.principal)
	}
}
