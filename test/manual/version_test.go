package manual

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// versionedName matches the name of an image, of a built file or of the Maven artifact, and its version.
var versionedName = regexp.MustCompile(`(?m)(ottla:|ottla-shell:|ottla[-_]|ottla-chart-|^version: |^appVersion: |<ottla\.version>)(\d+\.\d+\.\d+)`)

// confluentImage has the second tag of the image with a shell, which no release changes.
const confluentImage = "ottla-shell:8.0.0"

func TestPagesAndSamplesNameTheCurrentVersion(t *testing.T) {
	const root = "../../"
	text, err := os.ReadFile(root + "internal/cli/command/VERSION")
	check(t, err)
	version := strings.TrimSpace(string(text))
	for _, tree := range []string{"README.md", "docs", "examples", "packaging", "test/containers"} {
		check(t, filepath.WalkDir(root+tree, func(path string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.Name() == "node_modules" || d.Name() == "target":
				return fs.SkipDir
			case slices.Contains([]string{".md", ".xml", ".yaml"}, filepath.Ext(path)):
				requireVersion(t, path, version)
			}
			return nil
		}))
	}
}

// requireVersion reports each name in a file that has another version, or rewrites it.
func requireVersion(t *testing.T, path, version string) {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	current := versionedName.ReplaceAllStringFunc(string(text), func(name string) string {
		if name == confluentImage {
			return name
		}
		want := versionedName.ReplaceAllString(name, "${1}"+version)
		if name != want && !*rewrite {
			t.Errorf("%s has %s, want %s; run go test ./test/manual -run Version -rewrite", path, name, want)
		}
		return want
	})
	if *rewrite && current != string(text) {
		check(t, os.WriteFile(path, []byte(current), 0o644))
	}
}
