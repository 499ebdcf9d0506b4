//go:build interop

package wording

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// literal is a string in the product's source. A concatenation counts as one.
type literal struct {
	file  string // relative to the repository
	line  int
	text  string
	inLog bool // it is part of a call to a logger
}

const repository = "../../.."

func productLiterals(t *testing.T) (all []literal) {
	for _, top := range []string{"cmd", "internal", "ottlatest"} {
		err := filepath.WalkDir(filepath.Join(repository, top), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			found, err := fileLiterals(path, nil)
			all = append(all, found...)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// fileLiterals parses source, or the file at path if source is nil.
func fileLiterals(path string, source any) (all []literal, err error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	name := strings.TrimPrefix(filepath.ToSlash(path), repository+"/")
	ast.PreorderStack(file, nil, func(n ast.Node, parents []ast.Node) bool {
		if len(parents) > 0 && isConcatenation(parents[len(parents)-1]) && isText(n) || !isText(n) {
			return true
		}
		all = append(all, literal{name, positions.Position(n.Pos()).Line, textOf(n), slices.ContainsFunc(parents, isLogCall)})
		return true
	})
	return all, nil
}

func isConcatenation(n ast.Node) bool {
	e, ok := n.(*ast.BinaryExpr)
	return ok && e.Op == token.ADD
}

func isText(n ast.Node) bool {
	l, ok := n.(*ast.BasicLit)
	return ok && l.Kind == token.STRING || isConcatenation(n)
}

// textOf joins the literals of an expression, with a placeholder for every other operand.
func textOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value)
		return text
	case *ast.BinaryExpr:
		return textOf(n.X) + textOf(n.Y)
	}
	return "{}"
}

func isLogCall(n ast.Node) bool {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return false
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	return ok && slices.Contains([]string{"Debug", "Info", "Warn", "Error", "Log"}, method.Sel.Name)
}
