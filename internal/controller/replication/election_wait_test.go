package replication

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/controller/election"
)

func TestEachMissingReportHasItsOwnTimeout(t *testing.T) {
	down, online := election.Replica{Broker: 1}, election.Replica{Broker: 1, Online: true}
	reported := election.Replica{Broker: 1, Online: true, Log: new(election.Log)}
	var w electionWait
	for now, step := range []struct {
		what    string
		replica election.Replica
		want    time.Duration
	}{
		{"is down", down, 0},
		{"stays down", down, 0},
		{"comes online", online, 2},
		{"stops without a report", down, 2},
		{"comes online again", online, 2},
		{"reports", reported, 0},
		{"restarts, which voids its report", down, 6},
	} {
		w.update([]election.Replica{step.replica, {Broker: 2}}, time.Duration(now))
		if got := w.latestStart(); got != step.want {
			t.Errorf("broker 1 %s: the timeout runs from %d, want %d", step.what, got, step.want)
		}
	}
}
