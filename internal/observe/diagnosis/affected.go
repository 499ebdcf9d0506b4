package diagnosis

import (
	"cmp"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
)

// This file finds the partitions of a finding. The census has counted those of the causes that the metadata shows. Any other
// finding, and any that has taken up symptoms, selects its partitions in a walk of its own, which a sound cluster never needs.

// selector reports whether a finding affects a partition.
type selector func(name Partition, p *image.Partition) bool

// affects adds partitions to a finding. countAffected must follow.
func (f *Finding) affects(more ...selector) {
	f.selectors = append(f.selectors, more...)
	f.isUncounted = f.isUncounted || len(more) > 0
}

func (f Finding) selects(name Partition, p *image.Partition) bool {
	return slices.ContainsFunc(f.selectors, func(selects selector) bool { return selects(name, p) })
}

func (o *Observation) withCause(why cause) selector {
	return func(_ Partition, p *image.Partition) bool {
		var scratch [4]cause
		return slices.Contains(appendCauses(scratch[:0], o.Image, p), why)
	}
}

func ledBy(broker int32) selector {
	return func(_ Partition, p *image.Partition) bool { return p.Leader == broker }
}

func (o *Observation) unwritableOn(broker int32) selector {
	return func(name Partition, p *image.Partition) bool {
		return p.Leader == broker && o.Census.unwritable.has(name, p)
	}
}

func namedIn(conditions []condition.Condition) selector {
	named := map[Partition]bool{}
	for _, c := range conditions {
		named[Partition{Topic: c.Topic, Partition: c.Partition}] = true
	}
	return func(name Partition, _ *image.Partition) bool { return named[name] }
}

func (o *Observation) countAffected(all []Finding) {
	for i, f := range all {
		if !f.isUncounted || o.Census == nil {
			continue
		}
		var t tally
		o.Census.each(f.selects, t.note)
		all[i].Affected = o.affectedOf(&t)
		all[i].Affected.Partitions += f.unnamed
	}
}

func (o *Observation) affectedOf(t *tally) Affected {
	examples := slices.DeleteFunc(slices.Concat(t.examples[:]...), func(p Partition) bool { return o.hides(p.Topic) })
	return Affected{Counts: t.Counts, Examples: examples[:min(len(examples), maxExamples)]}
}

// AffectedPartition is a partition of a finding, with its state.
type AffectedPartition struct {
	Name  Partition
	State string
}

// PartitionsOf lists the partitions of a finding that the observer may see, those in the worst state first.
func (o *Observation) PartitionsOf(f Finding) (all []AffectedPartition) {
	if o.Census == nil {
		return nil
	}
	o.Census.each(f.selects, func(name Partition, state string) {
		if !o.hides(name.Topic) {
			all = append(all, AffectedPartition{name, state})
		}
	})
	slices.SortStableFunc(all, func(a, b AffectedPartition) int { return cmp.Compare(rankOf(a.Name, a.State), rankOf(b.Name, b.State)) })
	return all
}
