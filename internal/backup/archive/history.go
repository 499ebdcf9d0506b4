package archive

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/logging/plural"
)

// Selection holds the patterns of --topics and --exclude. Exclude may be nil.
type Selection struct{ Topics, Exclude *regexp.Regexp }

// Has reports whether a topic is selected.
func (s Selection) Has(topic string) bool {
	return s.Topics.MatchString(topic) && (s.Exclude == nil || !s.Exclude.MatchString(topic))
}

// Incarnation is a topic over its time in the backup. A name that was deleted and created again has several.
type Incarnation struct {
	Name, ID   string
	Partitions int32
	// FromMs and ToMs are the first and the last checkpoint that have all of it, or 0.
	FromMs, ToMs          int64
	IsDeleted, IsExcluded bool
	// Offsets and Bytes are those at ToMs, or nil if Measure has not found them.
	Offsets, Bytes *int64
	// Topic is its entry in the newest checkpoint, or else at ToMs if Measure has read that. It may be nil.
	Topic *Topic
}

// Times are those of the checkpoints that can be restored: all from OldestMs on, and the kept ones.
type Times struct {
	OldestMs int64
	KeptMs   []int64
}

// Has reports whether the checkpoint of a time has not expired.
func (t Times) Has(ms int64) bool { return ms >= t.OldestMs || slices.Contains(t.KeptMs, ms) }

// Times returns those of a range, without the damaged checkpoints.
func (a *Archive) Times(r Range) (Times, error) {
	times := Times{OldestMs: math.MaxInt64}
	oldest, err := a.Oldest(r)
	if oldest == nil {
		return times, err
	}
	times.OldestMs = oldest.TimeMs
	for _, number := range r.Kept {
		if c, err := a.Load(number); err == nil {
			times.KeptMs = append(times.KeptMs, c.TimeMs)
		} else if !IsDamage(err) {
			return times, err
		}
	}
	return times, nil
}

// Incarnations returns the selected topics that can be restored up to a checkpoint, and those
// that are still incomplete, by name and time.
func Incarnations(times Times, c *Checkpoint, isSelected func(topic string) bool) (all []*Incarnation) {
	add := func(t *Incarnation, firstMs, lastMs int64) {
		if times.Has(lastMs) {
			t.FromMs, t.ToMs = min(max(firstMs, times.OldestMs), lastMs), lastMs
		}
		if isSelected(t.Name) && (t.ToMs > 0 || t.Topic != nil) {
			all = append(all, t)
		}
	}
	for name, t := range c.State.Topics {
		add(&Incarnation{Name: name, ID: t.ID.String(), Partitions: t.Partitions, Topic: t}, t.FirstMs, t.LastWholeMs(c))
	}
	for id, t := range c.State.Deleted {
		add(&Incarnation{Name: t.Name, ID: id, Partitions: t.Partitions, IsDeleted: !t.IsExcluded, IsExcluded: t.IsExcluded}, t.FirstMs, t.LastMs)
	}
	slices.SortFunc(all, func(a, b *Incarnation) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.FromMs, b.FromMs), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// LastWholeMs returns the time of the last checkpoint up to the topic's own that has all of it, or 0.
func (t *Topic) LastWholeMs(own *Checkpoint) int64 {
	if t.Lacks != "" {
		return t.WholeMs
	}
	return own.TimeMs
}

// Losses describes the truncations that a restore can undo.
func (t *Topic) Losses(times Times) (events []string) {
	for _, e := range t.Truncations {
		if !times.Has(e.BeforeMs) {
			continue
		}
		others := ""
		if e.Count > 1 {
			others = fmt.Sprintf(", and so had %s", plural.Count(e.Count-1, "more partition"))
		}
		events = append(events, fmt.Sprintf("by %s, partition %d had lost or replaced records (end offset %d, then %d)%s; --at %s selects the last state before that",
			FormatTime(e.NoticedMs), e.Partition, e.OldEnd, e.NewEnd, others, FormatTime(e.BeforeMs)))
	}
	return events
}

// Effort is how much of the store Measure reads.
type Effort int

// The efforts. All but the last search for at most quickSearches times.
const (
	NoSizes    Effort = iota
	QuickSizes        // only in a backup of up to quickCheckpoints
	AllSizes
)

const quickSearches, quickCheckpoints = 10, 2000

// Measure finds the offsets and the sizes of a checkpoint's incarnations. The sizes need a read of
// every checkpoint that lists their records.
func (a *Archive) Measure(numbers Range, newest *Checkpoint, all []*Incarnation, effort Effort) (err error) {
	c, searches := newest, 0
	spansOf := map[*Incarnation][]*Span{}
	for _, t := range slices.SortedStableFunc(slices.Values(all), func(a, b *Incarnation) int { return cmp.Compare(b.ToMs, a.ToMs) }) {
		if t.ToMs < c.TimeMs {
			if t.ToMs == 0 || effort != AllSizes && searches == quickSearches {
				break
			}
			searches++
			if c, err = a.At(Range{numbers.First, c.Number, numbers.Kept}, t.ToMs); c == nil {
				return err
			}
		}
		stored := c.State.Topics[t.Name]
		if stored == nil || c.TimeMs != t.ToMs { // its checkpoint is damaged
			continue
		}
		t.Topic = cmp.Or(t.Topic, stored)
		t.Offsets = new(int64)
		for i := range stored.Partitions {
			s := c.State.Span(t.Name, i)
			*t.Offsets += s.To - s.From
			spansOf[t] = append(spansOf[t], s)
		}
	}
	if effort == NoSizes || effort == QuickSizes && newest.Number > quickCheckpoints {
		return nil
	}
	if _, err := a.Locate(newest, slices.Concat(slices.Collect(maps.Values(spansOf))...)); err != nil {
		return err
	}
	for t, spans := range spansOf {
		t.Bytes = new(int64)
		for _, s := range spans {
			*t.Bytes += s.Bytes
		}
	}
	return nil
}
