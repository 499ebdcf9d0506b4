package manual

import (
	"go/ast"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/support/pages"
)

var (
	tableHeader = regexp.MustCompile(`(?m)^ *[A-Z][A-Z_ -]*  [A-Z][A-Z_ -]*$`)
	columnName  = regexp.MustCompile(`^[A-Z][A-Z_-]+$`)
)

// columnsIn returns the words in capitals in the texts of a call or a constant. The variable state has the optional column STATE.
func columnsIn(root ast.Node) string {
	var words []string
	for node := range ast.Preorder(root) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value)
			words = append(words, strings.Fields(text)...)
		}
		if name, ok := node.(*ast.Ident); ok && name.Name == "state" {
			words = append(words, "STATE")
		}
	}
	return strings.Join(slices.DeleteFunc(words, func(word string) bool { return !columnName.MatchString(word) }), " ")
}

// Only the thorough tests compare most of the guide's output. This one finds a table whose tool has gained or lost a column.
func TestTheGuidesTablesHaveTheToolsColumns(t *testing.T) {
	printed, shared := map[string]bool{}, map[string]bool{} // a constant has the columns after the first of several tables
	for _, file := range parseTools(t) {
		for node := range ast.Preorder(file) {
			switch node.(type) {
			case *ast.CallExpr:
				printed[columnsIn(node)] = true
			case *ast.ValueSpec:
				shared[columnsIn(node)] = true
			}
		}
	}
	paths, err := filepath.Glob(docs + "guide/*.md")
	check(t, err)
	tables := 0
	for _, path := range paths {
		for _, block := range pages.Read(t, path) {
			for _, header := range tableHeader.FindAllString(string(block.Output), -1) {
				tables++
				columns := strings.Fields(header)
				if !printed[strings.Join(columns, " ")] && !shared[strings.Join(columns[1:], " ")] {
					t.Errorf("%s shows the columns %v, which no tool prints", path, columns)
				}
			}
		}
	}
	if tables < 10 {
		t.Errorf("only %d tables were found", tables)
	}
}
