package console

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/raft"
)

// election is a run of the voters' steps that belong together. It is drawn with a column for each
// voter and a row for each step.
type election struct {
	Epoch, Winner int32 // Winner is raft.NoNode if these steps elected nobody
	Title         string
	Began         int64  // ms since 1970
	Lanes         []lane `json:"-"`
	Rows          []timelineRow
}

// lane is a voter's column in one row: its state above and below the row's middle.
type lane struct {
	Voter           int32
	X, Above, Below string
}

type timelineRow struct {
	Voter        int32
	After        time.Duration
	Text, Reason string
	State        string       `json:",omitempty"` // of a transition
	Ballot       *raft.Ballot `json:",omitempty"`
	Omitted      int          `json:",omitempty"` // steps before this row
	X, ToX       string       `json:"-"`
	Lanes        []lane       `json:"-"`
}

// voterStep is a step on the console's clock.
type voterStep struct {
	raft.Step
	voter int32
}

func (s voterStep) since(earlier voterStep) time.Duration {
	return time.Duration(s.Time-earlier.Time) * time.Microsecond
}

const (
	// A pause ends a run: a short one once there is a new leader, else one beyond the usual timeouts.
	pauseAfterWin, pauseWithoutWin = 300 * time.Millisecond, 5 * time.Second
	// A long run shows so many of its first and of its last steps.
	edgeRows = 12
	// absent is the lane of a voter whose state is not known.
	absent = "absent"
)

// run is a range of the merged steps.
type run struct {
	from, to int
	win      int // the first step that names a new leader, or -1
}

// elections returns some of them, newest first, and whether there are older ones.
func (s *snapshot) elections(skip, limit int) (all []election, more bool) {
	steps := s.mergedSteps()
	runs := splitRuns(steps)
	runs = runs[:max(len(runs)-skip, 0)]
	for _, r := range slices.Backward(last(runs, limit)) {
		all = append(all, s.draw(steps, r))
	}
	return all, len(runs) > limit
}

func (s *snapshot) mergedSteps() (all []voterStep) {
	for _, id := range s.Voters {
		h := s.history[id]
		for i, step := range h.steps {
			if i > 0 && step.Ballot == nil && step.State == "Unattached" && h.steps[i-1].Ballot != nil && h.steps[i-1].State == step.State && h.steps[i-1].Epoch == step.Epoch {
				continue // only makes the vote durable
			}
			step.Time -= h.skew.Microseconds()
			all = append(all, voterStep{step, id})
		}
	}
	slices.SortStableFunc(all, func(a, b voterStep) int { return cmp.Compare(a.Time, b.Time) })
	return all
}

func splitRuns(steps []voterStep) (runs []run) {
	won := int32(-1) // the latest epoch with a leader
	for i, s := range steps {
		if i == 0 || runs[len(runs)-1].endsBefore(steps, s, won) {
			runs = append(runs, run{from: i, win: -1})
		}
		r := &runs[len(runs)-1]
		r.to = i + 1
		if s.Leader != raft.NoNode && s.Epoch > won {
			if won = s.Epoch; s.Reason != raft.Started { // that leader is from before the restart
				r.win = i
			}
		}
	}
	return joinFailures(steps, runs)
}

// joinFailures makes one run of those that follow each other closely and elect nobody. A voter without a majority asks for
// pre-votes and returns to its last leader, again and again.
func joinFailures(steps []voterStep, runs []run) (joined []run) {
	for _, r := range runs {
		n := len(joined)
		if n > 0 && joined[n-1].win < 0 && r.win < 0 && steps[r.from].since(steps[r.from-1]) <= pauseWithoutWin {
			joined[n-1].to = r.to
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

// lastingLeader returns the voter that has led an epoch until after a run, or raft.NoNode.
func (s *snapshot) lastingLeader(steps []voterStep, r run, epoch int32) int32 {
	if s.Epoch == epoch && s.Leader != raft.NoNode {
		return s.Leader
	}
	for _, step := range steps[r.to-1:] {
		if step.Epoch == epoch && step.State == "Leader" {
			return step.voter
		}
	}
	for _, step := range steps[r.to:] {
		if step.Epoch == epoch && step.State == "Resigned" && step.Reason != raft.Started {
			return step.voter
		}
	}
	return raft.NoNode
}

func (r run) endsBefore(steps []voterStep, next voterStep, won int32) bool {
	pause := next.since(steps[r.to-1])
	if r.win < 0 {
		own := steps[r.from:r.to]
		return pause > pauseWithoutWin || (startsElection(next, won) && hasSettled(own, won))
	}
	epoch := steps[r.win].Epoch
	return pause > pauseAfterWin || next.Epoch > epoch || next.Epoch == epoch && (next.State == "Prospective" || next.State == "Resigned")
}

// startsElection reports whether a step gives up the leader of the latest epoch that has one.
func startsElection(s voterStep, won int32) bool {
	return s.Epoch == won && s.Ballot == nil && (s.State == "Prospective" || s.State == "Resigned")
}

// hasSettled reports whether each voter of some steps ends up following the latest leader, or has not heard of its epoch.
// Such steps, as those of an isolated voter, are no part of the next election.
func hasSettled(steps []voterStep, won int32) bool {
	latest := map[int32]voterStep{}
	for _, s := range steps {
		if s.Ballot == nil {
			latest[s.voter] = s
		}
	}
	for _, s := range latest {
		if s.Epoch >= won && s.State != "Follower" {
			return false
		}
	}
	return true
}

func (s *snapshot) draw(steps []voterStep, r run) election {
	own := steps[r.from:r.to]
	e := election{Winner: raft.NoNode, Began: own[0].Time / 1000, Title: "Voters rejoined"}
	for _, step := range own {
		if e.Epoch = max(e.Epoch, step.Epoch); step.State != "Follower" && step.Reason != raft.Started {
			e.Title = "No new leader"
		}
	}
	if leader := s.lastingLeader(steps, r, e.Epoch); leader != raft.NoNode && e.Title == "No new leader" {
		e.Title = fmt.Sprintf("Controller %d remained the leader", leader)
	}
	if r.win >= 0 {
		e.Winner = steps[r.win].Leader
		e.Title = fmt.Sprintf("Controller %d elected in %s", e.Winner, duration(steps[r.win].since(own[0])))
	}
	for i, id := range s.Voters {
		e.Lanes = append(e.Lanes, lane{Voter: id, X: percent(2*i+1, 2*len(s.Voters)), Below: s.stateBefore(steps, r, id)})
	}
	lanes, omitted := e.Lanes, 0
	for i, step := range own {
		row := newTimelineRow(step, lanes)
		if lanes = row.Lanes; i >= edgeRows && i < len(own)-edgeRows {
			omitted++
			continue
		}
		row.After, row.Omitted, omitted = step.since(own[0]), omitted, 0
		e.Rows = append(e.Rows, row)
	}
	return e
}

// stateBefore is a voter's state when a run begins. A voter that takes no part in an election, or
// is not heard of again before a restart, may have been down.
func (s *snapshot) stateBefore(steps []voterStep, r run, voter int32) string {
	next := slices.IndexFunc(steps[r.from:], func(s voterStep) bool { return s.voter == voter })
	switch {
	case next < 0 && s.status(voter) == nil,
		next >= 0 && steps[r.from+next].Reason == raft.Started,
		r.win >= 0 && (next < 0 || r.from+next >= r.to):
		return absent
	}
	for _, step := range slices.Backward(steps[:r.from]) {
		if step.voter == voter {
			return step.State
		}
	}
	return absent
}

func newTimelineRow(s voterStep, above []lane) timelineRow {
	row := timelineRow{Voter: s.voter, Text: stepText(s), Reason: s.Reason, Ballot: s.Ballot, Lanes: slices.Clone(above)}
	for i := range row.Lanes {
		l := &row.Lanes[i]
		if l.Above = l.Below; l.Voter == s.voter {
			l.Below, row.X = s.State, l.X
		}
		if s.Ballot != nil && s.Ballot.Candidate == l.Voter {
			row.ToX = l.X
		}
	}
	if s.Ballot == nil {
		row.State = s.State
	}
	return row
}

func stepText(s voterStep) string {
	if b := s.Ballot; b != nil {
		verb, kind := "refuses", "vote"
		if b.Granted {
			verb = "grants"
		}
		if b.PreVote {
			kind = "pre-vote"
		}
		return fmt.Sprintf("%d %s %d its %s", s.voter, verb, b.Candidate, kind)
	}
	switch s.State {
	case "Prospective":
		return fmt.Sprintf("%d asks for pre-votes", s.voter)
	case "Candidate":
		return fmt.Sprintf("%d asks for votes in epoch %d", s.voter, s.Epoch)
	case "Leader":
		return fmt.Sprintf("%d leads epoch %d", s.voter, s.Epoch)
	case "Follower":
		return fmt.Sprintf("%d follows %d", s.voter, s.Leader)
	case "Resigned":
		return fmt.Sprintf("%d resigns from epoch %d", s.voter, s.Epoch)
	}
	return fmt.Sprintf("%d has no leader in epoch %d", s.voter, s.Epoch)
}
