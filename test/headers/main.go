// Command headers reports if and switch statements whose header changes state, on the lines that
// the working tree has added since a commit. Run it from the root of the repository:
//
//	go run ./test/headers 136ee5c5
//
// A header may declare variables, or assign a call's results if the last of them is an error. Lines
// that have only moved, and generated files, are exempt. Add new files to git first.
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
	git := exec.Command("git", "diff", "--unified=0", "--no-color", "--no-ext-diff", "--no-prefix", os.Args[1], "--", "*.go")
	git.Stderr = os.Stderr
	diff, err := git.Output()
	if err != nil {
		log.Fatal("git diff: ", err)
	}
	added := addedLines(string(diff))
	code := 0
	for _, name := range slices.Sorted(maps.Keys(added)) {
		positions := token.NewFileSet()
		file, err := parser.ParseFile(positions, name, nil, parser.ParseComments)
		if err != nil {
			log.Fatal(err)
		}
		for _, header := range statefulHeaders(file) {
			if at := positions.Position(header); slices.Contains(added[name], at.Line) {
				fmt.Printf("%s: this header changes state; put its statement on a line of its own\n", at)
				code = 1
			}
		}
	}
	os.Exit(code)
}

var hunkStart = regexp.MustCompile(`^@@ \S+ \+(\d+)`)

// addedLines returns the numbers of the new lines of each file in a diff without context.
func addedLines(diff string) map[string][]int {
	removed := map[string]bool{}
	for line := range strings.Lines(diff) {
		if text, ok := strings.CutPrefix(line, "-"); ok {
			removed[strings.TrimSpace(text)] = true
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
			if !removed[strings.TrimSpace(text)] {
				added[file] = append(added[file], number)
			}
			number++
		}
	}
	return added
}

func statefulHeaders(file *ast.File) (found []token.Pos) {
	if ast.IsGenerated(file) {
		return nil
	}
	for node := range ast.Preorder(file) {
		var header ast.Stmt
		switch statement := node.(type) {
		case *ast.IfStmt:
			header = statement.Init
		case *ast.SwitchStmt:
			header = statement.Init
		case *ast.TypeSwitchStmt:
			header = statement.Init
		}
		if header != nil && changesState(header) {
			found = append(found, header.Pos())
		}
	}
	return found
}

func changesState(header ast.Stmt) bool {
	assignment, ok := header.(*ast.AssignStmt)
	if !ok {
		return true // a call, an increment or a send
	}
	last, isVariable := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	assignsError := isVariable && len(assignment.Rhs) == 1 && (last.Name == "err" || strings.HasSuffix(last.Name, "Err"))
	return assignment.Tok != token.DEFINE && !assignsError
}
