package manual

import (
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// quotation matches a block of the book that is marked like "trace raft/election".
var quotation = regexp.MustCompile("(?s)```trace ([^\n]*)\n(.*?)```")

// traceDirs says where each package keeps its traces.
var traceDirs = map[string]string{
	"raft":        "../../internal/raft/testdata/traces",
	"controller":  "../../internal/controller/testdata/traces",
	"replica":     "../../internal/replica/testdata",
	"coordinator": "../../internal/coordinator/testdata/traces",
}

// The packages' own tests compare the traces with the code, so a quotation that passes here is true of the code.
func TestTheBookQuotesItsTraces(t *testing.T) {
	pages, err := filepath.Glob(docs + "design/*.md")
	check(t, err)
	quoted := map[string]bool{}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		check(t, err)
		for _, m := range quotation.FindAllStringSubmatch(string(text), -1) {
			pkg, name, _ := strings.Cut(m[1], "/")
			quoted[pkg] = true
			trace, err := os.ReadFile(filepath.Join(traceDirs[pkg], name+".txt"))
			check(t, err)
			if missing := missingPassage(string(trace), m[2]); missing != "" {
				t.Errorf("%s quotes lines that the trace %s lacks at that point. Correct the quotation, and the text and picture beside it:\n%s",
					page, m[1], missing)
			}
		}
	}
	for pkg := range traceDirs {
		if !quoted[pkg] {
			t.Errorf("the book quotes no trace of %s", pkg)
		}
	}
}

// goQuotation matches a block of the book that is marked like "go raft/vote.go".
var goQuotation = regexp.MustCompile("(?s)```go ([^\n]+)\n(.*?)```")

func TestTheBookQuotesItsCode(t *testing.T) {
	pages, err := filepath.Glob(docs + "design/*.md")
	check(t, err)
	quotations := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		check(t, err)
		for _, m := range goQuotation.FindAllStringSubmatch(string(text), -1) {
			quotations++
			code, err := os.ReadFile("../../internal/" + m[1])
			check(t, err)
			if !isWholeBlock(m[2]) {
				t.Errorf("%s quotes a part of a block of %s, which can read as the opposite of its rule. Quote the whole block, or a shorter one:\n%s",
					page, m[1], m[2])
			}
			if missing := missingPassage(asTrace(string(code)), asTrace(m[2])); missing != "" {
				t.Errorf("%s quotes lines that %s lacks at that point. Correct the quotation, and the text beside it:\n%s", page, m[1], missing)
			}
		}
	}
	if quotations == 0 {
		t.Error("the book quotes no code")
	}
}

// isWholeBlock reports whether a quotation of Go has no gap, and closes exactly the braces that it opens.
func isWholeBlock(code string) bool {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(code)), []byte(code), nil, scanner.ScanComments)
	for depth := 0; depth >= 0; {
		switch _, kind, text := s.Scan(); {
		case kind == token.EOF:
			return depth == 0
		case kind == token.COMMENT && text == "// ...":
			return false
		case kind == token.LBRACE:
			depth++
		case kind == token.RBRACE:
			depth--
		}
	}
	return false
}

func TestAQuotationOfCodeIsAWholeBlock(t *testing.T) {
	for code, want := range map[string]bool{
		"if a {\n\tb(\"{\")\n}\n":       true,
		"if err != nil {\nreturn nil\n": false,
		"} else {\n":                    false,
		"a()\n// ...\nb()\n":            false,
	} {
		if isWholeBlock(code) != want {
			t.Errorf("%q counts as whole: %t", code, !want)
		}
	}
}

// asTrace drops the indentation of Go, and writes its comments as a trace has them.
func asTrace(code string) string {
	var out strings.Builder
	for line := range strings.Lines(code) {
		line = strings.TrimLeft(line, "\t")
		if strings.HasPrefix(line, "//") {
			line = "#" + line
		}
		out.WriteString(line)
	}
	return out.String()
}

func TestAQuotationMustKeepTheLinesAndTheirOrder(t *testing.T) {
	const trace = "a\n\n# a comment\nb\nc\nd\n"
	for quote, want := range map[string]string{
		"a\nb\n":      "",
		"a\n...\nd\n": "",
		"a\nc\n":      "a\nc",
		"c\n...\na\n": "a",
		"d\n...\nd\n": "d",
		"a\n...\nx\n": "x",
	} {
		if got := missingPassage(trace, quote); got != want {
			t.Errorf("quotation %q: the missing passage is %q, want %q", quote, got, want)
		}
	}
}

// missingPassage returns the first passage of a quotation that does not follow its predecessor in the trace, or "".
// A line "..." separates two passages.
func missingPassage(trace, quote string) string {
	rest := significantLines(trace)
	for text := range strings.SplitSeq(quote, "\n...\n") {
		passage := significantLines(text)
		for len(rest) >= len(passage) && !slices.Equal(rest[:len(passage)], passage) {
			rest = rest[1:]
		}
		if len(rest) < len(passage) {
			return strings.Join(passage, "\n")
		}
		rest = rest[len(passage):]
	}
	return ""
}

// significantLines leaves out empty lines and comments.
func significantLines(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool {
		return line == "" || strings.HasPrefix(line, "#")
	})
}
