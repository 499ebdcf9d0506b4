package logging

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

type stalledWriter struct {
	entered, resume chan struct{}
	strings.Builder
}

func (w *stalledWriter) Write(b []byte) (int, error) {
	if w.Len() == 0 {
		close(w.entered)
		<-w.resume
	}
	return w.Builder.Write(b)
}

func TestQueueDropsAndCountsLinesWhileNobodyReads(t *testing.T) {
	w := &stalledWriter{entered: make(chan struct{}), resume: make(chan struct{})}
	var q *Queue
	q = NewQueue(w, 6, func(dropped int) { fmt.Fprintf(q, "dropped %d\n", dropped) })
	before := DroppedLines()
	fmt.Fprintln(q, "first")
	<-w.entered
	for i := range 10 {
		fmt.Fprintln(q, i)
	}
	q.Flush(time.Millisecond)
	close(w.resume)
	q.Flush(time.Hour)
	if got, want := w.String(), "first\n0\n1\n2\ndropped 7\n"; got != want || DroppedLines()-before != 7 {
		t.Errorf("wrote %q and counted %d, want %q", got, DroppedLines()-before, want)
	}
}
