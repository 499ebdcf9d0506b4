// Command headers reports code that does too much at once, on the lines that the working tree has
// added since a commit. Run it from the root of the repository:
//
//	go run ./test/support/headers e79b6164
//
// rules.go has the rules. durations.go adds one against conversions that can wrap around, which applies
// to the lines since its own commit. Lines that have only moved, or whose names were only exported, are exempt,
// and so are generated files. Add new files to git first.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: headers COMMIT")
	}
	count := check(os.Args[1], findings)
	count += check(durationsSince, rawDurations, withoutTests...)
	os.Exit(min(count, 1))
}

// check prints what a rule finds on the lines that were added since a commit, and returns how many
// findings there are. excluded are git's pathspecs of the files to leave out.
func check(commit string, rule func(*ast.File) []finding, excluded ...string) (count int) {
	args := []string{"diff", "--unified=0", "--no-color", "--no-ext-diff", "--no-prefix", commit, "--", "*.go"}
	git := exec.Command("git", append(args, excluded...)...)
	git.Stderr = os.Stderr
	diff, err := git.Output()
	if err != nil {
		log.Fatal("git diff: ", err)
	}
	added := addedLines(string(diff))
	for _, name := range slices.Sorted(maps.Keys(added)) {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, name, nil, parser.ParseComments)
		if err != nil {
			log.Fatal(err)
		}
		for _, f := range rule(file) {
			if at := positions.Position(f.pos); slices.Contains(added[name], at.Line) {
				fmt.Printf("%s: %s\n", at, f.text)
				count++
			}
		}
	}
	return count
}

var hunkStart = regexp.MustCompile(`^@@ \S+ \+(\d+)`)

// addedLines returns the numbers of the new lines of each file in a diff without context.
func addedLines(diff string) map[string][]int {
	removed := map[string]bool{}
	for line := range strings.Lines(diff) {
		if text, ok := strings.CutPrefix(line, "-"); ok {
			removed[essence(text)] = true
		}
	}
	added := map[string][]int{}
	var file string
	var number int
	for line := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(line, "+++ "); ok {
			file = strings.TrimSpace(name)
		} else if match := hunkStart.FindStringSubmatch(line); match != nil {
			number, _ = strconv.Atoi(match[1])
		} else if text, ok := strings.CutPrefix(line, "+"); ok {
			if !removed[essence(text)] {
				added[file] = append(added[file], number)
			}
			number++
		}
	}
	return added
}

// essence is what a line keeps when it moves, or when a name in it is exported.
func essence(line string) string { return strings.ToLower(strings.TrimSpace(line)) }
