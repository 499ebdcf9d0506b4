package config

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// notConsumers matches the files that validate, describe or write settings without acting on them.
var notConsumers = regexp.MustCompile(`_(test|gen)\.go$|^\.\./(cli|sim)/|cluster/settings\.go|` +
	`handle_(describe|alter)_configs\.go|configs_check\.go|config/(change|status|ignored|layers|listening|prefix)\.go`)

// composed are the keys whose names the code builds from parts.
var composed = []string{"compression.gzip.level", "compression.lz4.level", "compression.zstd.level"}

// stringLiterals collects the string literals of the code that acts on settings.
func stringLiterals(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || notConsumers.MatchString(filepath.ToSlash(path)) {
			return err
		}
		text, err := os.ReadFile(path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(text)), text, nil, 0)
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			if kind == token.STRING {
				found[strings.Trim(literal, `"`)] = true
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// A setting is marked effective only if code that acts on settings names it.
func TestEffectiveSettingsAreRead(t *testing.T) {
	read := stringLiterals(t)
	for _, d := range Defs(ScopeTopic) {
		for _, s := range TopicSynonyms(d.Name) {
			read[s.NodeKey] = read[s.NodeKey] || read[d.Name]
			if node := Lookup(ScopeNode, s.NodeKey); node.Status != d.Status {
				t.Errorf("%s is %s, but its default %s is %s", d.Name, d.Status, node.Name, node.Status)
			}
		}
	}
	// The only effect of these bounds is that the controller checks a group's own settings.
	groupBound := regexp.MustCompile(`^group\.(consumer|share|streams)\.(min|max)\..*\.`)
	for _, defs := range loadTable().byScope {
		for _, d := range defs {
			switch d.Status {
			case Effective:
				if !read[d.Name] && !slices.Contains(composed, d.Name) && !groupBound.MatchString(d.Name) {
					t.Errorf("%s setting %s is marked effective, but no code reads it", d.Scope, d.Name)
				}
			case NotApplicable, Unsupported, Refused:
				if d.Reason == "" {
					t.Errorf("%s names a reason that status.go does not have", d.Name)
				}
			default:
				t.Errorf("%s has the unknown status %q", d.Name, d.Status)
			}
		}
	}
}
