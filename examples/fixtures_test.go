package examples

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// packaging/wrappers.sh runs the files, so the pages show code that works.
func TestThePagesQuoteTheExamplesOfEachLanguage(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(strings.Fields(string(text)), " ")
	}
	var pages string
	for _, language := range []string{"python", "javascript", "java"} {
		pages += read("../docs/guide/test-in-" + language + ".md")
	}
	for language, file := range map[string]string{
		"python": "python/test_orders.py", "js": "node/orders.test.mjs", "java": "java/src/test/java/OrdersTest.java",
	} {
		blocks := regexp.MustCompile("```"+language+" (.*?)```").FindAllStringSubmatch(pages, -1)
		if len(blocks) == 0 {
			t.Errorf("no page quotes %s", file)
		}
		for _, block := range blocks {
			if !strings.Contains(read(file), block[1]) {
				t.Errorf("%s lacks %s", file, block[1])
			}
		}
	}
}
