package mirror

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// shellStar is a * that its writer has meant as in a shell.
var shellStar = regexp.MustCompile(`([\w-])\*`)

// whyNoTopics says what to change in a definition that selects no topic to copy.
func whyNoTopics(def mirrorledger.Definition, metadata *source.Metadata) string {
	firstMatch := func(expression string) string {
		def.Topics = expression
		selects, err := def.TopicFilter()
		for _, name := range slices.Sorted(maps.Keys(metadata.Topics)) {
			if err == nil && selects(name) {
				return name
			}
		}
		return ""
	}
	given := def.Topics
	if name := firstMatch(given); name != "" && metadata.Topics[name].IsInternal {
		return fmt.Sprintf("it matches %s, but a mirror leaves out the brokers' own topics; --groups copies the offsets of groups", name)
	}
	alternatives := strings.NewReplacer(", ", "|", ",", "|").Replace(given)
	for _, meant := range []string{alternatives, shellStar.ReplaceAllString(alternatives, "$1.*"), "." + given} {
		if meant != given && firstMatch(meant) != "" {
			return fmt.Sprintf("--topics takes one regular expression, so write '%s'", meant)
		}
	}
	return "check --topics and --exclude, and that the mirror's user has Describe on the topics"
}
