package access

import (
	"bufio"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// Each question takes one line of what is typed, or comes through a pipe.
func TestEachQuestionHasItsAnswer(t *testing.T) {
	var out strings.Builder
	s := &command.Streams{In: strings.NewReader("y\nno\nY\r\n"), Out: &out}
	tool := &acls{Client: &admin.Client{Streams: s}, cmd: NewACLs(s), replies: bufio.NewReader(s.In)}
	for i, want := range []bool{true, false, true, false} {
		if got := tool.confirmed("?"); got != want {
			t.Errorf("answer %d: %t", i, got)
		}
	}
	if out.String() != "?\n?\n?\n?\n" {
		t.Errorf("asked %q", out.String())
	}
}

func TestListingFormatsAnEntryAFixedNumberOfTimes(t *testing.T) {
	const entries = 1000
	var all aclEntries
	for i := range 2 * entries { // each entry comes twice
		all.add(clusterResource, aclEntry{principal: "User:" + strconv.Itoa(i*7919%entries), host: "*"})
	}
	if len(all.of[clusterResource]) != entries || len(all.has) != entries {
		t.Fatalf("the list has %d entries, and the index %d", len(all.of[clusterResource]), len(all.has))
	}
	allocations := testing.AllocsPerRun(1, func() { all.print(&command.Streams{Out: io.Discard}, func(aclEntry) bool { return true }) })
	if allocations > 20*entries {
		t.Errorf("printing %d entries takes %.0f allocations", entries, allocations)
	}
}
