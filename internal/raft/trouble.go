package raft

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

// A node warns once it has been without a leader for longer than an election takes, and then at intervals.
const firstWarning, warningInterval = 3 * time.Second, time.Minute

// trouble is what may keep a node from its leader until somebody mends it. It is reset when the node has fetched or leads.
type trouble struct {
	cluster, twin, leader bool // each is logged once

	failed map[string]error // the last error of each address that was tried
	warnAt time.Duration
}

// tellOfFetch says why a node finds no leader.
func (q *Quorum) tellOfFetch(to destination, err error) {
	switch {
	case errors.Is(err, kerr.InconsistentClusterId):
		if !q.told.cluster {
			q.told.cluster = true
			q.log.Error(fmt.Sprintf("The controller at %s belongs to another cluster than this node, whose folders say %s. Either it is not the one that is meant, or these are the folders of another node",
				to.address, q.cfg.ClusterID))
		}
	default:
		q.warnNoLeader(to, err)
	}
}

// warnNoLeader notes a failed Fetch or Vote, and names the addresses tried if the failures persist.
func (q *Quorum) warnNoLeader(to destination, err error) {
	t, now := &q.told, q.env.Monotonic()
	_, leads := q.state.(*leader)
	if f, ok := q.state.(*follower); leads || ok && f.hasFetched && f.failures == 0 {
		return // a late result of a search that has succeeded
	}
	if t.failed == nil {
		t.failed, t.warnAt = map[string]error{}, now+firstWarning
	}
	if t.failed[to.address] = err; now < t.warnAt {
		return
	}
	t.warnAt = now + warningInterval
	var tried []string
	for _, address := range slices.Sorted(maps.Keys(t.failed)) {
		tried = append(tried, fmt.Sprintf("%s (%v)", address, t.failed[address]))
	}
	q.log.Warn("No leader of the quorum can be reached so far. Asked were " + strings.Join(tried, ", "))
}

// tellOfClaim says that somebody's claim about a leader contradicts what this node knows.
func (q *Quorum) tellOfClaim(leaderID, epoch int32) {
	if leaderID == q.cfg.NodeID && epoch > q.election.Epoch {
		if !q.told.twin {
			q.told.twin = true
			q.log.Error(fmt.Sprintf("Node %d is said to lead epoch %d, and this node, which has that id, does not: another one has it too, or this one has lost its disk",
				leaderID, epoch))
		}
		return
	}
	if !q.told.leader {
		q.told.leader = true
		q.log.Error(fmt.Sprintf("Received request or response with leader %d and epoch %d which is inconsistent with current leader %d and epoch %d",
			leaderID, epoch, q.election.LeaderID, q.election.Epoch))
	}
}
