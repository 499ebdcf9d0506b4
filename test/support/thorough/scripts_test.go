package thorough

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// The step thorough runs every package, but a package's tests with the tag interop run only if a step names it.
func TestAScriptRunsEveryInteropTest(t *testing.T) {
	root := os.DirFS("../../..")
	script, err := fs.ReadFile(root, ".ci/release")
	if err != nil {
		t.Fatal(err)
	}
	for _, top := range []string{"bench", "internal", "ottlatest", "test"} {
		err := fs.WalkDir(root, top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(root, name)
			if strings.HasPrefix(string(source), "//go:build interop") && !isNamed(script, path.Dir(name)) {
				t.Errorf("no step of .ci/release runs %s; add interop_tests %s to one", name, path.Dir(name))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func isNamed(script []byte, dir string) bool {
	own := dir
	patterns := []string{dir + "$"}
	for ; dir != "."; dir = path.Dir(dir) {
		patterns = append(patterns, dir+`/\.\.\.`)
	}
	hasOwnScript := strings.Contains(string(script), "\t"+own+"/run ")
	return hasOwnScript || regexp.MustCompile(`(?m)(interop_tests |-tags interop.* \./)(`+strings.Join(patterns, "|")+")").Match(script)
}
