package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	sourceURL = "https://github.com/ottla-io/ottla/blob/main/"
	contents  = "docs/README.md"
	bookDir   = "docs/design"
)

// rootPages are the pages of the site that lie outside docs.
var rootPages = []string{"CHANGELOG.md", "ARCHITECTURE.md"}

var (
	// codeOrLink matches code, which stays as it is, or a link up to its anchor.
	codeOrLink = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`|\\]\\([^)#\n]+")
	// partOrPage captures a heading of the contents, or the file of a link to a page.
	partOrPage = regexp.MustCompile(`(?m)^##+ (.*)$|\]\(([^)#:]+\.md)\)`)
	title      = regexp.MustCompile(`(?m)^# (.*)$`)
)

// sitePath returns where the site has a file of the repository, or "" if it lacks the file.
func sitePath(file string) string {
	if file == contents {
		return "index.md"
	}
	if slices.Contains(rootPages, file) {
		return strings.ToLower(file)
	}
	if inDocs, ok := strings.CutPrefix(file, "docs/"); ok {
		return inDocs
	}
	return ""
}

// stage writes mdBook's sources.
func stage(repository fs.FS, dir string) error {
	files := slices.Clone(rootPages)
	err := fs.WalkDir(repository, "docs", func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, file)
		}
		return err
	})
	if err != nil {
		return err
	}
	titles := map[string]string{} // of the pages
	for _, file := range files {
		content, err := fs.ReadFile(repository, file)
		if err != nil {
			return err
		}
		if m := title.FindSubmatch(content); path.Ext(file) == ".md" && m != nil {
			titles[file] = string(m[1])
			content = []byte(relink(file, string(content)))
		}
		if err := write(filepath.Join(dir, sitePath(file)), content); err != nil {
			return err
		}
	}
	text, err := fs.ReadFile(repository, contents)
	if err != nil {
		return err
	}
	navigation, err := summary(string(text), titles)
	return errors.Join(err, write(filepath.Join(dir, "SUMMARY.md"), []byte(navigation)))
}

func write(file string, content []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, content, 0o644))
}

// relink makes a page's links lead to the site's pages, and to GitHub for any other file.
func relink(page, text string) string {
	toRoot := strings.Repeat("../", strings.Count(sitePath(page), "/"))
	return codeOrLink.ReplaceAllStringFunc(text, func(match string) string {
		target, isLink := strings.CutPrefix(match, "](")
		if !isLink || strings.Contains(target, ":") {
			return match
		}
		file := path.Join(path.Dir(page), target)
		if sitePath(file) == "" {
			return "](" + sourceURL + file
		}
		return "](" + toRoot + sitePath(file)
	})
}

// summary lists the pages under the headings and in the order of the contents. The book's chapters follow the first
// link into it. It fails for a page that the contents lack, because nobody could navigate there.
func summary(text string, titles map[string]string) (string, error) {
	lines := []string{"# Summary", "", "[" + titles[contents] + "](" + sitePath(contents) + ")"}
	delete(titles, contents)
	add := func(file string) {
		if name, isNew := titles[file]; isNew {
			lines = append(lines, "- ["+name+"]("+sitePath(file)+")")
			delete(titles, file)
		}
	}
	for _, m := range partOrPage.FindAllStringSubmatch(text, -1) {
		if m[1] != "" {
			lines = append(lines, "", "# "+m[1], "")
			continue
		}
		file := path.Join(path.Dir(contents), m[2])
		add(file)
		if path.Dir(file) == bookDir {
			for _, chapter := range chapters(titles) {
				add(chapter)
			}
		}
	}
	var errs []error
	for file := range titles {
		errs = append(errs, fmt.Errorf("%s has no link to %s; add one, so that the site's navigation has that page", contents, file))
	}
	return strings.Join(lines, "\n") + "\n", errors.Join(errs...)
}

// chapters returns the book's pages in the order of the numbers with which their names begin.
func chapters(titles map[string]string) (files []string) {
	for file := range titles {
		if path.Dir(file) == bookDir {
			files = append(files, file)
		}
	}
	digits := func(file string) int { return strings.Index(path.Base(file), "-") }
	slices.SortFunc(files, func(a, b string) int { return cmp.Or(cmp.Compare(digits(a), digits(b)), cmp.Compare(a, b)) })
	return files
}
