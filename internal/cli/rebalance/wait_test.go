package rebalance

import "testing"

func TestProgressDoesNotDependOnLogsThatShrink(t *testing.T) {
	for name, c := range map[string]struct {
		looks  []sizes
		stalls bool
	}{
		"source compacted below the copy": {[]sizes{{80, 30}, {80, 40}, {20, 41}, {20, 42}, {20, 43}}, false},
		"copy compacted":                  {[]sizes{{80, 30}, {80, 40}, {80, 5}, {80, 6}, {80, 7}}, false},
		"copy stuck":                      {[]sizes{{80, 30}, {80, 30}, {80, 30}}, true},
		"copy stuck under retention":      {[]sizes{{80, 30}, {70, 30}, {60, 30}}, true},
		"producers outrun the copy":       {[]sizes{{80, 30}, {90, 35}, {100, 40}}, true},
	} {
		var w watch
		stalled := false
		for i, look := range c.looks {
			if w.observe(map[transfer]sizes{{}: look}); i == 0 {
				w.restart(1)
			} else {
				stalled = w.stalled(1, 0 /* window */)
			}
		}
		if stalled != c.stalls {
			t.Errorf("%s: the last window stalled: %t", name, stalled)
		}
	}
}

func TestAnInterruptedRemovalKeepsThePreferredLeaders(t *testing.T) {
	f := newFixture(t, 3)
	f.create("a", 400, []int32{2, 1}, []int32{2, 1})
	f.create("probe", 0, []int32{2})
	p := f.launch(stuck)
	f.awaitMoving(1)
	f.await("the controller to know of the cordon", func() bool {
		_, err := f.inspect().reassign(t.Context(), map[partition][]int32{{"probe", 0}: {2}})
		return refused(err)
	})
	p.interrupt()
	p.expect(1, "was interrupted")
	f.expectReplicas("a", "[[2 1] [2 1]]")
}

func TestOfflinePartitionsCanBeSkipped(t *testing.T) {
	f := newFixture(t, 3)
	f.create("a", 4, []int32{1, 2})
	f.create("single", 0, []int32{2})
	f.Node(2).Stop()
	f.settle()
	f.run("--remove-brokers 2 --execute", 1, "single-0): the partition has no leader", "--skip-offline")
	f.run("--remove-brokers 2 --execute --skip-offline", 0, "skips 1 partition without a leader (single-0)",
		"Broker 2 still holds 1 partition")
	f.expectReplicas("a", "[[1 3]]")
	f.expectReplicas("single", "[[2]]")
}

func TestARunThatLosesItsOnlySourceSaysWhatRemains(t *testing.T) {
	f := newFixture(t, 2)
	f.create("a", 400, []int32{2})
	p := f.launch(stuck + " --stall-timeout 1h")
	f.awaitMoving(1)
	f.Node(2).Stop()
	f.settle()
	p.interrupt()
	p.expect(1, "the run's settings remain on broker 2")
}
