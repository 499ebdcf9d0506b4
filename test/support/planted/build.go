package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// switchPackage exists only in the overlay.
const switchPackage = `package planted

import "os"

var active = os.Getenv("OTTLA_PLANTED_BUG")

func Is(name string) bool { return active == name }

func Pick[T any](on bool, planted, sound T) T {
	if on {
		return planted
	}
	return sound
}
`

var packageClause = regexp.MustCompile(`(?m)^package \w+$`)

// plant returns the changed files by their paths below root.
func plant(root string, bugs []*bug) (map[string]string, error) {
	files := map[string]string{}
	usesSwitch := map[string]bool{}
	for _, b := range bugs {
		for _, e := range b.edits {
			if files[e.file] == "" {
				text, err := os.ReadFile(filepath.Join(root, e.file))
				if err != nil {
					return nil, fmt.Errorf("%s: %w", b, err)
				}
				files[e.file] = string(text)
			}
			old, replacement := strings.Join(e.old, "\n"), strings.Join(e.new, "\n")
			if n := strings.Count(files[e.file], old); n != 1 {
				return nil, fmt.Errorf("%s: %s must have this text once, and has it %d times: %q", b, e.file, n, old)
			}
			if b.isSwitched() && switchWord.MatchString(replacement) {
				usesSwitch[e.file] = true
				replacement = switchWord.ReplaceAllLiteralString(replacement, fmt.Sprintf("planted.Is(%q)", b.name))
			}
			files[e.file] = strings.Replace(files[e.file], old, replacement, 1)
		}
	}
	for file := range usesSwitch {
		files[file] = packageClause.ReplaceAllString(files[file], `$0; import "github.com/ottla-io/ottla/internal/planted"`)
		files["internal/planted/planted.go"] = switchPackage
	}
	return files, nil
}

// build compiles a package's tests with some bugs, into a new directory below scratch.
func build(scratch, pkg string, bugs []*bug, tags string) (binary string, err error) {
	files, err := plant(".", bugs)
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp(scratch, "build")
	if err != nil {
		return "", err
	}
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	replacements := map[string]string{}
	for file, text := range files {
		replacements[filepath.Join(root, file)] = filepath.Join(dir, file)
		if err := writeFile(filepath.Join(dir, file), text); err != nil {
			return "", err
		}
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": replacements})
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "test")
	if err := writeFile(overlayOf(binary), string(overlay)); err != nil {
		return "", err
	}
	_, err = command(".", "go", "test", "-c", "-vet=off", "-tags", tags, "-overlay", overlayOf(binary), "-o", binary, pkg)
	return binary, err
}

// overlayOf returns the file that lists the changed files of a test binary.
func overlayOf(binary string) string { return binary + ".overlay.json" }
