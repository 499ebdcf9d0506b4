package restore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// maxDescribed bounds the topics that one message lists.
const maxDescribed = 50

// history is what the backup has besides the chosen checkpoint. It only serves messages, so it stays
// empty if the store fails.
type history struct {
	archive *archive.Archive
	numbers archive.Range
	times   archive.Times
	newest  *archive.Checkpoint
}

func readHistory(a *archive.Archive, numbers archive.Range) history {
	times, err := a.Times(numbers)
	newest, _, _ := a.Newest(numbers)
	if err != nil || newest == nil {
		return history{newest: new(archive.Checkpoint)}
	}
	return history{a, numbers, times, newest}
}

func (h history) restorable(isMeant func(topic string) bool) []*archive.Incarnation {
	return slices.DeleteFunc(archive.Incarnations(h.times, h.newest, isMeant), func(t *archive.Incarnation) bool { return t.ToMs == 0 })
}

// describe returns a line for each topic, with the --at that selects its last state.
func (h history) describe(all []*archive.Incarnation) (lines []string) {
	if len(all) == 0 {
		return nil
	}
	shown := all[:min(len(all), maxDescribed)]
	_ = h.archive.Measure(h.numbers, h.newest, shown, archive.QuickSizes) // the lines then lack the sizes
	for _, t := range shown {
		line := fmt.Sprintf("--at %s  %s, backed up since %s", archive.FormatTime(t.ToMs), t.Name, archive.FormatTime(t.FromMs))
		if t.Offsets != nil {
			line += fmt.Sprintf(", %s", plural.Count(*t.Offsets, "offset"))
		}
		if t.Bytes != nil {
			line += ", " + plural.Bytes(*t.Bytes)
		}
		if t.IsDeleted {
			line += "; then it was deleted"
		} else if t.IsExcluded {
			line += "; then it was excluded from the backup"
		}
		lines = append(lines, line)
	}
	if len(all) > len(shown) {
		lines = append(lines, fmt.Sprintf("and %d more, which ottla backup list shows", len(all)-len(shown)))
	}
	return lines
}

// withChoices adds the topics among which the operator can choose to an error.
func (h history) withChoices(err error, choices []*archive.Incarnation) error {
	if len(choices) == 0 {
		return fmt.Errorf("%w; ottla backup list shows the topics", err)
	}
	return fmt.Errorf("%w\nThe backup has these topics. Choose one by the time of its last state:\n  %s", err, strings.Join(h.describe(choices), "\n  "))
}

// annotate tells of the states that the operator may want instead of the plan's.
func (h history) annotate(p *Plan, isSelected func(topic string) bool) {
	restored := map[string]bool{}
	for _, t := range p.Topics {
		restored[t.ID.String()] = true
		for _, event := range t.Losses(h.times) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("topic %s: %s", t.StoredName, event))
		}
	}
	p.Others = h.describe(slices.DeleteFunc(h.restorable(isSelected), func(t *archive.Incarnation) bool {
		return restored[t.ID] && t.FromMs <= p.TimeMs && p.TimeMs <= t.ToMs
	}))
}
