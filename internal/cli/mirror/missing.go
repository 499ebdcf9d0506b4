package mirror

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// reportMissing prints the source's partitions that the mirror should have and lacks. That is lag until the promotion.
// It returns how many will never be copied.
func (r *run) reportMissing(ctx context.Context, source *admin.Client, m mirrorapi.Mirror, only []string) (different int, err error) {
	included, includeErr := regexp.Compile("^(?:" + m.TopicPattern + ")$")
	excluded, excludeErr := regexp.Compile("^(?:" + m.ExcludePattern + ")$")
	if err := cmp.Or(includeErr, excludeErr); err != nil {
		return 0, err
	}
	resp, err := source.Metadata(ctx, "Metadata", nil)
	if err != nil {
		return 0, fmt.Errorf("cannot list the source's topics: %w", err)
	}
	here, err := r.Metadata(ctx, "Metadata", nil)
	if err != nil {
		return 0, err
	}
	isHere := map[string]bool{}
	for _, t := range here.Topics {
		isHere[*cmp.Or(t.Topic, new(""))] = true
	}
	ours, areAllPromoted := map[string]mirrorapi.Topic{}, len(m.Topics) > 0
	for _, t := range m.Topics {
		ours[t.Name], areAllPromoted = t, areAllPromoted && t.IsPromoted
	}
	var lines []string
	for _, theirs := range resp.Topics {
		if theirs.Topic == nil || len(only) > 0 && !slices.Contains(only, *theirs.Topic) {
			continue
		}
		name := *theirs.Topic
		t, exists := ours[name]
		missing := max(len(theirs.Partitions), 1) - len(t.Partitions) // a topic with an error has none listed
		switch {
		case missing <= 0, !exists && (theirs.IsInternal || topicpolicy.IsOwnTopic(name) || !included.MatchString(name) || excluded.MatchString(name)):
		case !exists && isHere[name]:
			lines = append(lines, command.Printable(name)+" exists in both clusters, and is not part of the mirror.\n")
		case !exists && areAllPromoted:
			different += missing
			lines = append(lines, command.Printable(name)+" differs: only the source has it. If you have deleted it here, name the other topics with --topic.\n")
		case t.IsPromoted:
			different += missing
			lines = append(lines, fmt.Sprintf("%s differs: the source has %d partitions, and the mirror %d.\n", command.Printable(name), len(theirs.Partitions), len(t.Partitions)))
		default:
			lines = append(lines, fmt.Sprintf("%s has %d partitions at the source that are not copied yet.\n", command.Printable(name), missing))
		}
	}
	slices.Sort(lines)
	fmt.Fprint(r.Out, strings.Join(lines, ""))
	return different, nil
}
