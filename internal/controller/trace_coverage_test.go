package controller

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// checkCoverage verifies that the traces show every record type, every request that the controller
// handles, and every error that it can return. requested holds the API keys that the traces sent.
func checkCoverage(t *testing.T, requested map[int16]bool) {
	t.Helper()
	var all strings.Builder
	files, err := filepath.Glob("testdata/traces/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("traces %v: %v", files, err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(b)
	}
	traces := all.String()
	for _, name := range recordNames() {
		if !regexp.MustCompile(`(?m)^(\d+ )?` + name + `( v\d|$| \w+=)`).MatchString(traces) {
			t.Errorf("no trace has a %sRecord", name)
		}
	}
	for _, key := range handledAPIKeys() {
		if !requested[key] {
			t.Errorf("no trace sends %s", protocol.Lookup(key).Name)
		}
	}
	for _, name := range errorNames(t) {
		if !regexp.MustCompile(`\b` + name + `\b`).MatchString(traces) {
			t.Errorf("no trace shows the error %s", name)
		}
	}
}

func recordNames() []string {
	var names []string
	for key := range int16(100) {
		if r := metadata.NewRecord(key); r != nil {
			names = append(names, strings.TrimSuffix(reflect.TypeOf(r).Elem().Name(), "Record"))
		}
	}
	return names
}

// handledAPIKeys returns the API keys of Controller's handlers, which are the methods that take a
// context, a request and a callback.
func handledAPIKeys() []int16 {
	var keys []int16
	c := reflect.TypeFor[*Controller]()
	for i := range c.NumMethod() {
		m := c.Method(i).Type
		if m.NumIn() == 4 && m.In(1) == reflect.TypeFor[*rpc.Context]() {
			keys = append(keys, reflect.New(m.In(2).Elem()).Interface().(protocol.Request).APIKey())
		}
	}
	return keys
}

// errorNames returns the protocol errors that this package and its managers mention.
func errorNames(t *testing.T) []string {
	codes, err := os.ReadFile("../kerr/codes.go")
	if err != nil {
		t.Fatal(err)
	}
	sources, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	managers, err := filepath.Glob("*/*.go")
	if err != nil {
		t.Fatal(err)
	}
	sources = append(sources, managers...)
	var names []string
	for _, name := range sources {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if x, ok := sel.X.(*ast.Ident); ok && x.Name == "kerr" {
				if m := regexp.MustCompile(`(?m)^\s` + sel.Sel.Name + `\s+= &Error\{-?\d+, "(\w+)"`).FindSubmatch(codes); m != nil {
					names = append(names, string(m[1]))
				}
			}
			return true
		})
	}
	slices.Sort(names)
	return slices.Compact(names)
}
