package configs

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// shownTopics is how many of the protected topics the tool names.
const shownTopics = 20

// showProtected says which topics a new pattern covers, because a valid pattern can still miss those that were meant.
func (t *configs) showProtected(ctx context.Context, pattern string) {
	if t.Controllers {
		fmt.Fprintln(t.Err, "A controller lists no topics. To see which ones the pattern covers, set it through --bootstrap-server.")
		return
	}
	topics, err := t.Topics(ctx)
	if err != nil {
		fmt.Fprintf(t.Err, "Warning: the pattern is set, but the topics that it covers cannot be listed: %v\n", err)
		return
	}
	policy := topicpolicy.New(map[string]string{config.ProtectedTopicsKey: pattern})
	var names []string
	for _, topic := range topics {
		if policy.Protects(*topic.Topic) {
			names = append(names, *topic.Topic)
		}
	}
	if len(names) == 0 {
		fmt.Fprintf(t.Err, "Warning: the pattern %s covers no topic that you may describe. "+
			"It must match a whole name, so end a prefix with .*\n", pattern)
		return
	}
	slices.Sort(names)
	list := strings.Join(names[:min(len(names), shownTopics)], ", ")
	if len(names) > shownTopics {
		list += fmt.Sprintf(" and %d more", len(names)-shownTopics)
	}
	fmt.Fprintf(t.Out, "The pattern protects %s: %s.\n", plural.Count(len(names), "topic"), list)
}
