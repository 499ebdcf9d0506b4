package internal_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// pages are what a newcomer reads first, relative to the root of the repository.
var pages = []string{
	"*.md", "bench/*.md", "docs/*.md", "docs/*/*.md", "examples/*/*.md", "test/*.md", "test/support/explore/*.md",
	"internal/*.md", "internal/*/README.md", "internal/replica/*/README.md", "internal/*/testdata/README.md",
	"internal/security/*/README.md", "schemas/*.md",
}

var (
	// codePath is a file between backquotes, from the root or from internal/. A name without a folder speaks of any such file.
	codePath = regexp.MustCompile("`([a-z0-9_.-]+(?:/[a-z0-9_.-]+)+\\.(?:go|md|txt|sh|tsv))`")
	// link captures the path and the anchor of a relative link; either may be empty.
	link        = regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]+))?\)`)
	codeBlock   = regexp.MustCompile("(?s)```.*?```")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	packageRow  = regexp.MustCompile("(?m)^\\| `internal/([a-z]+)` \\|")
	punctuation = regexp.MustCompile(`[^\pL\pN_ -]`)
)

func allPages(t *testing.T) (names []string) {
	t.Helper()
	for _, pattern := range pages {
		found, err := filepath.Glob(filepath.Join("..", pattern))
		if err != nil || len(found) == 0 {
			t.Fatalf("no page is like %s (%v)", pattern, err)
		}
		for _, f := range found {
			name, err := filepath.Rel("..", f)
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, filepath.ToSlash(name))
		}
	}
	return names
}

// TestPagesNameWhatIsThere: files and links in the pages exist.
func TestPagesNameWhatIsThere(t *testing.T) {
	n := 0
	for _, page := range allPages(t) {
		text := readPage(t, page)
		for _, m := range codePath.FindAllStringSubmatch(text, -1) {
			n++
			if !there(m[1]) && !there("internal/"+m[1]) {
				t.Errorf("%s names %s, which is neither there nor in internal", page, m[1])
			}
		}
		for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			n++
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			if !there(target) {
				t.Errorf("%s has a link to %s, which is not there", page, m[1])
			} else if m[2] != "" && !hasAnchor(readPage(t, target), m[2]) {
				t.Errorf("%s links to #%s, which is no heading of %s", page, m[2], target)
			}
		}
	}
	if n < 10 {
		t.Errorf("only %d paths were found in %v", n, pages)
	}
}

// TestTheGuideNeedsNoDesignPage: a reader of the guide is sent only to the guide and the reference.
func TestTheGuideNeedsNoDesignPage(t *testing.T) {
	for _, page := range allPages(t) {
		if strings.HasPrefix(page, "docs/guide/") && strings.Contains(readPage(t, page), "../design/") {
			t.Errorf("%s links to a design page", page)
		}
	}
}

// TestPagesHaveDistinctNames: a file name means one page of the manual, whatever its directory.
func TestPagesHaveDistinctNames(t *testing.T) {
	seen := map[string]string{}
	for _, page := range allPages(t) {
		if !strings.HasPrefix(page, "docs/") {
			continue
		}
		name := filepath.Base(page)
		if other, isTaken := seen[name]; isTaken {
			t.Errorf("%s and %s have the same name", other, page)
		}
		seen[name] = page
	}
}

// hasAnchor reports whether a heading of the page has this anchor, by GitHub's rules.
func hasAnchor(text, anchor string) bool {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		if strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// TestTableOfPackages: ARCHITECTURE.md says of each package below internal what it owns, and of no other.
func TestTableOfPackages(t *testing.T) {
	table := map[string]bool{}
	for _, m := range packageRow.FindAllStringSubmatch(readPage(t, "ARCHITECTURE.md"), -1) {
		table[m[1]] = true
		if !there("internal/" + m[1]) {
			t.Errorf("ARCHITECTURE.md has a line for internal/%s, which is not there", m[1])
		}
	}
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() && !table[e.Name()] {
			t.Errorf("internal/%s has no line in the table of ARCHITECTURE.md", e.Name())
		}
	}
}

// TestLayersOfThePage: no package imports one that ARCHITECTURE.md lists in a higher layer.
func TestLayersOfThePage(t *testing.T) {
	layers := map[string]int{}
	for i, section := range strings.Split(readPage(t, "ARCHITECTURE.md"), "\n### ") {
		for _, m := range packageRow.FindAllStringSubmatch(section, -1) {
			layers[m[1]] = i
		}
	}
	layerOf := func(name string) (layer int, isListed bool) {
		top, _, _ := strings.Cut(name, "/")
		layer, isListed = layers[top]
		return layer, isListed
	}
	for _, p := range load(t) {
		upper, isListed := layerOf(p.name)
		for what, files := range p.imports {
			name, _ := ours(what)
			if lower, isOurs := layerOf(name); isListed && isOurs && lower < upper {
				t.Errorf("%s imports %s, which ARCHITECTURE.md has in a higher layer", files[0], name)
			}
		}
	}
}

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", filepath.FromSlash(page)))
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func there(path string) bool {
	_, err := os.Stat(filepath.Join("..", filepath.FromSlash(path)))
	return err == nil
}
