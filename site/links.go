package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"

	"golang.org/x/net/html"
)

// link is a reference from a page of the built site.
type link struct{ page, target string }

// checkLinks fails for each link to a file or a heading that the built site lacks.
func checkLinks(site fs.FS) error {
	exists := map[string]bool{} // files, and anchors as file#id
	var links []link
	err := fs.WalkDir(site, ".", func(file string, _ fs.DirEntry, err error) error {
		exists[file] = true
		if err != nil || path.Ext(file) != ".html" || file == "404.html" { // that page has a base of its own
			return err
		}
		found, err := readPage(site, file, exists)
		links = append(links, found...)
		return err
	})
	errs := []error{err}
	for _, l := range links {
		if !l.leadsTo(exists) {
			errs = append(errs, fmt.Errorf("%s has a broken link to %s", l.page, l.target))
		}
	}
	return errors.Join(errs...)
}

// readPage returns a page's links, and adds its anchors to exists.
func readPage(site fs.FS, file string, exists map[string]bool) (links []link, _ error) {
	f, err := site.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	root, err := html.Parse(f)
	if err != nil {
		return nil, err
	}
	for node := range root.Descendants() {
		for _, a := range node.Attr {
			switch a.Key {
			case "id":
				exists[file+"#"+a.Val] = true
			case "href", "src":
				links = append(links, link{file, a.Val})
			}
		}
	}
	return links, nil
}

func (l link) leadsTo(exists map[string]bool) bool {
	u, err := url.Parse(l.target)
	if err != nil || u.IsAbs() {
		return err == nil
	}
	target := l.page
	if u.Path != "" {
		target = path.Join(path.Dir(l.page), u.Path)
	}
	if u.Fragment != "" {
		target += "#" + u.Fragment
	}
	return exists[target]
}
