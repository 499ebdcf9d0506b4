package manual

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/support/pages"
)

// blockID names a code block by its section's heading and its position in the section.
type blockID struct {
	heading string
	index   int
}

type pageBlock struct {
	pages.Block
	page string
}

// codeBlocks are those of the guide and the reference. They remember which of them a test has used.
type codeBlocks struct {
	tb   testing.TB
	all  map[blockID][]pageBlock // a heading can be on several pages
	used map[blockID]bool
}

func readManual(t *testing.T) *codeBlocks {
	c := &codeBlocks{tb: t, all: map[blockID][]pageBlock{}, used: map[blockID]bool{}}
	for _, pattern := range []string{"guide/*.md", "*.md"} {
		files, err := filepath.Glob(docs + pattern)
		check(t, err)
		for _, file := range files {
			for _, b := range pages.Read(t, file) {
				id := blockID{b.Heading, b.Index}
				c.all[id] = append(c.all[id], pageBlock{b, strings.TrimPrefix(file, docs)})
			}
		}
	}
	return c
}

// guide returns the paths of some pages of the guide.
func guide(names ...string) (paths []string) {
	for _, name := range names {
		paths = append(paths, "guide/"+name+".md")
	}
	return paths
}

func (c *codeBlocks) find(heading string, index int) pageBlock {
	c.tb.Helper()
	id := blockID{heading, index}
	if len(c.all[id]) != 1 {
		c.tb.Fatalf("%d pages have a code block %d under %q, want 1", len(c.all[id]), index, heading)
	}
	c.used[id] = true
	return c.all[id][0]
}

func (c *codeBlocks) block(heading string, index int) string {
	c.tb.Helper()
	return c.find(heading, index).Text
}

// blockOf returns the first block under a heading that several pages have.
func (c *codeBlocks) blockOf(page, heading string) string {
	c.tb.Helper()
	id := blockID{heading, 0}
	for _, b := range c.all[id] {
		if b.page == guide(page)[0] {
			c.used[id] = true
			return b.Text
		}
	}
	c.tb.Fatalf("%s has no code block under %q", page, heading)
	return ""
}

// leftOut matches the lines that the pages do not show: the notice of the variable, reports of progress, and
// what safe-to-stop --wait has waited for.
var leftOut = regexp.MustCompile(`(?m)^(Using .* from OTTLA_COMMAND_CONFIG|Waiting|Warning: trying group|` +
	`(Node \d+ is not safe to stop|The check failed):(?s:.*?)\nWaiting).*\n`)

// shows reports whether the page shows this output for a block, or none.
func (c *codeBlocks) shows(heading string, index int, output string, varying ...string) bool {
	c.tb.Helper()
	sample := c.find(heading, index).Output
	return sample == "" || sample.Matches(leftOut.ReplaceAllString(output, ""), varying...)
}

// compare fails the test if the page shows other output for a block, apart from what varying matches.
func (c *codeBlocks) compare(heading string, index int, output string, varying ...string) {
	c.tb.Helper()
	if !c.shows(heading, index, output, varying...) {
		b := c.find(heading, index)
		c.tb.Errorf("%s shows:\n%s\nbut the command has printed:\n%s", b.page, b.Output, output)
	}
}

// requireUsed fails the test for each block of the pages that it has not used, except under the given headings.
func (c *codeBlocks) requireUsed(pages []string, except ...string) {
	c.tb.Helper()
	for id, blocks := range c.all {
		for _, b := range blocks {
			if slices.Contains(pages, b.page) && !c.used[id] && !slices.Contains(except, id.heading) {
				c.tb.Errorf("code block %d under %q in %s was not run", id.index, id.heading, b.page)
			}
		}
	}
}

func TestWhatSafeToStopHasWaitedForIsLeftOut(t *testing.T) {
	t.Parallel()
	const (
		blocked = "Node 2 is not safe to stop:\n  a replica is behind\n"
		safe    = "Node 2 is safe to stop.\n"
	)
	c := readManual(t)
	c.compare("Restart a node", 0, "The check failed: timeout\nWaiting.\n"+blocked+"Waiting.\n"+safe)
	if c.shows("Restart a node", 0, blocked+safe) {
		t.Error("a verdict was left out that no wait has followed")
	}
}
