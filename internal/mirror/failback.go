package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/replica"
)

// maxFailbackEntryBytes leaves space in an entry for the leader epochs of its cuts and for stopped partitions.
const maxFailbackEntryBytes = 14 << 10

// failback turns topics of this cluster into mirror topics of the source that was promoted from them.
type failback struct {
	s        *Service
	tk       *task.Task
	mirror   string
	topics   []string // sorted
	link     *link
	metadata *source.Metadata
	lineage  lineage

	settings map[string]source.Settings
	origins  map[string][]mirrorapi.Origin
	tails    map[source.Partition][]mirrorapi.Tail
	changes  []mirrorledger.TopicChange
	cuts     []mirrorapi.PlannedCut
}

// plan finds the changes. It changes nothing.
func (f *failback) plan(l *link, metadata *source.Metadata, ancestors lineage) (err error) {
	if len(f.topics) == 0 {
		return nil
	}
	f.link = l
	f.metadata = metadata
	f.lineage = ancestors
	f.origins = map[string][]mirrorapi.Origin{}
	for _, name := range f.topics {
		if err := f.readOrigins(name); err != nil {
			return err
		}
	}
	if f.settings, err = l.settings(f.tk, metadata, f.topics, slices.Concat(mirrorledger.FollowedSettings, mirrorledger.RetentionSettings)); err != nil {
		return err
	}
	if err := f.readRetained(); err != nil {
		return err
	}
	if err := f.gatherTails(); err != nil {
		return err
	}
	for _, name := range f.topics {
		if err := f.planChange(name, f.settings[name]); err != nil {
			return err
		}
	}
	return nil
}

// readRetained finds each partition's first record that has not expired at the source. The two clusters delete expired
// records at different times, so only a later one counts as missing here.
func (f *failback) readRetained() error {
	const width = 16
	return task.Parallel(f.tk, len(f.topics), width, func(tk *task.Task, i int) error {
		name := f.topics[i]
		origins, settings, since := f.origins[name], f.settings[name].Values, source.Earliest
		if ms, err := strconv.ParseInt(settings["retention.ms"], 10, 64); err == nil && ms >= 0 && strings.Contains(settings["cleanup.policy"], "delete") {
			since = max(f.s.nowMs()-ms, 0)
		}
		partitions := make([]source.Partition, len(origins))
		for i := range partitions {
			partitions[i] = source.Partition{Topic: name, Index: int32(i)}
		}
		offsets, err := f.link.offsets(tk, f.metadata, partitions, since)
		for p, offset := range offsets {
			if p.Topic == name && p.Index >= 0 && int(p.Index) < len(origins) {
				origins[p.Index].Retained = offset
			}
		}
		return err
	})
}

// readOrigins checks that the source's topic was promoted from the local one, and notes where.
func (f *failback) readOrigins(name string) error {
	s := f.s
	local, text := s.img.Topics.ByName(name), s.entries[mirrorledger.TopicKey(name)]
	at, isMirrored := f.lineage[name]
	if local == nil {
		return invalid("topic %s has just been deleted here; try again", name)
	}
	isTiered, _ := strconv.ParseBool(s.img.Configs.Get(image.ResourceTopic, name)["remote.storage.enable"])
	switch other, isReadOnly := mirrorledger.ReadOnly(text, local.ID); {
	case isReadOnly:
		return invalid("topic %s belongs to mirror %s here; leave it out with --exclude", name, other)
	case !isMirrored || !at.IsPromoted || at.mirror.ClusterID != s.ClusterID || at.SourceID != local.ID.String():
		return invalid("topic %s cannot fail back, because no mirror of the source has promoted it from the topic here, or that mirror has been deleted; "+
			"leave it out with --exclude, or save the records that only this cluster has and delete the topic here", name)
	case isTiered:
		return invalid("topic %s is tiered here, and cannot fail back; leave it out with --exclude, or save the records that only this cluster has and delete the topic here", name)
	case len(at.Partitions) < len(local.Partitions):
		return invalid("topic %s has %d partitions here and %d at the source; add the others there", name, len(local.Partitions), len(at.Partitions))
	}
	for _, p := range at.Partitions[:len(local.Partitions)] {
		switch {
		case p.State == mirrorapi.Offline:
			return invalid("%s has no leader at the source; try again", p.Name())
		case p.Origin == nil:
			return invalid("the source has not stored where %s was promoted, as happens for topics with many hundreds of partitions; "+
				"leave it out with --exclude, or save the records that only this cluster has and delete the topic here", p.Name())
		}
		f.origins[name] = append(f.origins[name], *p.Origin)
	}
	return nil
}

// gatherTails asks every replica that is up. One that is down checks its own log when it returns.
func (f *failback) gatherTails() error {
	s := f.s
	f.tails = map[source.Partition][]mirrorapi.Tail{}
	q, brokers := mirrorapi.Query{Origins: f.origins, Offset: s.img.Provenance.Offset}, s.unfencedBrokers()
	return task.Parallel(f.tk, len(brokers), len(brokers), func(tk *task.Task, i int) error {
		status, err := askBroker[mirrorapi.Status](tk, s, brokers[i].ID, protocol.MirrorStatus, q, statusTimeout)
		for _, tail := range status.Tails {
			name := source.Partition{Topic: tail.Topic, Index: tail.Partition}
			f.tails[name] = append(f.tails[name], tail)
		}
		return err
	})
}

// tails describes this broker's replicas of topics that are to fail back.
func (s *Service) tails(origins map[string][]mirrorapi.Origin) (tails []mirrorapi.Tail, _ error) {
	for _, name := range slices.Sorted(maps.Keys(origins)) {
		for i, origin := range origins[name] {
			p, err := s.Replicas.Partition(replica.TopicPartition{Topic: name, Partition: int32(i)})
			if err != nil {
				continue
			}
			log := p.Log()
			if log == nil {
				continue
			}
			tail := mirrorapi.Tail{
				Topic: name, Partition: int32(i), LeaderEpoch: -1, Start: log.StartOffset(), End: log.EndOffset(), CompactedTo: replica.CompactedTo(log),
			}
			tail.Common = max(min(origin.End, tail.End), 0)
			if _, end := log.EndOffsetForEpoch(origin.SourceEpoch); end >= 0 { // later leaders here may have lost copied records
				tail.Common = min(tail.Common, end)
			}
			if leader, epoch := p.Leadership(); leader == s.Config.NodeID {
				tail.LeaderEpoch = epoch
			}
			for _, producer := range log.OpenTransactions() {
				tail.Open = append(tail.Open, mirrorapi.Transaction{ProducerID: producer.ID, FirstOffset: producer.TxnStart})
			}
			tail.LacksStart = origin.Retained < min(tail.Start, tail.Common)
			from := min(tail.Common, origin.FirstOpen)
			if needsWholeCopy(tail, tail.Common, from) {
				from = 0
			}
			if err := p.CheckSpaceToSetAside(log, from); err != nil {
				return nil, fmt.Errorf("%s cannot fail back: %w", p.Name(), err)
			}
			tails = append(tails, tail)
		}
	}
	return tails, nil
}

// needsWholeCopy reports whether a replica lacks earlier records: it has deleted them, or the records that it
// gives up may have made its cleaner remove them.
func needsWholeCopy(tail mirrorapi.Tail, common, firstOpen int64) bool {
	return tail.LacksStart || tail.End > common && tail.CompactedTo > firstOpen
}

func (f *failback) planChange(name string, effective source.Settings) error {
	s, at := f.s, f.metadata.Topics[name]
	local := s.img.Topics.ByName(name)
	if local == nil || local.ID.String() != f.lineage[name].SourceID || len(local.Partitions) != len(f.origins[name]) {
		return invalid("topic %s has just changed here; try again", name)
	}
	settings, retention, err := splitSettings(name, effective)
	if err != nil {
		return err
	}
	// The source has written nothing before its promotion that the log here lacks.
	entry := &mirrorledger.Topic{
		Mirror: f.mirror, ID: local.ID, SourceID: at.ID, CreatedMs: min(f.lineage[name].PromotedMs, s.nowMs()),
		Phase: mirrorledger.Copying, Retention: retention, HasOldOffsets: true,
	}
	highest := highestEpoch(at)
	for i, origin := range f.origins[name] {
		cut, err := f.planCut(source.Partition{Topic: name, Index: int32(i)}, origin)
		if err != nil {
			return err
		}
		if cut.Common < origin.End {
			entry.CreatedMs = 0 // that does not hold for the records that were lost here
		}
		f.cuts, highest = append(f.cuts, cut), max(highest, local.Partitions[i].LeaderEpoch)
		entry.Cuts = append(entry.Cuts, mirrorledger.Cut{
			Offset: cut.Common, Open: cut.Common - cut.FirstOpen, Whole: cut.Whole,
			SourceEpoch: f.metadata.Leader(source.Partition{Topic: name, Index: int32(i)}).Epoch,
		})
	}
	if entry.FirstEpoch = firstEpoch(highest); len(entry.Text()) > maxFailbackEntryBytes {
		return invalid("topic %s has too many partitions to fail back; leave it out with --exclude, or save the records that only this cluster has and delete the topic here", name)
	}
	change := mirrorledger.TopicChange{Name: name, Before: s.entries[mirrorledger.TopicKey(name)], After: entry, Settings: settings}
	if len(at.Leaders) > len(local.Partitions) {
		change.Partitions = int32(len(at.Leaders))
	}
	f.changes = append(f.changes, change)
	return nil
}

func (f *failback) planCut(name source.Partition, origin mirrorapi.Origin) (mirrorapi.PlannedCut, error) {
	leader := mirrorapi.Tail{LeaderEpoch: -1}
	for _, tail := range f.tails[name] {
		if tail.LeaderEpoch > leader.LeaderEpoch {
			leader = tail
		}
	}
	switch {
	case leader.LeaderEpoch < 0:
		return mirrorapi.PlannedCut{}, invalid("%s has no leader here; try again", name)
	case len(leader.Open) > 0: // its producer could be told that it has committed
		return mirrorapi.PlannedCut{}, invalid("%s has an open transaction of producer %d here; stop that producer, and try again when the transaction has ended",
			name, leader.Open[0].ProducerID)
	}
	cut := mirrorapi.PlannedCut{
		Topic: name.Topic, Partition: name.Index, Start: leader.Start, Common: leader.Common, End: leader.End,
		FirstOpen: max(min(origin.FirstOpen, leader.Common), 0),
	}
	cut.LacksStart = slices.ContainsFunc(f.tails[name], func(tail mirrorapi.Tail) bool { return tail.LacksStart })
	cut.Whole = slices.ContainsFunc(f.tails[name], func(tail mirrorapi.Tail) bool { return needsWholeCopy(tail, cut.Common, cut.FirstOpen) })
	return cut, nil
}

// apply takes the topics over, each in one batch, for a mirror whose stored definition is text.
func (f *failback) apply(text, principal string) error {
	return task.Parallel(f.tk, len(f.changes), writesAtOnce, func(tk *task.Task, i int) error {
		if err := f.s.write(tk, mirrorledger.Change{Mirror: f.mirror, Before: text, After: text, Topics: f.changes[i : i+1]}); err != nil {
			return fmt.Errorf("topic %s may not have failed back; run the command again: %w", f.changes[i].Name, err)
		}
		f.s.logger.Warn("Topic fails back, and is read-only; each replica sets aside the records that the source lacks",
			"mirror", f.mirror, "topic", f.changes[i].Name, "principal", principal)
		return nil
	})
}
