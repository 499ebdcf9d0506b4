package group

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/condition"
)

func TestAPresentWaitIsNoHistory(t *testing.T) {
	var out strings.Builder
	tool := groupTool{Client: &admin.Client{Streams: &command.Streams{Out: &out}}}
	g := &condition.GroupProgress{KnowsWaits: true, Rebalances: 2, Waits: []condition.Wait{{For: condition.AwaitsJoin, Since: time.Minute}}}
	tool.printWaits(groupView{}, g)
	tool.printHistory(t.Context(), g)
	if !regexp.MustCompile(`^Now: it has waited 1m0s for a member.*\nHistory: 2 rebalances.*\n$`).MatchString(out.String()) {
		t.Error(out.String())
	}
}
