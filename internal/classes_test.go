package internal_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Every Go type that ARCHITECTURE.md gives for a class of Kafka exists.
func TestTableOfKafkaClasses(t *testing.T) {
	declared := map[string]bool{}
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "protocol") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok {
				declared[file.Name.Name+"."+spec.Name.Name] = true
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(readPage(t, "ARCHITECTURE.md"), "## Kafka's classes")
	section, _, _ = strings.Cut(section, "\n## ")
	types := regexp.MustCompile("`(\\w+\\.\\w+)`").FindAllStringSubmatch(section, -1)
	if len(types) < 50 {
		t.Errorf("found only %d types in the table", len(types))
	}
	for _, name := range types {
		if !declared[name[1]] {
			t.Errorf("ARCHITECTURE.md names the type %s, which does not exist", name[1])
		}
	}
}
