package raft

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

func TestCommitNeedsAMajorityThatHasFsynced(t *testing.T) {
	s := newLedScene(t, 4, 0)
	s.do(1, appends)
	s.catchUp(1, 2)
	s.expectLog(1, "111|1")
	s.fetch(3, 1)
	s.expectLog(1, "111|1") // only the next fetch confirms the record
	s.fetch(3, 1)
	s.expectLog(1, "1111|")
}

func TestOnlyVotersCommit(t *testing.T) {
	s := newLedScene(t, 3, 1)
	s.do(3, losesDisk)
	s.do(1, appends)
	s.catchUp(1, 3, 4)
	s.expectLog(3, "111|1")
	s.fetch(2, 1) // a voter's fetch makes the leader count again, and confirms only the earlier records
	s.expectLog(1, "111|1")
	s.catchUp(1, 2)
	s.expectLog(1, "1111|")
}

func TestLeaderServesOnlyItsOwnEpoch(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.elect(2, 3)
	for epoch, want := range map[int32]int16{1: kerr.FencedLeaderEpoch.Code, 2: kerr.None, 3: kerr.UnknownLeaderEpoch.Code} {
		if code := s.fetchAs(3, 2, epoch, logEnd(3, 1)); code != want {
			t.Errorf("the leader of epoch 2 responds to a fetch of epoch %d with %s", epoch, kerr.Name(code))
		}
	}
}

// newRivalScene has the book's three leaders: node 1 appends in epoch 1, node 3 wins epoch 2, and
// node 1 wins epoch 3. Nobody has fetched any of their records.
func newRivalScene(t *testing.T) *scene {
	s := newLedScene(t, 3, 0)
	s.do(1, appends)
	s.elect(3, 2)
	s.elect(1, 2)
	s.expectLog(1, "111|13")
	s.expectLog(3, "111|2")
	return s
}

func TestEarlierEpochIsCommittedOnlyWithTheLeadersOwn(t *testing.T) {
	s := newRivalScene(t)
	s.fetch(2, 1)
	s.fetch(2, 1)
	s.expectLog(1, "111|13") // a majority has confirmed offset 3, which node 3 could still replace
	s.fetch(2, 1)
	s.expectLog(1, "11113|")
}

// Node 3's log ends at the offset at which epoch 1 ends on the leader, but in another epoch.
func TestLastRecordOfAnotherEpochDiverges(t *testing.T) {
	s := newRivalScene(t)
	s.fetch(3, 1)
	s.expectLog(3, "111|")
	s.catchUp(1, 3)
	s.expectLog(3, "11113|")
}

func TestDivergingFetchConfirmsNothing(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.do(1, appends)
	s.elect(2, 3)
	s.fetch(1, 2)
	s.expectLog(2, "111|2")
	s.expectLog(1, "111|")
}

// After the first truncation, node 1 still has a record that its leader lacks.
func TestDivergingResponseCommitsNothing(t *testing.T) {
	s := newRivalScene(t)
	s.elect(3, 2)
	s.catchUp(3, 2)
	s.fetch(1, 3)
	s.expectLog(1, "111|1")
	s.catchUp(3, 1)
	s.expectLog(1, "11124|")
}

func TestSnapshotResponseCommitsNothing(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.do(1, appends)
	s.elect(2, 3)
	s.do(2, appends)
	s.catchUp(2, 3)
	s.do(2, takesSnapshot)
	s.fetch(1, 2)
	s.expectLog(1, "111|1")
	s.catchUp(2, 1)
	s.expectLog(1, "11122|")
}

func TestFollowerCommitsOnlyWhatItHas(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.do(1, appends)
	s.do(1, appends)
	s.catchUp(1, 2)
	s.fetch(3, 1)
	s.expectLog(3, "1111|")
}

func TestRestartCommitsNothing(t *testing.T) {
	s := newLedScene(t, 3, 0)
	s.do(1, appends)
	s.do(1, restarts)
	s.expectLog(1, "|1111")
}

// The leader asks for the truncation, as one does that was restored from an old copy.
func TestCommittedRecordsAreNeverTruncated(t *testing.T) {
	for _, isKilled := range []bool{false, true} {
		s := newLedScene(t, 3, 0)
		s.do(1, appends)
		s.catchUp(1, 2)
		if isKilled {
			s.nodes[2].disk.syncAll()
			s.do(2, restarts)
		}
		var fault error
		s.q(2).cfg.OnFault = func(err error) { fault = err }
		c := s.pending(2, 1)
		response := s.serve(1, c.request).(*protocol.FetchResponse)
		response.Responses[0].Partitions[0].DivergingEpoch = protocol.FetchResponseEpochEndOffset{Epoch: 1, EndOffset: 3}
		s.respond(2, 1, c, response)
		if fault == nil || !strings.Contains(fault.Error(), "lacks committed metadata") || s.q(2).raftLog.EndOffset() != 4 {
			t.Errorf("restarted: %t; the follower has the log %s, and has stopped with %v", isKilled, s.log(2), fault)
		}
	}
}

// syncAll makes the next restart one after a kill, which loses no write.
func (d *memoryDisk) syncAll() {
	for _, f := range d.files {
		panicOn(f.Sync())
	}
	panicOn(d.SyncDir(""))
}
