package coordinator

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

// Each request takes 40 ms. The items are added 2 ms apart, and their first letter is their key.
func TestOutboxPipelinesOnlyWhereItMay(t *testing.T) {
	for mayPipeline, want := range map[bool]string{
		false: "0s[a1] 40ms[b1 a2 c1] 80ms[a3] ",
		true:  "0s[a1] 2ms[b1] 8ms[c1] 40ms[a2] 80ms[a3] ",
	} {
		w := sim.NewWorld(1, sim.Options{})
		node, got := w.NewNode("n"), ""
		o := Outbox[byte, string]{
			Env: node, Key: func(item string) byte { return item[0] }, MayPipeline: func(int32) bool { return mayPipeline },
			Send: func(_ int32, items []string, finished func()) {
				got += fmt.Sprintf("%v%v ", w.Now().Round(time.Millisecond), items)
				node.AfterFunc(40*time.Millisecond, finished)
			},
		}
		for i, item := range []string{"a1", "b1", "a2", "a3", "c1"} {
			node.AfterFunc(time.Duration(i)*2*time.Millisecond, func() { o.Add(2, item) })
		}
		if w.RunFor(time.Second); got != want {
			t.Errorf("with pipelining %t, the requests are %s, want %s", mayPipeline, got, want)
		}
	}
}

func TestOutboxBoundsItsRequests(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	node, requests, sent := w.NewNode("n"), 0, 0
	o := Outbox[int, int]{
		Env: node, Key: func(item int) int { return item }, MayPipeline: func(int32) bool { return true },
		Send: func(_ int32, items []int, _ func()) { requests, sent = requests+1, sent+len(items) },
	}
	for i := range 1000 {
		node.AfterFunc(time.Duration(i)*minSendGap/10, func() { o.Add(2, i) })
	}
	if w.RunFor(time.Second); requests != maxPipelined || sent < 9*(maxPipelined-1) {
		t.Errorf("%d requests with %d items went to a broker that does not respond", requests, sent)
	}
}
