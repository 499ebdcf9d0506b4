package console

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/samples"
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

// The old leader is isolated for 7 s, and its successor stops 4 s after it has returned.
func TestAReturningVoterIsNoPartOfTheNextElection(t *testing.T) {
	step := func(ms int64, epoch int32, state string, leader int32) raft.Step {
		return raft.Step{Time: ms * 1000, Epoch: epoch, State: state, Leader: leader}
	}
	refusal := step(16_990, 2, "Leader", 2)
	refusal.Ballot = &raft.Ballot{Candidate: 1, PreVote: true}
	s := &snapshot{Voters: []int32{1, 2, 3}, history: map[int32]history{
		1: {steps: []raft.Step{
			step(0, 1, "Leader", 1), step(13_000, 1, "Resigned", 1), step(13_200, 2, "Unattached", -1), step(14_500, 2, "Prospective", -1),
			step(17_000, 2, "Follower", 2), step(21_030, 3, "Follower", 3),
		}},
		2: {steps: []raft.Step{step(12_000, 1, "Prospective", 1), step(12_020, 2, "Leader", 2), refusal, step(21_000, 2, "Resigned", 2)}},
		3: {steps: []raft.Step{step(12_021, 2, "Follower", 2), step(21_010, 2, "Prospective", 2), step(21_025, 3, "Leader", 3)}},
	}}
	all, _ := s.elections(0, 3)
	if all[0].Title != "Controller 3 elected in 25 ms" || all[1].Title != "Controller 2 remained the leader" || all[2].Title != "Controller 2 elected in 20 ms" {
		t.Errorf("the newest cards are %q, %q and %q", all[0].Title, all[1].Title, all[2].Title)
	}
}

func TestATimeWithoutAQuorumIsOneCard(t *testing.T) {
	steps := []raft.Step{{Epoch: 1, State: "Follower", Leader: 2}}
	for i := range int64(35) {
		at := (10 + 2*i) * 1e6
		steps = append(steps, raft.Step{Time: at, Epoch: 1, State: "Prospective", Leader: 2}, raft.Step{Time: at + 1000, Epoch: 1, State: "Follower", Leader: 2})
	}
	s := &snapshot{Voters: []int32{1, 2, 3}, Epoch: 1, history: map[int32]history{1: {steps: steps}}}
	for leader, want := range map[int32]string{raft.NoNode: "No new leader", 2: "Controller 2 remained the leader"} {
		s.Leader = leader
		if all, _ := s.elections(0, 50); len(all) != 2 || all[0].Title != want {
			t.Errorf("%d cards, of which the newest says %q, want %q", len(all), all[0].Title, want)
		}
	}
}

func TestChartLeavesGaps(t *testing.T) {
	values := []amount.Of[float64]{amount.Exactly(10.0), amount.Exactly(30.0), {}, amount.Exactly(0.0), amount.AtLeast(20.0)}
	next := 0
	c := newChart("", "", decimal).add("", "", make([]samples.Joined, len(values)), func(samples.Joined) amount.Of[float64] {
		next++
		return values[next-1]
	})
	if s := c.Series[0]; c.Top != 40 || s.Line() != "M0 75.0H1V25.0H2M3 100.0H4" || s.Bounds() != "M4 50.0H5" || s.Texts() != "10|30|no data|0|at least 20" {
		t.Errorf("up to %v, the line is %s, the bounds are %s, and the texts %s", c.Top, s.Line(), s.Bounds(), s.Texts())
	}
}

func TestATimeStandsForItsSmallestUnit(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 4, 0, 0, time.UTC)
	now := at.Add(15 * time.Minute)
	for length, texts := range map[time.Duration][]string{
		time.Minute:      {"12:04", "13:04+01:00", "2026-03-01 12:04", "2026-03-01T12:04", "2026-03-01t12:04z", "2026-03-01T13:04+01:00", "20260301T1204Z", "2026-03-01 12:04 UTC"},
		time.Second:      {"12:04:00", "2026-03-01T12:04:00", "2026-03-01 13:04:00 +0100 CET", "20260301T120400", "1772366640"},
		time.Millisecond: {"12:04:00.000", "2026-03-01T12:04:00.000Z", "1772366640000", "15m", "15m ago", "PT15M"},
	} {
		for _, text := range texts {
			if got, ok := parsePeriod(text, now); !ok || got != (period{at.UnixMilli(), at.Add(length).UnixMilli() - 1}) {
				t.Errorf("%s: %v, %v", text, got, ok)
			}
		}
	}
	if got, _ := parsePeriod("2026-03-01", now); got.lastMs != at.Truncate(24*time.Hour).AddDate(0, 0, 1).UnixMilli()-1 {
		t.Errorf("a day is %v", got)
	}
	for _, text := range []string{"0", "5000", "1204", "202603011204", "25:00", "yesterday"} {
		if got, ok := parsePeriod(text, now); ok {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func TestANumberWithinTheMetadataLogIsAnOffset(t *testing.T) {
	for _, c := range []struct {
		text   string
		logEnd int64
		want   logBound
	}{
		{"1,204", 10, logBound{1204, false}}, {"1772366640", 1772366640, logBound{1772366640, false}}, {"1772366640", 1772366639, logBound{1772366640000, true}},
	} {
		if got, _, err := parseLogBound(c.text, c.logEnd, time.Time{}); err != nil || *got != c.want {
			t.Errorf("%v: %v, %v", c, got, err)
		}
	}
}
