package console

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/raft"
)

// stalledViewer reads nothing until it is released.
type stalledViewer struct {
	*httptest.ResponseRecorder
	writing chan<- struct{}
	release <-chan struct{}
}

func (v stalledViewer) Write(b []byte) (int, error) {
	v.writing <- struct{}{}
	<-v.release
	return len(b), nil
}

func TestStalledViewersHoldBoundedMemory(t *testing.T) {
	var c Console
	page := response{status: http.StatusOK, body: make([]byte, maxUnsentBytes/4)}
	status := func() int {
		w := httptest.NewRecorder()
		c.send(w, page)
		return w.Code
	}
	writing, release := make(chan struct{}), make(chan struct{})
	var viewers sync.WaitGroup
	for range 4 {
		viewers.Go(func() { c.send(stalledViewer{httptest.NewRecorder(), writing, release}, page) })
		<-writing
	}
	during := status()
	close(release)
	if viewers.Wait(); during != http.StatusServiceUnavailable || status() != http.StatusOK {
		t.Errorf("status %d while the budget is used, %d afterwards", during, status())
	}
}

func TestBeyondLoopbackNeedsALogin(t *testing.T) {
	var c Console
	c.expose(&config.Node{AdvertisedListeners: []config.Listener{{Host: "kafka-1"}}}, nil, "", false)
	if !c.needsLogin(nil) || !c.knowsHost("kafka-1:9080") || !c.knowsHost("[2001:db8::1]:9080") || c.knowsHost("rebound.example") || c.knowsHost("") {
		t.Errorf("exposed: %t, hosts: %q", c.exposed, c.hosts)
	}
}

func TestTimeline(t *testing.T) {
	step := func(ms int64, epoch int32, state string, leader int32) raft.Step {
		return raft.Step{Time: ms * 1000, Epoch: epoch, State: state, Leader: leader}
	}
	const hour = 3_600_000
	s := &snapshot{Voters: []int32{1, 2, 3}, history: map[int32]history{
		1: {steps: []raft.Step{step(0, 1, "Candidate", -1), step(20, 1, "Leader", 1)}},
		2: {steps: []raft.Step{step(21, 1, "Follower", 1), step(100, 1, "Prospective", 1), step(110, 2, "Candidate", -1), step(130, 2, "Leader", 2)}},
		3: {steps: []raft.Step{step(hour+22, 1, "Follower", 1), step(hour+131, 2, "Follower", 2)}, skew: time.Hour},
	}}
	alone := s.history[2]
	for i := range int64(100) {
		alone.steps = append(alone.steps, step(9000+i*100, 3, "Prospective", -1))
	}
	s.history[2] = alone
	all, more := s.elections(0, 5)
	var titles []string
	for _, e := range all {
		titles = append(titles, e.Title)
	}
	if want := []string{"No new leader", "Controller 2 elected in 30 ms", "Controller 1 elected in 20 ms"}; more || !slices.Equal(titles, want) {
		t.Fatalf("the elections are %q, want %q", titles, want)
	}
	if rows := all[0].Rows; len(rows) != 2*edgeRows || rows[edgeRows].Omitted != 100-2*edgeRows {
		t.Errorf("a long run has %d rows", len(rows))
	}
	if e := all[1]; e.Lanes[0].Below != absent || e.Lanes[2].Below != "Follower" || e.Rows[3].Text != "3 follows 2" {
		t.Errorf("the failover is %+v", e)
	}
}

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 4, 0, 0, time.UTC)
	at := moment{now.UnixMilli(), true}
	for text, want := range map[string]moment{"1,204": {1204, false}, "12:04": at, "12:04:00.000": at, "2026-03-01 12:04": at, "2026-03-01T13:04:00+01:00": at} {
		if got, err := parseMoment(text, now); err != nil || *got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}
