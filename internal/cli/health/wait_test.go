package health

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/observe/survey"
)

func TestWaitGoesOnWhileControllersJoin(t *testing.T) {
	began := time.Unix(1, 0)
	joining := &Report{Status: survey.Healthy, Findings: []finding{{Kind: "fewer_voters"}}}
	var w joinWait
	if w.isDone(joining, began) || w.isDone(joining, began.Add(joinPatience-1)) || w.isDone(&Report{Status: survey.Unhealthy}, began.Add(time.Hour)) {
		t.Error("the wait ends too early")
	}
	if !w.isDone(joining, began.Add(joinPatience)) || !w.isDone(&Report{Status: survey.Healthy}, began) {
		t.Error("the wait does not end")
	}
}
