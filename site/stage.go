package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	sourceURL = "https://github.com/ottla-io/ottla/blob/main/"
	home      = "README.md"
	contents  = "docs/README.md"
	bookDir   = "docs/design"
)

var (
	// codeOrLink matches code, which stays as it is, or a link up to its anchor.
	codeOrLink = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`|\\]\\([^)#\n]+")
	// partOrPage captures a heading of the contents, or the file of a link to a page.
	partOrPage = regexp.MustCompile(`(?m)^##+ (.*)$|\]\(([^)#:]+\.md)\)`)
	title      = regexp.MustCompile(`(?m)^# (.*)$`)
)

// sitePath returns where the site has a file of the repository, or "" if it lacks the file. Outside docs, it has only pages and pictures.
func sitePath(file string) string {
	inDocs, isInDocs := strings.CutPrefix(file, "docs/")
	switch {
	case file == home:
		return "index.md"
	case file == contents:
		return "contents.md"
	case isInDocs:
		return inDocs
	case !slices.Contains([]string{".md", ".svg", ".png"}, path.Ext(file)):
		return ""
	case path.Base(file) == "README.md": // mdBook renames it, but not the links to it
		return path.Join(path.Dir(file), "index.md")
	}
	return strings.ToLower(file)
}

// stage writes mdBook's sources: the README, all of docs, and what they link to.
func stage(repository fs.FS, dir string) error {
	files := []string{home}
	err := fs.WalkDir(repository, "docs", func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, file)
		}
		return err
	})
	if err != nil {
		return err
	}
	titles := map[string]string{}     // of the pages
	for i := 0; i < len(files); i++ { // the list grows
		file := files[i]
		content, err := fs.ReadFile(repository, file)
		if err != nil {
			return err
		}
		if m := title.FindSubmatch(content); path.Ext(file) == ".md" && m != nil {
			titles[file] = string(m[1])
			text, linked := relink(file, string(content))
			content = []byte(text)
			for _, target := range linked {
				if !slices.Contains(files, target) {
					files = append(files, target)
				}
			}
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

// relink makes a page's links lead to the site's pages, and to GitHub for any other file. linked are the files that the site needs for that.
func relink(page, text string) (relinked string, linked []string) {
	toRoot := strings.Repeat("../", strings.Count(sitePath(page), "/"))
	relinked = codeOrLink.ReplaceAllStringFunc(text, func(match string) string {
		target, isLink := strings.CutPrefix(match, "](")
		if !isLink || strings.Contains(target, ":") {
			return match
		}
		file := path.Join(path.Dir(page), target)
		if sitePath(file) == "" {
			return "](" + sourceURL + file
		}
		linked = append(linked, file)
		return "](" + toRoot + sitePath(file)
	})
	return relinked, linked
}

// summary lists the pages under the headings and in the order of the contents. The book's chapters follow the first
// link into it, and the other pages outside docs come last. It fails for a page of docs that the contents lack,
// because nobody could navigate there.
func summary(text string, titles map[string]string) (string, error) {
	lines := []string{"# Summary", "", "[Ottla](" + sitePath(home) + ")", "[All pages](" + sitePath(contents) + ")", ""}
	delete(titles, home)
	delete(titles, contents)
	add := func(file string) {
		if name, isNew := titles[file]; isNew {
			lines = append(lines, "  - ["+name+"]("+sitePath(file)+")")
			delete(titles, file)
		}
	}
	for _, m := range partOrPage.FindAllStringSubmatch(text, -1) {
		if m[1] != "" {
			lines = append(lines, "- ["+m[1]+"]()") // mdBook folds a chapter without a page, but no part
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
	lines = append(lines, "- [Beside the code]()")
	for _, file := range slices.Sorted(maps.Keys(titles)) {
		if strings.HasPrefix(file, "docs/") {
			errs = append(errs, fmt.Errorf("%s has no link to %s; add one, so that the site's navigation has that page", contents, file))
		}
		add(file)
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
