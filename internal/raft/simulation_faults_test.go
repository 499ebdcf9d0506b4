package raft

import (
	"path/filepath"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

// breakDisk makes a disk return some kinds of errors, or fill up.
func (s *simulation) breakDisk(p *peer) {
	r, f := s.world.Disks, p.node.Disk().Faults()
	some := func(share float64) float64 {
		if r.Chance(0.5) {
			return share
		}
		return 0
	}
	f.SyncError, f.WriteError, f.ShortWrite, f.ReadError, f.Slow = some(0.01), some(0.005), some(0.005), some(0.005), some(0.02)
	if r.Chance(0.2) {
		s.world.Count("disk nearly full")
		f.Capacity = 40_000
	}
	p.badDisk = true
	s.world.Count("disk goes bad")
	p.node.Disk().SetFaults(f)
}

// damage corrupts a rebuildable file of a stopped machine. It spares quorum-state and the
// snapshots, without which a node must not vote.
func (s *simulation) damage(p *peer) {
	r := s.world.Disks
	var names []string
	for _, name := range p.node.Disk().Files() {
		switch filepath.Ext(name) {
		case ".index", ".timeindex":
			names = append(names, name)
		case "":
			if filepath.Base(name) == "leader-epoch-checkpoint" {
				names = append(names, name)
			}
		}
	}
	if len(names) == 0 {
		return
	}
	name := names[r.IntN(len(names))]
	b, err := p.node.Disk().ReadFile(name)
	what := []string{"lost", "emptied", "cut"}[r.IntN(3)]
	switch {
	case err != nil:
	case what == "lost":
		err = p.node.Disk().RemoveFile(name)
	case what == "emptied":
		err = p.node.Disk().WriteFile(name, nil, 0o644)
	default:
		err = p.node.Disk().WriteFile(name, b[:r.IntN(len(b)+1)], 0o644)
	}
	if err != nil {
		s.fail("%s: damage %s: %v", p.name, name, err)
	}
	s.world.Count("file " + what)
}

// cutSomething partitions the network: one direction, one machine, two halves, or a star around one
// machine.
func (s *simulation) cutSomething() {
	w, r := s.world, s.world.Crashes
	if r.Chance(s.faults.cut) {
		from, to := s.peers[r.IntN(len(s.peers))], s.peers[r.IntN(len(s.peers))]
		if r.Chance(0.5) {
			w.HealAll()
		} else if from != to {
			w.Cut(from.name, to.name)
			if r.Chance(0.7) {
				w.Cut(to.name, from.name)
			}
		}
	}
	if !r.Chance(s.faults.partition) {
		return
	}
	w.HealAll()
	groups := make([][]string, 2)
	switch r.IntN(4) {
	case 0:
		w.Count("partition healed")
		return
	case 1:
		w.Count("leader cut off")
		if l := s.leader(); l != nil {
			groups[0] = []string{l.name}
			for _, p := range s.peers {
				if p != l {
					groups[1] = append(groups[1], p.name)
				}
			}
		}
	case 2:
		w.Count("halves")
		for _, p := range s.peers {
			i := r.IntN(2)
			groups[i] = append(groups[i], p.name)
		}
	case 3:
		w.Count("one sees all")
		groups = nil
		hub := r.IntN(len(s.peers))
		for i, p := range s.peers {
			if i != hub {
				groups = append(groups, []string{p.name})
			}
		}
	}
	w.Partition(groups...)
}

// breakFetch interrupts a snapshot download. It resets the connection, or kills the leader if the
// others have newer snapshots, so that the next leader offers a different one.
func (s *simulation) breakFetch(from *peer, to destination) {
	host, _, _ := strings.Cut(to.address, ":")
	kill := s.world.Crashes.Chance(0.5)
	s.world.After(0, "break a snapshot fetch", func() {
		for _, p := range s.peers {
			switch {
			case !kill || p.q == nil || !p.node.Alive():
			case p.name == host:
				p.kill()
			case p != from:
				s.snapshot(p)
			}
		}
		s.world.Reset(from.name, host)
	})
}

// repeatLater duplicates some requests after a delay, as an old connection might.
func (s *simulation) repeatLater(from *peer, to destination, req protocol.Request) {
	if !s.world.Net.Chance(s.faults.stale) {
		return
	}
	var version int16
	switch req.(type) {
	case *protocol.VoteRequest:
		version = 2
	case *protocol.BeginQuorumEpochRequest, *protocol.EndQuorumEpochRequest, *protocol.FetchSnapshotRequest:
		version = 1
	case *protocol.FetchRequest:
		version = 18
	default:
		return
	}
	node, net := from.node, from.q.net.(*watchedTransport).transport
	s.world.After(s.world.Net.Between(0, 3*time.Second), "stale", func() {
		node.Do("stale", func() {
			s.world.Count("request sent again later")
			net.send(to, req, version, time.Second, func(protocol.Response, error) {})
		})
	})
}
