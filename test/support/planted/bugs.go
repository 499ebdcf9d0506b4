package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// bug is a fault in the product, and the tests that should find it. testdata/README.md has the format of the lists.
type bug struct {
	list, name string
	edits      []edit
	checks     []check // tried in turn, until one finds it
	also       []check // each must find it too
	firstSeed  int     // on which the cluster simulation has found it before, or 0
}

func (b *bug) String() string { return filepath.Join(b.list, b.name) }

// edit replaces text that a file has once.
type edit struct {
	file     string
	old, new []string // lines
}

// check is a run of a package's tests.
type check struct {
	pkg, test string
	flags     []string
}

// isSeeded reports whether the check is a family of the cluster simulation, which gets its seeds a few at a time.
func (c check) isSeeded() bool { return strings.HasSuffix(c.test, "Seeds") }

var switchWord = regexp.MustCompile(`\bON\b`)

// isSwitched reports whether the bug acts only while ON is true. Such bugs share one build.
func (b *bug) isSwitched() bool {
	return b.list != "" && slices.ContainsFunc(b.edits, func(e edit) bool { return slices.ContainsFunc(e.new, switchWord.MatchString) })
}

func readLists(dir string) (bugs []*bug, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		list, isList := strings.CutSuffix(entry.Name(), ".txt")
		if !isList {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return nil, err
		}
		p := parser{list: list}
		for i, line := range strings.Split(string(text), "\n") {
			if err := p.parse(line); err != nil {
				return nil, fmt.Errorf("%s:%d: %w", entry.Name(), i+1, err)
			}
		}
		bugs = append(bugs, p.bugs...)
	}
	return bugs, nil
}

type parser struct {
	list  string
	check check // of the bugs that follow
	bugs  []*bug
}

func (p *parser) parse(line string) error {
	words := strings.Fields(line)
	switch {
	case len(words) == 0 || words[0] == "#":
	case strings.HasPrefix(line, "check ") && len(words) >= 3:
		p.check = check{pkg: words[1], test: words[2], flags: words[3:]}
	case strings.HasPrefix(line, "bug ") && p.check.pkg != "":
		p.bugs = append(p.bugs, &bug{list: p.list, name: strings.TrimPrefix(line, "bug "), checks: []check{p.check}})
	case strings.HasPrefix(line, "\t") && len(p.bugs) > 0:
		return p.bugs[len(p.bugs)-1].parse(line[1:])
	default:
		return fmt.Errorf("expected a check, then a bug, and then its indented lines, instead of %q", line)
	}
	return nil
}

func (b *bug) parse(line string) (err error) {
	last := len(b.edits) - 1
	words := strings.Fields(line)
	switch {
	case line[0] == '-' && last >= 0:
		b.edits[last].old = append(b.edits[last].old, line[1:])
	case line[0] == '+' && last >= 0:
		b.edits[last].new = append(b.edits[last].new, line[1:])
	case strings.HasPrefix(line, "seed "):
		b.firstSeed, err = strconv.Atoi(strings.TrimPrefix(line, "seed "))
	case strings.HasPrefix(line, "also ") && len(words) >= 2:
		b.also = append(b.also, check{pkg: b.checks[0].pkg, test: words[1], flags: words[2:]})
	case strings.HasSuffix(line, ".go"):
		b.edits = append(b.edits, edit{file: line})
	default:
		return fmt.Errorf("expected a seed, a further test, or a file and then its - and + lines, instead of %q", line)
	}
	return err
}

// protocolPackages have the tests of both protocols, the cheapest first.
var protocolPackages = []string{
	"./internal/raft", "./internal/raft/raftlog", "./internal/raft/snapshot", "./internal/raft/voterset",
	"./internal/replica/isr", "./internal/replica", "./internal/replica/fetcher", "./internal/sim",
	"./internal/coordinator", "./internal/tiered", "./internal/backup", "./internal/mirror",
}

// readDiff turns a diff into a bug, which the default tests of protocolPackages should find. It applies the diff to
// copies below scratch.
func readDiff(path, scratch string) (*bug, error) {
	absolute, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	copies, err := os.MkdirTemp(scratch, "diff")
	if err != nil {
		return nil, err
	}
	stats, err := command(".", "git", "apply", "--numstat", absolute)
	if err != nil {
		return nil, err
	}
	b := &bug{name: path}
	for line := range strings.Lines(stats) {
		file := strings.Fields(line)[2]
		text, err := os.ReadFile(file)
		if err == nil {
			err = writeFile(filepath.Join(copies, file), string(text))
		}
		if err != nil {
			return nil, err
		}
		b.edits = append(b.edits, edit{file: file, old: []string{string(text)}})
	}
	if _, err := command(copies, "git", "apply", absolute); err != nil {
		return nil, err
	}
	for i, e := range b.edits {
		text, err := os.ReadFile(filepath.Join(copies, e.file))
		if err != nil {
			return nil, err
		}
		b.edits[i].new = []string{string(text)}
	}
	return b, b.addAffectedChecks()
}

func (b *bug) addAffectedChecks() error {
	for _, pkg := range protocolPackages {
		dependencies, err := command(".", "go", "list", "-test", "-deps", pkg)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(b.edits, func(e edit) bool { return strings.Contains(dependencies, "/"+filepath.Dir(e.file)+"\n") }) {
			b.checks = append(b.checks, check{pkg: pkg, test: ".*"})
		}
	}
	return nil
}

func command(dir, name string, args ...string) (output string, err error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return string(out), nil
}

func writeFile(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o644)
}
