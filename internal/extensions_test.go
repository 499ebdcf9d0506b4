package internal_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// privateNumber matches the constant of a tag or an API key whose number is far above Kafka's.
var privateNumber = regexp.MustCompile(`(?m)^(?:const |\t)(\w*[Tt]ag|Key\w+)(?: +\w+)? += (\d\d_?\d\d\d)\b`)

func TestEveryExtensionOfTheProtocolIsListed(t *testing.T) {
	const page = "../docs/formats.md"
	listed, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	inCode := map[string]bool{}
	err = filepath.WalkDir(".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(name, "_gen.go") {
			return err
		}
		text, err := os.ReadFile(name)
		for _, m := range privateNumber.FindAllStringSubmatch(string(text), -1) {
			number := strings.ReplaceAll(m[2], "_", "")
			if inCode[number] = true; !strings.Contains(string(listed), " "+number+" ") {
				t.Errorf("%s: add %s (%s) to %s, and say who may get it", name, m[1], number, page)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^\| (\d+) `).FindAllStringSubmatch(string(listed), -1) {
		if !inCode[m[1]] {
			t.Errorf("%s lists %s, which no constant has", page, m[1])
		}
	}
}
