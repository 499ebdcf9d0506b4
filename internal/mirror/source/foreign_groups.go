package source

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
)

// Kafka lists every group that has offsets. Azure Event Hubs lists only those with members, so an idle
// group is found only by a request that names it.

// FindUnlisted returns the consumer groups among ids that are not listed, and have offsets.
func (c *Cluster) FindUnlisted(m *Metadata, ids []string, listed []Group, done func([]Group, error)) {
	isKnown := map[string]bool{"": true}
	for _, g := range listed {
		isKnown[g.ID] = true
	}
	r := &commitReader{Cluster: c, isWanted: func(string) bool { return true }, results: map[string]Commits{}}
	var asked []Group
	for _, id := range ids {
		if !isKnown[id] {
			isKnown[id] = true
			r.results[id] = Commits{Err: errLeftOut}
			asked = append(asked, Group{ID: id, state: "Empty"})
		}
	}
	inBatches(m, asked, r.fetchBatch, func(error) {
		var found []Group
		var failure error
		for _, g := range asked {
			if result := r.results[g.ID]; len(result.Offsets) > 0 {
				found = append(found, g)
			} else if result.Err != nil && !meansNoGroup(result.Err) {
				failure = fmt.Errorf("cannot read the offsets of group %q: %w", g.ID, result.Err)
			}
		}
		done(found, failure)
	})
}

// meansNoGroup reports whether a healthy cluster responds with an error for a group that it has never had.
func meansNoGroup(err error) bool {
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable) ||
		errors.Is(err, kerr.GroupIdNotFound) || errors.Is(err, kerr.GroupAuthorizationFailed)
}

// maxNames bounds the names that one part of a pattern spells out.
const maxNames = 1000

// namesIn returns the names that a pattern spells out, such as a.b and c in `a.b|c|d.*`.
func namesIn(pattern *regexp.Regexp) []string {
	parsed, err := syntax.Parse(pattern.String(), syntax.Perl)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(spell(parsed), func(name string) bool { return name == "" || !pattern.MatchString(name) })
}

func spell(re *syntax.Regexp) (names []string) {
	switch re.Op { //nolint:exhaustive // a repetition spells no name
	case syntax.OpLiteral, syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpEndText:
		return []string{string(re.Rune)}
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL: // people rarely escape the dots in a name
		return []string{"."}
	case syntax.OpQuest:
		return append(spell(re.Sub[0]), "")
	case syntax.OpCharClass: // the parser turns app1|app2 into app[12]
		for bounds := range slices.Chunk(re.Rune, 2) {
			for r := bounds[0]; r <= bounds[1]; r++ {
				if len(names) == maxNames {
					return nil
				}
				names = append(names, string(r))
			}
		}
	case syntax.OpAlternate, syntax.OpCapture:
		for _, sub := range re.Sub {
			names = append(names, spell(sub)...)
		}
	case syntax.OpConcat:
		names = []string{""}
		for _, sub := range re.Sub {
			names = combine(names, spell(sub))
		}
	}
	return names
}

func combine(starts, ends []string) (names []string) {
	if len(starts) > 1 && len(ends) > 1 && len(starts)*len(ends) > maxNames {
		return nil
	}
	for _, start := range starts {
		for _, end := range ends {
			names = append(names, start+end)
		}
	}
	return names
}
