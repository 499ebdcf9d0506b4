package replica

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// A reader of the five steps in doc.go never has to open an extension's file.
func TestTheProtocolCallsExtensionsOnlyAtTheirPoints(t *testing.T) {
	const (
		steps      = "apply roles log_owner append fetch_partition follower isr isr_check high_watermark wake"
		extensions = "abort_flush balancer busy_disk compaction_* damage full_follower handover healing mirror* missed_deletion recopy set_aside slow_follower stream*"
	)
	declaredIn := map[string]string{"ext": "extensions.go"}
	inspect(t, extensions, func(file string, n ast.Node) {
		if fn, ok := n.(*ast.FuncDecl); ok && !fn.Name.IsExported() {
			declaredIn[fn.Name.Name] = file
		}
	})
	inspect(t, steps, func(file string, n ast.Node) {
		if use, ok := n.(*ast.SelectorExpr); ok && declaredIn[use.Sel.Name] != "" {
			t.Errorf("%s uses %s of %s; call it from a point in extensions.go", file, use.Sel.Name, declaredIn[use.Sel.Name])
		}
	})
}

func inspect(t *testing.T, patterns string, visit func(file string, n ast.Node)) {
	for _, pattern := range strings.Fields(patterns) {
		files, _ := filepath.Glob(pattern + ".go")
		if len(files) == 0 {
			t.Errorf("there is no %s.go", pattern)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			tree, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
			must(t, err)
			for n := range ast.Preorder(tree) {
				visit(file, n)
			}
		}
	}
}
