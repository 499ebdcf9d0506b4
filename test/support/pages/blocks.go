package pages

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// Block is a code block of a page.
type Block struct {
	Heading string // of its section, or the page's title before the first section
	Index   int    // among the blocks of that section
	Text    string
	Output  Sample // empty if the page shows none
}

// element captures a title or a section's heading, or a code block's indentation, language and text.
var element = regexp.MustCompile("(?m)^##? (.*)$|^( *)```(\\w*)\n((?s:.*?))^ *```$")

// Read returns the code blocks of the page at path.
func Read(t testing.TB, path string) []Block {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return parse(strings.ReplaceAll(string(text), "\r\n", "\n"))
}

func parse(page string) (blocks []Block) {
	var next Block
	previousEnd := 0
	for _, at := range element.FindAllStringSubmatchIndex(page, -1) {
		isAdjacent := next.Index > 0 && strings.TrimSpace(page[previousEnd:at[0]]) == ""
		previousEnd = at[1]
		if at[2] >= 0 {
			next = Block{Heading: page[at[2]:at[3]]}
			continue
		}
		indentation, language := page[at[4]:at[5]], page[at[6]:at[7]]
		next.Text = strings.ReplaceAll("\n"+page[at[8]:at[9]], "\n"+indentation, "\n")[1:]
		if language == "text" && isAdjacent {
			blocks[len(blocks)-1].Output = Sample(next.Text)
			continue
		}
		blocks = append(blocks, next)
		next.Index++
	}
	return blocks
}
