package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEveryPageIsInTheNavigation(t *testing.T) {
	if err := stage(os.DirFS(".."), t.TempDir()); err != nil {
		t.Error(err)
	}
	if _, err := summary("[a](a.md)", map[string]string{"docs/a.md": "A", "docs/b.md": "B"}); !strings.Contains(fmt.Sprint(err), "docs/b.md") {
		t.Errorf("a page without a link gives %v", err)
	}
}

func TestLinksLeadToTheSiteOrToTheSource(t *testing.T) {
	got, linked := relink("docs/guide/a.md", "[a](../README.md#x) [`b`](../../CHANGELOG.md) [r](../../internal/raft/README.md) [c](../../go.mod) [d](#y) [e](https://example.com) `f[0](g)`")
	want := "[a](../contents.md#x) [`b`](../changelog.md) [r](../internal/raft/index.md) [c](" + sourceURL + "go.mod) [d](#y) [e](https://example.com) `f[0](g)`"
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if want := "[docs/README.md CHANGELOG.md internal/raft/README.md]"; fmt.Sprint(linked) != want {
		t.Errorf("the site needs %v, want %s", linked, want)
	}
}

func TestABrokenLinkIsFound(t *testing.T) {
	err := checkLinks(fstest.MapFS{
		"guide/a.html": {Data: []byte(`<a href="../b.html#here"></a><a href="../b.html#gone"></a><img src="gone.png"><a href="https://example.com"></a>`)},
		"b.html":       {Data: []byte(`<h2 id="here"></h2>`)},
	})
	if want := "guide/a.html has a broken link to ../b.html#gone\nguide/a.html has a broken link to gone.png"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
