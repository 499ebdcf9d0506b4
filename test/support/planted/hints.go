package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// reportSeed prints the line with which a list names the seed that has found a bug, unless the list has
// it already. With -rewrite it also puts that line into the list.
func reportSeed(b *bug, seed int) {
	if seed == 0 || seed == max(b.firstSeed, 1) {
		return
	}
	fmt.Println(seedLine(seed))
	if !*rewrite {
		return
	}
	path := filepath.Join(listDir, b.list+".txt")
	text, err := os.ReadFile(path)
	if err == nil {
		err = writeFile(path, withSeed(string(text), b.name, seed))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "planted: cannot note the seed:", err)
	}
}

func seedLine(seed int) string { return fmt.Sprint("\tseed ", seed) }

// withSeed returns a list in which one bug has another seed. Seed 1 needs no line, because a hunt begins there.
func withSeed(list, name string, seed int) string {
	var lines []string
	isInBug := false
	for line := range strings.SplitSeq(list, "\n") {
		if strings.HasPrefix(line, "bug ") {
			isInBug = line == "bug "+name
		}
		if !isInBug || !strings.HasPrefix(line, "\tseed ") {
			lines = append(lines, line)
		}
	}
	if at := slices.Index(lines, "bug "+name); at >= 0 && seed > 1 {
		lines = slices.Insert(lines, at+1, seedLine(seed))
	}
	return strings.Join(lines, "\n")
}
