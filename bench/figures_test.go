package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const manual = "../docs/performance.md"

var (
	// label stands below a table, and labelCells end each row of a table that has several sources.
	label      = regexp.MustCompile("^Measured on \\d+\\.\\d+\\.\\d+( \\(\\w+\\))?: `[^`]+`")
	labelCells = regexp.MustCompile("\\| \\d+\\.\\d+\\.\\d+( \\(\\w+\\))? \\| `[^`]+` \\|$")
	command    = regexp.MustCompile("go run \\./(bench[a-z/]*)([^`#\n]*)")
	flagName   = regexp.MustCompile(` -([a-z-]+)`)
)

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEachTableNamesItsReleaseAndCommand(t *testing.T) {
	blocks := strings.Split(read(t, manual)+"\n\n", "\n\n")
	tables := 0
	for i, block := range blocks {
		if !strings.HasPrefix(block, "|") {
			continue
		}
		tables++
		if label.MatchString(blocks[i+1]) {
			continue
		}
		for _, row := range strings.Split(block, "\n")[2:] {
			if !labelCells.MatchString(row) {
				t.Errorf("this row has no release and command, and its table no line \"Measured on\":\n%s", row)
			}
		}
	}
	if tables == 0 {
		t.Errorf("%s has no table", manual)
	}
}

func TestEachCommandHasItsProgramAndFlags(t *testing.T) {
	commands := command.FindAllStringSubmatch(read(t, manual)+read(t, "README.md"), -1)
	if len(commands) == 0 {
		t.Fatal("the pages have no command")
	}
	for _, m := range commands {
		source := sourceOf(t, filepath.Join("..", m[1]))
		if !strings.Contains(source, "\nfunc main() ") {
			t.Errorf("%s: there is no such program", m[0])
		}
		if strings.Contains(source, "beside.Main") {
			source += read(t, "beside/main.go")
		}
		for _, name := range flagName.FindAllStringSubmatch(m[2], -1) {
			if !regexp.MustCompile(`flag\.\w+\((&[\w.]+, )?"` + name[1] + `"`).MatchString(source) {
				t.Errorf("%s: there is no flag -%s", m[0], name[1])
			}
		}
	}
}

func sourceOf(t *testing.T, dir string) string {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*.go")) // the pattern is valid
	var source strings.Builder
	for _, file := range files {
		source.WriteString(read(t, file))
	}
	return source.String()
}
