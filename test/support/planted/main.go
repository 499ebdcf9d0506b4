// Command planted tests the tests. It builds them with a bug in the product, and fails unless an invariant or an
// assertion then names the harm. The source stays as it is, because the compiler reads the changes from an overlay.
//
//	go run ./test/support/planted                    every bug in test/support/planted/testdata
//	go run ./test/support/planted -run quorum/ -v    those whose FILE/NAME matches, with the failing test's output
//	go run ./test/support/planted -rewrite           and note in the lists on which seed each bug was found
//	go run ./test/support/planted a.diff b.diff      new bugs of the quorum or of replication, as git diff prints them
//
// .ci/search and developers call it, in the repository's root. It never counts a compile error, a timeout, a runtime
// error or a changed golden trace, and never a test that fails without the bug too.
package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"time"
)

var (
	selection = flag.String("run", "", "plant only the listed bugs whose FILE/NAME matches this regular expression")
	order     = flag.Uint64("order", 0, "shuffle the bugs by this seed")
	timeLimit = flag.Duration("for", 0, "leave the bugs undecided that are not found after this time; 0 decides all")
	maxSeeds  = flag.Int("seeds", 1500, "how many seeds of the cluster simulation a bug may survive")
	rewrite   = flag.Bool("rewrite", false, "note in the lists on which seed each bug was found, so that the next run tries it first")
	verbose   = flag.Bool("v", false, "print the output of the test that finds a bug")
)

const listDir = "test/support/planted/testdata"

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "planted:", err)
		os.Exit(1)
	}
}

func run() error {
	dir, err := os.MkdirTemp("", "planted")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	bugs, err := selectBugs(dir)
	if err != nil {
		return err
	}
	began := time.Now()
	h := &hunter{dir: dir, bugs: bugs, isLate: func() bool { return *timeLimit > 0 && time.Since(began) > *timeLimit }}
	counts := h.huntAll()
	fmt.Printf("planted: %d found, %d not found, %d invalid, %d undecided\n",
		counts[found], counts[survived]+counts[unnamed], counts[invalid], counts[undecided])
	if failures := counts[survived] + counts[unnamed] + counts[invalid]; failures > 0 {
		return fmt.Errorf("%d bugs were not found, or could not be tried", failures)
	}
	return nil
}

func selectBugs(dir string) (bugs []*bug, err error) {
	for _, path := range flag.Args() {
		b, err := readDiff(path, dir)
		if err != nil {
			return nil, err
		}
		bugs = append(bugs, b)
	}
	if len(bugs) > 0 {
		return bugs, nil
	}
	pattern, err := regexp.Compile(*selection)
	if err != nil {
		return nil, err
	}
	if bugs, err = readLists(listDir); err != nil {
		return nil, fmt.Errorf("%w; run this in the repository's root", err)
	}
	bugs = slices.DeleteFunc(bugs, func(b *bug) bool { return !pattern.MatchString(b.String()) })
	if len(bugs) == 0 {
		return nil, fmt.Errorf("no bug matches %q", *selection)
	}
	if *order != 0 {
		rand.New(rand.NewPCG(*order, 0)).Shuffle(len(bugs), func(i, j int) { bugs[i], bugs[j] = bugs[j], bugs[i] })
	}
	return bugs, nil
}

// huntAll prints a line for each bug that it starts in time, and counts the verdicts.
func (h *hunter) huntAll() map[verdict]int {
	counts := map[verdict]int{}
	var mu sync.Mutex
	var running sync.WaitGroup
	lanes := make(chan struct{}, runtime.GOMAXPROCS(0))
	for i, b := range h.bugs {
		lanes <- struct{}{}
		if i >= cap(lanes) && h.isLate() {
			break
		}
		running.Go(func() {
			defer func() { <-lanes }()
			began := time.Now()
			r := h.hunt(b)
			took := time.Since(began).Round(time.Second)
			mu.Lock()
			defer mu.Unlock()
			counts[r.verdict]++
			fmt.Printf("%s: %s\n\tafter %v: %s\n", r.verdict, b, took, r.detail)
			reportSeed(b, r.seed)
			if *verbose || r.verdict == invalid {
				fmt.Print(r.output)
			}
		})
	}
	running.Wait()
	return counts
}
