package manual

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// jsonItems has for each command the type that it prints, as PACKAGE.TYPE.
var jsonItems = [][2]string{
	{"`topics --list`", "topic.listedTopicJSON"},
	{"`topics --describe`", "topic.topicJSON"},
	{"`--list` of the group tools", "group.listedGroupJSON"},
	{"`--describe` of the group tools", "group.groupJSON"},
	{"`get-offsets`", "partition.offsetJSON"},
	{"`configs --describe`", "configs.entityJSON"},
	{"`acls --list`", "admin.ACLJSON"},
	{"`metadata-quorum describe`", "quorum.quorumJSON"},
	{"`explain topic`", "usage.listedTopic"},
	{"`explain topic NAME`", "usage.topicFacts"},
	{"`explain user NAME`", "usage.userJSON"},
	{"`health`", "health.Report"},
}

// declarations are read from the source, because most of the types are not exported.
type declarations struct {
	structs map[string]*ast.StructType // by PACKAGE.TYPE
	kinds   []string                   // of findings
}

// parseTools returns the source of the tools, and of what they show.
func parseTools(t *testing.T) (files []*ast.File) {
	tools, err := filepath.Glob("../../internal/cli/*/*.go")
	check(t, err)
	views, err := filepath.Glob("../../internal/observe/*/*.go")
	check(t, err)
	for _, path := range append(tools, views...) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		check(t, err)
		files = append(files, file)
	}
	return files
}

func readDeclarations(t *testing.T) declarations {
	d := declarations{structs: map[string]*ast.StructType{}}
	for _, file := range parseTools(t) {
		for node := range ast.Preorder(file) {
			d.note(file.Name.Name, node)
		}
	}
	return d
}

func (d *declarations) note(pkg string, node ast.Node) {
	switch spec := node.(type) {
	case *ast.TypeSpec:
		if s, ok := spec.Type.(*ast.StructType); ok {
			d.structs[pkg+"."+spec.Name.Name] = s
		}
	case *ast.ValueSpec:
		if pkg != "diagnosis" || fmt.Sprint(spec.Type) != "Kind" || len(spec.Values) != 1 {
			return
		}
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
			d.kinds = append(d.kinds, "`"+strings.Trim(literal.Value, `"`)+"`")
		}
	}
}

// typeName returns PACKAGE.TYPE of a field's type, or of its elements.
func typeName(pkg string, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeName(pkg, e.X)
	case *ast.ArrayType:
		return typeName(pkg, e.Elt)
	case *ast.SelectorExpr:
		return fmt.Sprint(e.X, ".", e.Sel)
	}
	return fmt.Sprint(pkg, ".", e)
}

// fields lists a struct's fields in JSON. It is empty for any other type.
func (d declarations) fields(name string) (list []string) {
	s := d.structs[name]
	if s == nil {
		return nil
	}
	pkg, _, _ := strings.Cut(name, ".")
	for _, field := range s.Fields.List {
		if field.Tag == nil && field.Names != nil {
			continue
		}
		nested := d.fields(typeName(pkg, field.Type))
		if field.Tag == nil { // embedded
			list = append(list, nested...)
			continue
		}
		tag, _ := strconv.Unquote(field.Tag.Value)
		key, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ",")
		text := "`" + key + "`"
		if nested != nil {
			text += " (" + strings.Join(nested, ", ") + ")"
		}
		list = append(list, text)
	}
	return list
}

func TestJSONReference(t *testing.T) {
	d := readDeclarations(t)
	var page strings.Builder
	page.WriteString("\n| Command | Fields |\n|---|---|\n")
	for _, item := range jsonItems {
		fields := d.fields(item[1])
		if fields == nil {
			t.Errorf("%s has no fields in JSON, or does not exist", item[1])
		}
		fmt.Fprintf(&page, "| %s | %s |\n", item[0], strings.Join(fields, ", "))
	}
	slices.Sort(d.kinds)
	fmt.Fprintf(&page, "\nA finding's `kind` is the name of a [condition](runbooks.md), or one of these: %s.\n", strings.Join(d.kinds, ", "))
	requireCurrent(t, "json.md", page.String())
}
