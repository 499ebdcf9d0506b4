package raft

import (
	"errors"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// changeVoters requests the addition or removal of any voter. It usually asks the leader, and
// sometimes sends two requests at once.
func (s *simulation) changeVoters() {
	w := s.world.Workload
	for range 1 + w.IntN(2) {
		p := s.leader()
		if p == nil || w.Chance(0.05) {
			p = s.peers[w.IntN(len(s.peers))]
		}
		if p.q == nil || !p.node.Alive() {
			continue
		}
		if other := s.peers[w.IntN(len(s.peers))]; s.wiped != nil {
			s.replace(p)
		} else if v := p.q.Voters().Get(other.id); v == nil && other.cfg.Voter {
			s.addVoter(p, other)
		} else if v != nil && (s.moved == nil || s.moved == other) {
			s.removeVoter(p, v.Key)
		}
	}
}

// replace readmits a machine that lost its disk: its old replica is removed, and the new one added.
func (s *simulation) replace(at *peer) {
	switch v := at.q.Voters().Get(s.wiped.id); {
	case v == nil:
		s.addVoter(at, s.wiped)
	case v.Key != s.wiped.cfg.key():
		s.removeVoter(at, v.Key)
	default:
		s.world.Count("machine replaced")
		s.wiped = nil
	}
}

// requestedChange is a request to change the voters. A frozen machine handles it when it thaws.
type requestedChange struct {
	at       *peer
	q        *Quorum // the process that received it
	answered bool
}

// changing reports whether a requested change may still take effect.
func (s *simulation) changing() bool {
	return slices.ContainsFunc(s.changes, func(c *requestedChange) bool {
		return !c.answered && c.at.q == c.q &&
			c.at.node.Alive()
	})
}

func (s *simulation) ask(at *peer) *requestedChange {
	c := &requestedChange{at: at, q: at.q}
	s.changes = append(s.changes, c)
	return c
}

func (s *simulation) addVoter(at, who *peer) {
	q, change := at.q, s.ask(at)
	at.node.Do("add-voter", func() {
		req := protocol.NewAddRaftVoterRequest()
		req.ClusterId = nil
		req.VoterId, req.VoterDirectoryId, req.AckWhenCommitted = who.id, who.cfg.DirectoryID, s.world.Workload.Chance(0.5)
		for _, e := range who.cfg.Listeners {
			req.Listeners = append(req.Listeners, protocol.AddRaftVoterRequestListener{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		q.AddRaftVoter(&rpc.Context{APIVersion: 1}, req,
			func(r *protocol.AddRaftVoterResponse) { s.changeAnswered(change, "add", r.ErrorCode) })
	})
}

func (s *simulation) removeVoter(at *peer, k ReplicaKey) {
	q, change := at.q, s.ask(at)
	at.node.Do("remove-voter", func() {
		if at.id == k.ID && at.leads() {
			s.world.Count("leader asked to remove itself")
		}
		req := protocol.NewRemoveRaftVoterRequest()
		req.ClusterId = nil
		req.VoterId, req.VoterDirectoryId = k.ID, k.DirectoryID
		q.RemoveRaftVoter(&rpc.Context{}, req,
			func(r *protocol.RemoveRaftVoterResponse) { s.changeAnswered(change, "remove", r.ErrorCode) })
	})
}

func (s *simulation) changeAnswered(c *requestedChange, what string, code int16) {
	c.answered = true
	if code == 0 {
		s.world.Count("voter " + what + " acknowledged")
	} else {
		s.world.Count("voter " + what + " refused: " + kerr.Name(code))
	}
}

// wipe gives a machine an empty disk, with the same node id and a new directory id. With four or
// more voters, a majority remains whatever change is pending.
func (s *simulation) wipe(p *peer) {
	if !s.dynamic() || s.moved != nil || s.wiped != nil || !p.cfg.Voter || len(s.check.logs) < len(s.peers) {
		return
	}
	if !s.allSetsHave(4) {
		return
	}
	s.world.Count("disk lost")
	p.crash()
	s.check.forget(p)
	p.node.Disk().SetFaults(withoutErrors(p.node.Disk().Faults())) // the errors belonged to the old disk
	for _, name := range p.node.Disk().Files() {
		if err := p.node.Disk().RemoveFile(name); err != nil {
			s.fail("%s: lose %s: %v", p.name, name, err)
		}
	}
	p.node = p.node.Restart()
	p.mem = &memorySegments{}
	p.cfg.DirectoryID[1]++
	p.cfg.StaticVoters = nil // as a static voter it could vote twice in an epoch
	s.format(p, nil)
	p.node.Crash()
	s.wiped = p
}

// allSetsHave reports whether every voter set in force in any log has at least n voters, all with
// directory ids.
func (s *simulation) allSetsHave(n int) bool {
	for _, w := range s.check.logs {
		set, at := w.voters()
		if isStatic := s.kraft == 0 && at < 0; isStatic || set.Len() < n {
			return false
		}
	}
	return true
}

// dynamic reports whether a committed record holds the voter set.
func (s *simulation) dynamic() bool {
	set, _ := votersBelow(s.check.committed, math.MaxInt64)
	return s.kraft > 0 || set != nil
}

// upgrade raises kraft.version where the voters are static.
func (s *simulation) upgrade() {
	p := s.leader()
	if s.kraft > 0 || p == nil {
		return
	}
	q, epoch := p.q, p.q.election.Epoch
	p.node.Do("upgrade", func() {
		switch err := q.UpgradeKRaftVersion(epoch, 1, s.world.Workload.Chance(0.2)); {
		case err == nil:
			s.world.Count("kraft.version upgrade")
		case errors.Is(err, kerr.UnknownServerError), errors.Is(err, kerr.InvalidUpdateVersion):
			s.world.Count("kraft.version upgrade refused: a voter is not known")
		case errors.Is(err, ErrNotLeader), errors.Is(err, ErrEpochFenced):
		default:
			s.fail("%s: upgrade of kraft.version: %v", p.name, err)
		}
	})
}

// move changes a stopped machine's endpoint. It is unreachable until it has told the leader, so
// only one moves at a time, and only if the others are a majority. A pending removal could end that.
func (s *simulation) move(p *peer) {
	if !s.dynamic() || s.moved != nil || s.wiped != nil || !p.cfg.Voter || !s.allSetsHave(3) || s.changing() {
		return
	}
	s.world.Count("voter listens elsewhere")
	p.cfg.Listeners = []Endpoint{{Name: p.cfg.Listeners[0].Name, Host: p.cfg.Listeners[0].Host, Port: p.cfg.Listeners[0].Port + 1}}
	s.moved = p
}

// listensAsCommitted reports whether the committed voter set, and each later one, has the machine's current
// endpoint or lacks the machine.
func (s *simulation) listensAsCommitted(p *peer) bool {
	isOutdated := func(set *VoterSet) bool {
		v := set.Get(p.id)
		return v != nil && v.Endpoints[0] != p.cfg.Listeners[0]
	}
	committed, committedAt := votersBelow(s.check.committed, math.MaxInt64)
	if committed == nil || isOutdated(committed) {
		return false
	}
	for _, w := range s.check.logs {
		if set, at := w.voters(); at > committedAt && isOutdated(set) {
			return false
		}
	}
	return true
}

// survivors chooses the machines that return after the faults: usually all, sometimes only a
// majority of every voter set that may be in force. While a voter change is pending the majority is
// unknown, so all return.
func (s *simulation) survivors() []*peer {
	all := append([]*peer(nil), s.peers...)
	w := s.world.Workload
	if !w.Chance(0.3) || s.moved != nil || s.changing() {
		return all
	}
	for range 2 {
		i := w.IntN(len(all))
		gone := all[i]
		rest := append(append([]*peer(nil), all[:i]...), all[i+1:]...)
		if len(rest) > 0 && s.enough(rest) {
			s.world.Count("stays dead")
			gone.crash()
			all = rest
		}
	}
	return all
}

// enough reports whether living is a majority of every voter set in force in any log.
func (s *simulation) enough(living []*peer) bool {
	for _, l := range s.check.logs {
		set, _ := l.voters()
		n := 0
		for _, p := range living {
			if set.Contains(p.cfg.key()) {
				n++
			}
		}
		if set.Len() > 0 && n <= set.Len()/2 {
			return false
		}
	}
	return true
}

// withoutErrors returns f without I/O errors.
func withoutErrors(f sim.DiskFaults) sim.DiskFaults {
	return sim.DiskFaults{Torn: f.Torn, Garbled: f.Garbled}
}
