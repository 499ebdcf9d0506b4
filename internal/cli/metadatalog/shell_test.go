package metadatalog

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestShellByHand(t *testing.T) {
	l, err := ledgerOfFiles("../testdata/dump/meta/00000000000000000684-0000000001.checkpoint", false)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	sh := &shell{root: imageTree(l.End), dir: "/image", out: &out}
	for _, c := range []struct {
		line string
		want []string
	}{
		{"c", []string{"cat ", "cd "}}, {"man tr", []string{"tree "}}, {"ls /l", []string{"/local/"}}, {"cat topics/byName/la", []string{"topics/byName/lat/"}},
		{"cat topics/byName/lat/n", []string{"topics/byName/lat/name "}}, {"ls nothing/x", nil}, {"ls /x", nil},
	} {
		if _, got, _ := sh.complete(c.line, len([]rune(c.line))); !slices.Equal(got, c.want) {
			t.Errorf("%q is completed to %q, want %q", c.line, got, c.want)
		}
	}
	for _, line := range []string{"help", "history 1", "history x", "cat provenance", "exit"} {
		sh.history = append(sh.history, line)
		sh.run(splitWords(line))
	}
	for _, want := range []string{`usage: {cat,cd,exit,find,help,history,ls,man,pwd,tree} ...`, `\n    ls                   List directories\.\n`, `\n    1  history 1\n`,
		`'x' is not a number`, `\noffset 683, epoch 1, time 2026-12-01T\d\d:\d\d:\d\d\.\d{3}Z\[UTC\]\n`} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("no %s in\n%s", want, out.String())
		}
	}
}
